"""Handles the safety settings (guards) in the configuration file: ``readonly``, ``mark`` and ``via_swarm``.

Finds the settings that apply to an engine, and detects invalid entries that look like a mistyped safety setting.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping, Sequence
from typing import TYPE_CHECKING, Any, Literal, get_args

from msgspec import Struct

if TYPE_CHECKING:
    from backends.engine.contexts import EndpointSpec

#: Strictest first, after the empty one.
Mark = Literal["", "production", "staging"]
#: Strictest first.
ViaSwarmSetting = Literal["never", "ask", "always"]

#: Settings that block changes: where each belongs in the file, and other names that users might try.
GUARDS = {
    "readonly": (
        '"readonly" in [swarms.ID], in [contexts.NAME] or at the top level',
        {"ro", "rdonly", "rw", "writable", "writeable", "protected"},
    ),
    "mark": ('"mark" in [swarms.ID] or [contexts.NAME]', {"production", "prod", "staging"}),
    "via_swarm": (
        '"via_swarm" in [swarms.ID], in [contexts.NAME] or at the top level',
        {"swarmlink", "relayservice", "useswarm", "relay", "viarelay"},
    ),
}


class ContextSettings(Struct, frozen=True, kw_only=True):
    """One ``[swarms.ID]`` or ``[contexts.NAME]`` section. NAME is a docker context or an engine address."""

    mark: Mark = ""
    readonly: bool = False
    label: str = ""
    """Text to display instead of the context's name; empty to display the name."""
    via_swarm: ViaSwarmSetting | Literal[""] = ""
    """Overrides the top-level ``via_swarm`` setting for this context, unless it is empty."""
    relay_image: str = ""
    production_alias: str = ""
    """Name of another docker context that points to the same engine and is marked as production; empty if there is
    none.

    It is computed, and cannot be set in the file.
    """
    marked_by: str = ""
    """The other context of the same swarm from which the UI has taken ``mark``. It is computed too."""


def strictest(*entries: ContextSettings) -> ContextSettings:
    """Merges sections: the strictest value of each safety setting wins, and the first value of any other setting."""
    marks, modes = {entry.mark for entry in entries}, {entry.via_swarm for entry in entries}
    texts = ("label", "relay_image", "production_alias", "marked_by")
    return ContextSettings(
        mark=next((mark for mark in get_args(Mark) if mark and mark in marks), ""),
        readonly=any(entry.readonly for entry in entries),
        via_swarm=next((mode for mode in get_args(ViaSwarmSetting) if mode in modes), ""),
        **{name: next(filter(None, (getattr(entry, name) for entry in entries)), "") for name in texts},
    )


def guard_lines(entry: ContextSettings) -> list[str]:
    """Returns the settings of a section that restrict something, as lines of the file."""
    lines = {
        f'mark = "{entry.mark}"': bool(entry.mark),
        "readonly = true": entry.readonly,
        f'via_swarm = "{entry.via_swarm}"': entry.via_swarm in ("never", "ask"),
    }
    return [line for line, is_set in lines.items() if is_set]


def is_address(name: str) -> bool:
    """Returns whether NAME in a ``[contexts.NAME]`` config section is an engine address rather than a context name."""
    return ":" in name or "/" in name


def settings_at(
    spec: EndpointSpec, contexts: Mapping[str, ContextSettings], urls: Mapping[str, str]
) -> ContextSettings:
    """Returns the configured settings for the engine at ``spec``.

    Merges every ``[contexts.NAME]`` section whose NAME is the engine's docker context or address.

    ``urls`` gives the address of each docker context that has a safety setting, such as ``via_swarm``. A context's
    ``via_swarm`` setting restricts reaching nodes through the relay service. That restriction applies to every
    connection to the context's address, even under another context name.
    """
    names = [name for name in contexts if name.casefold() == spec.context.casefold()]
    names = [spec.context] if spec.context in names else names
    # A different login at the same address is the same engine.
    addresses = [name for name in contexts if is_address(name) and spec.is_at(name)]
    same = [
        name for name, url in urls.items() if name not in names and name.casefold() != "default" and spec.is_at(url)
    ]
    modes = {"never" for name in (*names, *addresses, *same) if contexts[name].via_swarm == "never"}
    if any(contexts[name].readonly or contexts[name].via_swarm == "ask" for name in same):
        modes.add("ask")
    addresses = [name for name in addresses if name.rstrip("/") == spec.url] or addresses
    if addresses and spec.context == "default":
        names = []
    entries = [contexts[name] for name in (*names, *addresses)]
    modes.update(entry.via_swarm for entry in entries)
    return ContextSettings(
        via_swarm=next((mode for mode in get_args(ViaSwarmSetting) if mode in modes), ""),
        relay_image=next((entry.relay_image for entry in entries if entry.relay_image), ""),
        mark=next((entry.mark for entry in entries if entry.mark), ""),
        readonly=any(entry.readonly for entry in entries),
        label=next((entry.label for entry in entries if entry.label), ""),
        production_alias=next((name for name in same if contexts[name].mark == "production"), ""),
    )


def guarded_contexts(contexts: Mapping[str, ContextSettings]) -> list[str]:
    """Returns the names of the docker contexts that have a safety setting: ``mark``, ``readonly``, or a ``via_swarm``
    of ``never`` or ``ask``.
    """
    return [name for name, entry in contexts.items() if not is_address(name) and guard_lines(entry)]


def misspelled_contexts(contexts: Mapping[str, ContextSettings], existing: Sequence[str]) -> Iterator[tuple[str, str]]:
    """Finds ``[contexts.NAME]`` sections whose NAME looks like a misspelled docker context name.

    ``existing`` lists the docker contexts on this machine. Yields (misspelled name, correct name), such as ``("prdo",
    "prod")``. Only sections with a safety setting, such as ``readonly``, are checked.
    """
    local, configured = {name.casefold(): name for name in existing}, {name.casefold() for name in contexts}
    unconfigured = [name for folded, name in local.items() if folded not in configured]
    for name in guarded_contexts(contexts):
        near = next((context for context in unconfigured if _same_name(_letters(name), _letters(context))), "")
        if name.casefold() not in local and near:
            yield name, near


def intended_guard(name: str, value: Any) -> str:
    """Guesses which safety setting the user meant by the invalid config entry ``name = value``.

    Returns ``readonly``, ``mark`` or ``via_swarm``, or an empty string if the entry resembles no safety setting. For
    example, ``env = "prod"`` gives ``mark``, because the user probably meant ``mark = "production"``.
    """
    letters = _letters(name)
    if "readonly" in letters or (isinstance(value, str) and "readonly" in _letters(value)):
        return "readonly"
    if "viaswarm" in letters:
        return "via_swarm"
    for guard, (_, others) in GUARDS.items():
        if _is_typo(letters, _letters(guard)) or (letters in others and not isinstance(value, dict)):
            return guard
    if isinstance(value, str):
        return "mark" if value.casefold() in GUARDS["mark"][1] else ""
    inner = [value] if isinstance(value, dict) else value if isinstance(value, list) else []
    rows = (row for table in inner if isinstance(table, dict) for row in table.items())
    return next(filter(None, (intended_guard(*row) for row in rows)), "")


def _letters(name: str) -> str:
    return re.sub(r"[\W_]", "", name).casefold()


def is_misplaced_guard(name: str, value: Any) -> bool:
    """Returns whether an entry under ``[keys]`` is a misplaced safety setting, such as ``readonly = true``.

    This happens easily: a line appended to the config file ends up in its last TOML table.
    """
    return intended_guard(name, value) == "readonly" or bool(intended_guard("", value))


def _is_typo(word: str, correct: str) -> bool:
    """Returns whether two words differ by at most one missing, extra, wrong or misplaced letter.

    Words that start with different letters never match.
    """

    def without_one(text: str) -> set[str]:
        return {text, *(text[:at] + text[at + 1 :] for at in range(len(text)))}

    return word[:1] == correct[0] and bool(without_one(word) & without_one(correct))


def _same_name(word: str, correct: str) -> bool:
    """Returns whether ``word`` looks like a misspelling of the Docker context name given as ``correct``.

    Only a misplaced letter counts, as in ``prdo`` for ``prod``. A name such as ``prod2`` does not count, because it may
    be a real context on another machine. For the name ``default``, any one-letter typo counts.
    """
    return _is_typo(word, correct) and (correct == "default" or sorted(word) == sorted(correct))
