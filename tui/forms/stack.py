"""``dnet-tui deploy`` as a form."""

from __future__ import annotations

import os
import shlex
from collections.abc import Iterator

from backends.change.cli.environment import CommandEnvironment
from backends.change.cli.flags import Section
from backends.change.compose.discovery import find_files
from backends.change.deploy.requests import ComposeDeploy
from backends.change.diagnostic import Diagnostic, error
from backends.change.verbs import verb_for
from backends.model import Key, Kind
from backends.util import folders
from backends.util.wording import listing, plural
from tui.actions.line.pasted_file import save_pasted_compose
from tui.forms.lines import and_more, good, heading, quiet, wrapped
from tui.forms.spec import FieldSpec, FormSpec, FormView, Values, cached
from tui.text.span import BLANK, Line
from tui.views.locations import Location

#: Maximum number of services in the side panel.
_MAX_SERVICES = 12


def _found_files(env: CommandEnvironment) -> tuple[str, ...]:
    """Returns the Compose files that ``docker compose`` would use by default.

    A file in the working directory is returned as a bare file name.
    """
    paths = find_files(env)
    here = env.absolute(".") if paths else ""
    return tuple(os.path.basename(p) if os.path.dirname(p) == here else folders.abbreviate(p) for p in paths)


@cached
def _default_files(view: FormView) -> str:
    return "" if view.list("compose-file") else ", ".join(_found_files(view.environment))


def _files_hint(view: FormView) -> Line | None:
    if not view.list("compose-file"):
        return quiet(f"{_default_files(view)} if empty" if _default_files(view) else "none found here")
    return good(plural(len(view.list("compose-file")), "file")) if view.is_valid("compose-file") else None


def _folder(view: FormView) -> Line | None:
    if view.list("compose-file") and all(path.startswith(("/", "~")) for path in view.list("compose-file")):
        return None
    try:
        return quiet(f"relative to {folders.abbreviate(view.environment.absolute('.'))}")
    except OSError:  # the working directory was removed
        return None


def _services(view: FormView) -> list[str]:
    name = view.text("STACK")
    return sorted(service.name for service in view.snapshot.services.values() if name and service.stack == name)


def _name_hint(view: FormView) -> Line | None:
    if not view.list("STACK"):
        return quiet("default: project name")
    if services := _services(view):
        return quiet(f"exists: {plural(len(services), 'service')}")
    return good("new stack") if view.is_valid("STACK") else None


def _checks(view: FormView) -> Iterator[Diagnostic]:
    env = view.environment
    for flag in ("compose-file", "env-file"):
        for path in view.list(flag):
            if path == "-":
                yield error("Standard input cannot be read here", flag, "paste the text, or name a file")
            elif os.path.isdir(expanded := os.path.join(env.folder, folders.expand(path, env.environ))):
                yield error(f"{path} is a directory", flag, "name a file in it")
            elif not os.path.exists(expanded):
                yield error(f"{path} does not exist", flag)


def _side(view: FormView, cells: int) -> list[Line]:
    services = _services(view)
    rows = wrapped("Nothing is sent until you confirm the plan.", cells)
    if services:
        rows += [BLANK, heading(f"Currently in {view.text('STACK')}", quiet(plural(len(services), "service")), cells)]
        rows += [((name, ""),) for name in services[:_MAX_SERVICES]]
        return [*rows, *and_more(len(services), _MAX_SERVICES)]
    if stacks := sorted(view.snapshot.stacks):
        rows += [BLANK, heading("Stacks", (), cells), *wrapped(listing(stacks, _MAX_SERVICES), cells, "")]
    return rows


def _pasted(text: str) -> Values:
    quoted = save_pasted_compose(text)
    return {"compose-file": tuple(shlex.split(quoted))} if quoted else {}


SPEC = FormSpec(
    id="stack-deploy",
    command=verb_for(ComposeDeploy),
    title="deploy",
    view="stacks",
    button="Plan",
    essentials=("compose-file", "STACK", "env-file", "profile", "prune", "rollback-on-failure"),
    fields={
        "compose-file": FieldSpec(
            "Files",
            "Later files override earlier ones. You can also paste the text of a Compose file.",
            hint=_files_hint,
            below=_folder,
            default=lambda view: _default_files(view) or "none",
        ),
        "STACK": FieldSpec(
            "Name", 'If empty, the "name" in the Compose file, or else the name of its directory.', hint=_name_hint
        ),
        "env-file": FieldSpec("Env files", "They replace .env. Later files override earlier ones."),
        "profile": FieldSpec("Profiles"),
        "rollback-on-failure": FieldSpec("Roll back on failure"),
        "with-registry-auth": FieldSpec("Registry auth"),
    },
    sections={Section.SENDING: "More options"},
    defaults=lambda _: {"compose-file": files} if (files := _found_files(CommandEnvironment())) else {},
    pasted=_pasted,
    side=_side,
    checks=_checks,
    done=lambda _, outcome: Location("stacks", cursor=Key(Kind.STACK, outcome.request.subjects[0])),
)
