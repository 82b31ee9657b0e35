"""Files, configs and secrets that a program does not find."""

from __future__ import annotations

import posixpath
import re
from dataclasses import replace

from backends.diagnosis.fix import NO_FIX
from backends.diagnosis.why import fixes, process
from backends.diagnosis.why.case import Case
from backends.diagnosis.why.causes import ServiceCause as Cause
from backends.diagnosis.why.diagnosis import Explanation, joined_advice
from backends.diagnosis.why.queries import ContainerFile, InspectQuery, SecretNamesQuery
from backends.diagnosis.why.rules import is_typo, other_nodes
from backends.diagnosis.why.stages.program.configs import CONFIG_FILE, editing, places_of
from backends.diagnosis.why.stages.program.log import LogRule, path_in
from backends.diagnosis.why.stages.program.permissions import unwritable
from backends.model import Kind, MountSpec, Node
from backends.model.spec import nested
from backends.state.data.current import copies_of
from backends.state.data.mounts import store_name
from backends.state.data.stores import store
from backends.state.relations import relations
from backends.util import quoting


def _missing(case: Case, match: re.Match[str]) -> Explanation | None:
    written = path_in(match)
    path, attached = case.absolute(written), process.attached_files(case)
    if not written or path in attached or re.match("/(dev|proc|sys)/", path):
        return None
    is_request = not case.is_examined and re.search(r"\b(GET|POST|404)\b", match.string)
    if is_request or re.search(r"\b(dial|connect)\b|:\d+\] ?: Missing", match.string):
        return None
    mount, name = process.mount_at(case, path), posixpath.basename(path)
    is_secret = case.in_swarm and path.startswith("/run/secrets/") and not mount
    file = ContainerFile() if is_secret else case.file(path)
    if file and file.exists:
        return _directory(case, match) if "." in name else None
    if file and (denied := unwritable(case, written)):
        return denied
    # A file that the settings name is in use where it is.
    settings = set(re.findall(r"/[\w./-]+", " ".join((*case.service.env, *process.command(case)))))
    spare = [
        each for each in attached.values() if each.path not in settings and (each.kind == "secret" or not is_secret)
    ]
    names = {posixpath.basename(text).lower(): each for each in spare for text in (each.name, each.path)}
    known = (case.ask(SecretNamesQuery("")) or ()) if is_secret else ()
    foreign = tuple({f"{one.stack}_" for one in case.snapshot.services.values() if one.stack != case.service.stack})
    known = tuple(each for each in known if each == name or not each.startswith(foreign))
    exact = next((each for each in (f"{case.service.stack}_{name}", name) if each in known), "")
    close = [each for each in names if (names[each].name == exact if exact else _is_variant(name, each))]
    untargeted = [each for each in spare if each.path == f"/{each.name}" and not mount]
    if is_secret:
        untargeted = [] if any(_is_variant(name, each) for each in known) or exact else spare
    if close or len(untargeted) == 1:
        other = names[close[0]] if close else untargeted[0]
        message = f"the program reads {path}, but {other} is at {other.path}"
        fix = fixes.reattach(case, other, target=path)
        return Explanation(Cause.WRONG_TARGET, message, (), fix, confirmed=bool(file and close))
    if is_secret:
        source = exact or next((each for each in known if _is_variant(name, each)), name)
        fix = case.update("--secret-add", name if source == name else f"source={source},target={name}")
        advice = "" if source in known else f"First: {quoting.command_line('docker secret create', name, 'FILE')}"
        message = f"the program reads {path}, but no such secret is attached to the service"
        return Explanation(
            Cause.SECRET_NOT_ATTACHED,
            message,
            (),
            fix.warned(f"The program can then read the secret {source}."),
            advice,
            True,
        )
    if explanation := _wrong_workdir(case, path) or (mount and _not_in_mount(case, path, mount)):
        if not file and match[0].lower().endswith(("open", "read")) and "no such" not in match.string.lower():
            return replace(explanation, message=f"{explanation.message}, or the program's user may not read the file")
        return explanation
    if not file and match[0].lower() in ("not found", "missing") and "." not in name:
        return None
    fix = case.update("--config-add", f"source=CONFIG,target={path}", placeholders=("CONFIG",))
    is_config = re.search(CONFIG_FILE, name)
    for bind in case.service.mounts:
        if bind.type == "bind" and posixpath.basename(bind.source) == name:
            fields = fixes.mount_fields(case, bind)
            message = f"the program reads {path}, but {bind.source} is mounted at {bind.target}"
            fix = fixes.change_mount(case, fields and fields | {"Target": path})
            return Explanation(Cause.WRONG_TARGET, message, (), fix, confirmed=bool(file))
    place = next(places_of(case, re.escape(written)), None) if file else None
    if place and re.fullmatch(r"[\w-]+", written):  # a plugin or the like, which is not looked for in this directory
        fix, storing = editing(case, place.path)
        advice = joined_advice(f"Remove it from {place}, or use an image that has it installed.", storing)
        return Explanation(Cause.FILE_MISSING, f"the image has no {written}, which {place} names", (), fix, advice)
    message = f"{path} is not in the image, and no mount or config provides it"
    folder = posixpath.dirname(path)
    is_transient = re.search(r"\.(log|pid|sock|lock)$", name)
    is_created = is_transient or re.search(r"(?i)(not|n't|to) (create|write|touch)\b", match.string)
    is_created = None if process.is_within(case.absolute(""), folder) else is_created
    is_created = is_created or re.search(r"(?i)\bbind", match.string)
    if is_created and not ((parent := case.file(folder)) and parent.exists):
        fix = fixes.remount(case, MountSpec(type="tmpfs", target=folder)).warned("Its files end with each task.")
        message = f"the directory {folder} is not in the image, so {name} cannot be created"
        advice = "Or create it in the Dockerfile." if is_transient else "Create it in the image, or mount a volume."
        return Explanation(Cause.FILE_MISSING, message, (), fix if is_transient else NO_FIX, advice, bool(parent))
    if not file and not written.startswith("/"):
        message = f"{written} is not in the working directory {case.service.workdir}".rstrip()
    elif not file and not re.search("(?i)no such|exist|found|find", match.string):
        message = f"{path} is missing or unreadable, and no mount or config provides it"
    advice = f"Correct the path, or add the file to the image or as a {'config' if case.in_swarm else 'bind mount'}."
    evidence = (f"It is named in {place}.",) * bool(place)
    if file and folder != "/" and (parent := case.file(folder)) and not parent.exists:
        evidence += (f"The directory {folder} does not exist.",)
        advice += f" If the program creates the file itself, create {folder}, or mount a volume there."
    return Explanation(Cause.FILE_MISSING, message, evidence, fix if is_config else NO_FIX, advice, bool(file))


def _is_variant(name: str, other: str) -> bool:
    """Whether two names differ only in a prefix, version, punctuation or typing error."""
    name, other = (re.sub(r"[\W_]", "", text.lower()) for text in (name, other))
    return (len(name) > 2 and name in other) or is_typo(name, other)


def _wrong_workdir(case: Case, path: str) -> Explanation | None:
    current = case.absolute("")
    relative = posixpath.relpath(path, current)
    if relative.startswith("..") or path in " ".join(process.command(case)):
        return None
    default = nested(case.image, "Config", "WorkingDir")
    for folder in filter(None, (default, *(each.target for each in case.service.mounts), "/app")):
        file = case.file(f"{folder}/{relative}")
        if file.exists if file else folder == default != current:
            message = f"the working directory is {current}, but {relative} is in {folder}"
            return Explanation(Cause.WRONG_WORKDIR, message, (), case.update("--workdir", folder), "", bool(file))
    return None


def _not_in_mount(case: Case, path: str, mount: MountSpec) -> Explanation:
    name, is_checked = process.mount_name(mount), bool(case.file(path))
    relative = posixpath.relpath(path, mount.target)
    if process.host_path(case, mount) and (home := _node_with_data(case, mount)):
        message = f"{name} is local to each node: its data is on {home.name}, but the task ran on {case.node}"
        advice = "" if home.takes_tasks else f"First make {home.name} available again."
        fix = fixes.move(case, f"node.hostname=={home.hostname}", mount.source)
        advice = advice if fix else f"Copy that data to {case.node}, which has its other mounts."
        return Explanation(Cause.DATA_ON_OTHER_NODE, message, (), fix, advice)
    message, fix = f"{name} on {case.node} has no {relative}", NO_FIX
    advice = f"Put {relative} into {process.host_path(case, mount) or name} on {case.node}."
    image = case.image.get("Config") or {}
    uses = " ".join((image.get("WorkingDir") or "", *(image.get("Entrypoint") or ()), *(image.get("Cmd") or ())))
    if mount.target in uses or re.search(r"\.(js|py|jar|php|rb|sh|conf|types|html)$|package\.json|node_modules", path):
        message += f", and hides the image's {mount.target}"
        fix = case.update("--mount-rm", mount.target).warned(f"The program no longer sees the files in {name}.")
        advice = f"{advice} If the image has the file, you can remove the mount instead."
    return Explanation(Cause.NOT_IN_MOUNT, message, (), fix, advice, is_checked)


def _node_with_data(case: Case, mount: MountSpec) -> Node | None:
    """Returns another node on which the service has run without failing, or which has its volume."""
    tasks = relations(case.snapshot).tasks_of(case.service.id)
    failed = {task.node_id for task in (case.task, *tasks) if task.failed}
    used = {task.node_id for task in tasks if task.container_id and task.state in ("running", "shutdown")}
    data = store(case.snapshot, store_name(mount, case.service, case.task.slot))
    here = data.copy_on(case.task.node_id)
    if data.has_history:
        ruled_out = case.snapshot.nodes.keys() - copies_of(data, case.service)
    else:  # a volume that is newer than this one is not where the data came from
        ruled_out = {copy.node_id for copy in data.copies if here and copy.first > here.first}
    nodes = [node for node in case.snapshot.nodes.values() if node.id not in failed | ruled_out]
    if mount.type == "volume" and used <= failed:
        used = {node.id for node in other_nodes(case) if case.ask(InspectQuery(node.id, Kind.VOLUME, mount.source))}
    return next((node for node in nodes if node.id in used), None)


def _directory(case: Case, match: re.Match[str]) -> Explanation | None:
    written = path_in(match)
    for mount in case.service.mounts:
        is_meant = case.absolute(written) == mount.target if written else re.search(r"\w\.\w{2,}$", mount.target)
        if is_meant and ((file := case.file(mount.target)) is None or file.is_directory):
            message = f"{process.mount_name(mount)} on {case.node} is a directory, but {mount.target} must be a file"
            config = f"source=CONFIG,target={mount.target}"
            fix = case.update("--mount-rm", mount.target, "--config-add", config, placeholders=("CONFIG",))
            advice = f"Or replace {mount.source} on {case.node} with the file. " if mount.type == "bind" else ""
            if not case.in_swarm:
                advice = f"Docker creates a directory if the source is missing. Replace {mount.source} with the file."
                return Explanation(Cause.DIRECTORY_FOR_FILE, message, (), NO_FIX, advice, bool(file))
            advice += "Before the fix, run: docker config create CONFIG FILE"
            return Explanation(Cause.DIRECTORY_FOR_FILE, message, (), fix, advice, bool(file))
    return None


def _module(case: Case, match: re.Match[str]) -> Explanation | None:
    path = case.absolute(f"node_modules/{match[1]}" if match[1] else f"{match[2]}.py")
    mount = process.mount_at(case, path)
    is_local = match[1] or re.search(rf"(^| ){match[2]}\b", " ".join(process.command(case)))
    if mount and is_local and not ((file := case.file(path)) and file.exists):
        return _not_in_mount(case, path, mount)
    message = f"the module {match[1] or match[2]} is not installed in the image, or not in the working directory"
    advice = (
        "Correct its name or the working directory. Or add it to the program's dependencies, and rebuild the image."
    )
    return _wrong_workdir(case, path) or Explanation(Cause.FILE_MISSING, message, advice=advice)


LOG_RULES: tuple[LogRule, ...] = (
    (r"is a directory|EISDIR|not a (regular )?file", _directory),
    (
        r"cannot find (?:module|package) '([\w@][\w/-]*)'|(?:no module named|could not import module) ['\"]?(\w+)",
        _module,
    ),
    (
        r"no such file(?: or directory)?|NoSuchFileException|cannot find module|unable to access jarfile|nonexistent"
        r"|could not open input file|failed opening required|does(?: not|n't) exist|not found|missing"
        r"|(?:cannot|can't|unable to) (?:read|open|find)(?!.*(?:denied|permitted|datafile|database))",
        _missing,
    ),
)
