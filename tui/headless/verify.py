"""``dnet-tui verify``: lists a backup and checks its checksums, without an engine."""

from __future__ import annotations

import asyncio
import os
import stat
from collections.abc import Sequence
from functools import partial

from backends.change.cli.environment import CommandEnvironment
from backends.change.cli.flag_error import BadCommand
from backends.change.transfer.archive.files import PIPE, reading, resolved_backup
from backends.change.transfer.archive.manifest import BackupPart, Manifest
from backends.change.transfer.archive.members import SavedFile
from backends.change.transfer.archive.verifying import VerifiedBackup, problem_text, verify_parts
from backends.model.api import Json
from backends.model.spec import image_of
from backends.util.errors import BackendError
from backends.util.quoting import command_line, quote
from backends.util.wording import stamp
from tui.config.options import UsageError
from tui.config.settings import Settings, SettingsProblem
from tui.headless import plain
from tui.headless.commands.data import VerifyCommand
from tui.text.clean import clean
from tui.text.span import line
from tui.views import backup_contents as view

JSON = {
    "With `--files`, first one object per file, directory or link": {
        "volume node size modified": "",
        "path": "Relative to the volume or host path, as for `restore --path`",
        "mode": "As in `ls -l`",
        "link": "The target of a symbolic link",
    },
    "One object for the backup": {
        "file intact problem": "If the manifest is unreadable, there are no other fields",
        "name created user services[name image]": "",
        "kind": "`stack`, `service` or `volume`",
        "method": "`stopped`, `paused` or `live`",
        "data[kind name node size files]": "`kind` is `volume` or `bind`. Unless `intact`, the figures are estimates",
        "secrets": "The names of the secrets that a restore needs",
        "omitted": "The mounts that the backup lacks, each with the reason",
    },
}


def run(settings: Settings, problems: Sequence[SettingsProblem], args: VerifyCommand) -> int:
    if args.positionals == (PIPE,) and os.isatty(0):
        raise UsageError("a backup cannot be read from a terminal; name a file, or use a pipe")
    return asyncio.run(_verify(args, plain.Style.detect(os.environ, no_color=settings.color == "none", wide=True)))


async def _verify(args: VerifyCommand, style: plain.Style) -> int:
    path = args.positionals[0]
    manifest = verified = None
    problem = ""
    try:
        path = await resolved_backup(path, CommandEnvironment(has_pipe=True))
        with reading(path) as archive:
            manifest = await archive.begin()
            if not args.json:
                plain.line(line((f"{archive.name}: {manifest.kind} {manifest.name}", "bold")), style)
                plain.line(view.origin(manifest), style)
                plain.write("\n")
                plain.flush()
            on_file = partial(_record_file if args.json else _print_file, manifest)
            verified = await verify_parts(archive, manifest, on_file if args.files else None)
    except (BackendError, BadCommand) as error:
        problem = problem_text(error)
    if args.json:
        description = _fields(manifest, verified) if manifest else {}
        plain.record({"file": path, "intact": not problem, "problem": problem, **description})
    elif manifest is not None:
        plain.write("\n" if args.files else "")
        _print_contents(path, manifest, verified, style)
    plain.flush()
    if problem:
        plain.print_message(problem)
    return 1 if problem else 0


def _print_contents(path: str, manifest: Manifest, verified: VerifiedBackup | None, style: plain.Style) -> None:
    services = [view.service_row(name, manifest) for name in manifest.services]
    parts = [view.part_row(part, manifest, verified) for part in manifest.parts]
    plain.table(view.HEADINGS, [*services, *parts], style, view.ALIGNS)
    plain.write("\n")
    for row in view.gaps(manifest):
        plain.line(row, style)
    if verified is not None:
        plain.line(line(("Intact: all checksums match.", "ok"), " That does not prove that a database starts."), style)
        plain.line(line(f"To try that: {command_line('dnet-tui restore --rehearse', path)}"), style)


def _print_file(manifest: Manifest, part: BackupPart, file: SavedFile) -> None:
    mode, size, modified = view.file_columns(file)
    node = clean(manifest.nodes[part.node].hostname)
    names = " ".join(_argument(name) for name in (part.name, file.path) if name)
    link = f" -> {_argument(file.link)}" if file.link else ""
    plain.write(f"{mode} {size:>9}  {modified}  {node}  {names}{link}\n")


def _argument(name: str) -> str:
    """Quotes a name so that it is safe to print, and a shell still gets its exact bytes."""
    if clean(name) == name:
        return quote(name)
    escaped = name.encode(errors="surrogateescape").decode("latin-1").encode("unicode_escape").decode()
    return "$'" + escaped.replace("'", r"\'") + "'"


def _record_file(manifest: Manifest, part: BackupPart, file: SavedFile) -> None:
    plain.record(
        {
            "volume": part.name,
            "node": manifest.nodes[part.node].hostname,
            "path": file.path,
            "mode": stat.filemode(file.mode),
            "size": file.size,
            "modified": stamp(file.modified),
            "link": file.link,
        }
    )


def _fields(manifest: Manifest, verified: VerifiedBackup | None) -> dict[str, Json]:
    data: list[Json] = []
    for part in manifest.parts:
        size, files = view.contents_of(part, verified)
        node = manifest.nodes[part.node].hostname
        data.append({"kind": part.kind, "name": part.name, "node": node, "size": size, "files": files})
    return {
        "kind": manifest.kind,
        "name": manifest.name,
        "created": manifest.created or None,
        "user": manifest.user,
        "method": view.method_of(manifest),
        "services": [{"name": name, "image": image_of(spec)} for name, spec in manifest.services.items()],
        "data": data,
        "secrets": [*manifest.secrets],
        "omitted": [*manifest.omitted],
    }
