"""Finds a form's fields by their labels, flags, Compose keys, common words and help."""

from __future__ import annotations

import re

from tui.forms.fields import Field, all_fields, section_of
from tui.forms.spec import FormSpec

#: Parts of a Compose key's path, or of a flag of ``service update``, that say nothing about the field.
_NOISE = re.compile(r"\A(services\.[^.]+\.)?(deploy\.)?|(?<=[a-z])-(add|rm)\Z")


def matching_fields(spec: FormSpec, query: str) -> tuple[Field, ...]:
    """Returns the fields that have every word of ``query``, the best first."""
    query = query.strip()
    fields = all_fields(spec)
    named = _with_flag(spec, query)
    text = _plain(_NOISE.sub("", query) or query)
    ranks = {name: rank for name, field in fields.items() if (rank := _rank(spec, field, text)) is not None}
    found = sorted(ranks, key=lambda name: (ranks[name], name not in spec.essentials))
    return tuple(fields[name] for name in dict.fromkeys((*named, *found)))


def _with_flag(spec: FormSpec, query: str) -> list[str]:
    """Returns the field whose flag is exactly ``query``, as in ``-p``, ``--cap-add`` or ``cap_add``."""
    name = query.lstrip("-").replace("_", "-")
    return [
        field.name
        for field in all_fields(spec).values()
        if (name == field.name and query != _plain(query))
        or (field.flag is not None and field.flag.short and query == f"-{field.flag.short}")
        or (query.startswith("-") and query in field.spec.words.split(", "))
    ]


def _rank(spec: FormSpec, field: Field, text: str) -> int | None:
    """Returns how well a field matches, from 0 for its whole label; ``None`` if it does not."""
    label, name, section = _plain(field.label), _plain(field.name), _plain(section_of(spec, field.name).title)
    words = [_plain(word) for word in field.spec.words.split(", ") if word]
    names = " ".join((label, name, section, *words))
    about = f"{names} {_plain(field.help)} {_plain(field.spec.extra_help)}"
    tests = (
        text in (label, name),
        text in words,
        label.startswith(text),
        any(word.startswith(text) for word in (name, *section.split(), *words)),
        all(word in names for word in text.split()),
        all(word in about for word in text.split()),
    )
    return next((rank for rank, passes in enumerate(tests) if passes), None)


def _plain(text: str) -> str:
    """Reduces text to lower-case words without a plural's s, so that ``extra_hosts`` equals ``Extra host``."""
    return " ".join(re.sub(r"(?<=\w\w\w)s\Z", "", word) for word in re.findall(r"[^\W_]+", text.lower()))
