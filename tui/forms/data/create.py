"""``docker config create`` and ``docker secret create`` as forms; the content is typed or read from a file."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

from backends.change.cli import value_types as types
from backends.change.cli.environment import CommandEnvironment
from backends.change.cli.flags import Flag, Section
from backends.change.data.verbs import ConfigCreate, DataCreate, SecretCreate, content_of
from backends.change.diagnostic import Diagnostic, error
from backends.change.request import Request
from backends.change.verbs import verb_for
from backends.model import Key
from backends.model.api import Json
from backends.model.spec import DATA_LIMITS, nested
from backends.model.wire.decode import config_content
from backends.nodes.cluster_api import Cluster
from backends.util.redaction import HIDDEN
from tui.forms.lines import free_hint, heading, quiet, wrapped
from tui.forms.spec import ExtraFields, FieldSpec, FormData, FormSpec, FormView, Values
from tui.text.ago import size
from tui.text.span import BLANK, Line, line

#: The paragraphs that the form's side panel shows for a config and for a secret.
_ABOUT = {
    "config": (
        "Mounted in a service's containers as a file, at /NAME by default.",
        "Anyone with access to this swarm can read it. Use secrets for passwords and keys.",
    ),
    "secret": (
        "Mounted in a service's containers as an in-memory file, at /run/secrets/NAME by default.",
        "It cannot be read back, and dnet-tui never stores it in a draft, journal or log.",
    ),
}


def noun_of(view: FormView) -> str:
    """Returns which kind of object the form creates: ``config`` or ``secret``."""
    return view.spec.verb.words[0]


def _to_flags(values: Values) -> Values:
    """Sets the ``FILE`` argument to ``-`` (standard input) if the form names neither a file nor a driver."""
    return values if values.get("FILE") or values.get("driver") else {**values, "FILE": ("-",)}


def _from_flags(values: Values) -> Values:
    return {name: texts for name, texts in values.items() if (name, texts) != ("FILE", ("-",))}


def _into(values: Values, request: Request) -> Request:
    if isinstance(request, DataCreate) and request.file == "-" and values.get("text"):
        return replace(request, content=values["text"][0].encode("utf-8", "surrogateescape"))
    return request


def _locate(view: FormView, finding: Diagnostic) -> Diagnostic:
    return replace(finding, flag="text") if finding.flag == "FILE" and not view.list("FILE") else finding


def checks(view: FormView) -> Sequence[Diagnostic]:
    """Checks that the form for a new config or secret does not have content both as text and as a file.

    Also rejects the placeholder that stands in for a secret's value when the form is restored from a saved draft.
    """
    text, file = view.text("text"), view.text("FILE")
    if text and file:
        return (error("The content is given twice.", "text", "clear this field or the file field"),)
    if text == HIDDEN and noun_of(view) == "secret":
        return (error("The form was restored without its secret value: type it again.", "text"),)
    return ()


def missing(view: FormView) -> tuple[str, ...]:
    """The content must be typed, unless a file or a driver supplies it."""
    return () if any(view.text(name) for name in ("text", "FILE", "driver")) else ("text",)


def _check_file(request: DataCreate, environment: CommandEnvironment) -> None:
    """Raises ``BadCommand`` if the content of a new config or secret is unreadable, empty or too large."""
    if request.content or request.file not in ("", "-"):
        content_of(request, environment)


def _text_flag(noun: str) -> Flag:
    about = f"Content of the {noun}, instead of a file"
    return Flag("text", types.STRING, about, Section.BASIC, secret=noun == "secret")


def _text_hint(view: FormView) -> Line:
    text, noun = view.text("text"), noun_of(view)
    editor = line((view.ctx.keys.get("form.editor", "^x"), "strong bold"), (" opens your editor", "muted"))
    if not text or noun == "secret":
        return editor
    used = size(len(text.encode("utf-8", "surrogateescape")))
    return line((f"{used} of {DATA_LIMITS[noun]:,} KiB   ", "muted"), editor)


def _side(view: FormView, cells: int) -> Sequence[Line]:
    noun = noun_of(view)
    existing = view.snapshot.configs if noun == "config" else view.snapshot.secrets
    rows: list[Line] = [heading(f"New {noun}", quiet(f"{len(existing)} in this swarm"), cells)]
    for text in _ABOUT[noun]:
        rows += [*wrapped(text, cells), BLANK]
    return rows


def _spec(request: type[DataCreate]) -> FormSpec:
    noun = request.noun
    name = noun.upper()
    return FormSpec(
        id=f"{noun}-create",
        command=verb_for(request),
        title=f"new {noun}",
        view=f"{noun}s",
        button="Create",
        essentials=(name, "text", "FILE", "label"),
        fields={
            name: FieldSpec("Name", hint=free_hint(name), placeholder=f"{noun}-not-typed-yet"),
            "FILE": FieldSpec("From file", "Path of a local file with the content.", required=False),
            "text": FieldSpec("Text" if noun == "config" else "Value", hint=_text_hint, lines=True),
            "label": FieldSpec("Labels"),
        },
        extra=ExtraFields((_text_flag(noun),), _to_flags, _from_flags, _locate, _into),
        side=_side,
        checks=checks,
        missing=missing,
        compiled=_check_file,
    )


def values_of_stored(inspected: Json) -> tuple[str, dict[str, tuple[str, ...]]]:
    """Returns (name, form field values) from the inspect response of a config or secret.

    For a secret, the content field is omitted, since the API never returns a secret's content.
    """
    labels = nested(inspected, "Spec", "Labels") or {}
    values = {
        "text": (config_content(inspected).decode("utf-8", "surrogateescape"),),
        "label": tuple(f"{key}={value}" for key, value in sorted(labels.items())),
        "template-driver": (str(nested(inspected, "Spec", "Templating", "Name") or ""),),
        "driver": (str(nested(inspected, "Spec", "Driver", "Name") or ""),),
    }
    return str(nested(inspected, "Spec", "Name")), {name: texts for name, texts in values.items() if any(texts)}


async def _fetch_original(cluster: Cluster, scope: tuple[Key, ...]) -> FormData:
    return FormData(values=values_of_stored(await cluster.inspect(scope[-1]))[1])


CONFIG, SECRET = _spec(ConfigCreate), _spec(SecretCreate)
DUPLICATE = replace(CONFIG, id="config-duplicate", title="duplicate", fetch_data=_fetch_original, first="CONFIG")
