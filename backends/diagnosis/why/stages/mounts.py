"""Bind mounts, volumes, configs and secrets that a node cannot mount."""

from __future__ import annotations

import posixpath
import re
import stat
from dataclasses import replace

from backends.diagnosis.fix import NO_FIX, Fix, FixEffect
from backends.diagnosis.why import process
from backends.diagnosis.why.case import Case, CauseRule
from backends.diagnosis.why.causes import ServiceCause as Cause
from backends.diagnosis.why.diagnosis import Explanation
from backends.diagnosis.why.fixes import change_mount, pin_to, reattach
from backends.diagnosis.why.queries import InspectQuery, NodeOutputQuery
from backends.diagnosis.why.rules import certain, is_typo, on_error, other_nodes
from backends.model import Kind, Node
from backends.model.spec import Spec, nested
from backends.state.constraints import matching_nodes
from backends.state.data.stores import DataStore, stores_of
from backends.state.data.unmounts import has_stored_nothing
from backends.state.relations import relations
from backends.util.quoting import command_line
from backends.util.wording import listing

_FILE = re.compile(
    r"(\.(conf|cfg|cnf|ini|ya?ml|toml|json|xml|env|properties|pem|crt|key|sh|py|js|php|sql|db|txt|log|html|hcl)"
    r"|[A-Z][a-z]+file|/localtime|/timezone|passwd)$"
)
_SPECIAL = re.compile(r"\.sock$|^/(dev|sys|proc)(/|$)")
#: For each error of mount(2): what it means for a network filesystem, and what to do.
_MOUNT_ERRORS = {
    "connection refused": ("its server refuses the connection", "Start the server, or correct addr= and the version."),
    "timed out|no route|unreachable|host is down|in progress": (
        "its server is unreachable",
        "Correct addr=, or open the firewall (NFS: TCP 2049, CIFS: TCP 445).",
    ),
    "lookup ": ("the name of its server does not resolve", "Correct addr=, or the node's DNS."),
    "permission denied|not permitted": ("access is denied", "Export the share to this node, or correct the login."),
    "no such file": ("its device or share does not exist", "Correct device=; NFSv4 paths start at the export root."),
    "no such device": ("the kernel lacks its filesystem type", "Correct type=, or install the kernel module."),
    "not supported": ("its protocol version is not supported", "Set nfsvers= or vers= to the server's version."),
    "invalid argument": ("its options are invalid", "NFS needs o=addr=HOST and device=:/PATH; CIFS needs o=addr=HOST."),
}


def _mounts(case: Case) -> list[Spec]:
    return [{"Source": "", "Target": "", **one} for one in nested(case.task_spec, "ContainerSpec", "Mounts") or ()]


def _mount(case: Case, key: str, value: str) -> Spec:
    """Returns the mount with this source or target, where a template matches anything; empty if there is none."""
    for mount in sorted(_mounts(case), key=lambda one: "{{" in one[key]):
        pattern = ".*".join(map(re.escape, re.split(r"{{.*?}}", posixpath.normpath(mount[key]))))
        if re.fullmatch(pattern, posixpath.normpath(value)):
            return mount
    return {}


@on_error(r"bind (?:mount )?source path does not exist: (.+)")
def _bind_source(case: Case, match: re.Match[str]) -> Explanation:
    return _missing_path(case, match[1], _mount(case, "Source", match[1]))


def _mode(case: Case, node_id: str, path: str) -> int:
    """Returns 0 if a path does not exist on a node, or cannot be seen."""
    output = (case.ask(NodeOutputQuery(node_id, ("stat", "-Lc%f", "--", path))) or "").strip()
    return int(output, 16) if re.fullmatch("[0-9a-f]{4}", output) else 0


def _has_path(case: Case, node: Node, path: str) -> bool:
    """A task that was started with it shows this too, even if the node is down."""
    tasks = [one for one in relations(case.snapshot).tasks_of(case.service.id) if one.node_id == node.id]
    last = max((one for one in tasks if one.container_id), key=lambda one: one.created or 0, default=None)
    is_bound = last is not None and any(one["Source"] == path for one in _mounts(replace(case, task=last)))
    return is_bound or (node in other_nodes(case) and bool(_mode(case, node.id, path)))


def _is_directory(path: str, mount: Spec) -> bool:
    return bool(mount) and not (_SPECIAL.search(path) or _FILE.search(path) or _FILE.search(mount["Target"]))


def _other_sources(case: Case, path: str) -> dict[str, Spec]:
    """Returns the host paths that are not known to exist. The engine reports only the first missing one."""
    sources = {}
    for mount in _mounts(case):
        options = nested(mount, "VolumeOptions", "DriverConfig", "Options") or {}
        source = options.get("device", "") if "bind" in options.get("o", "") else mount["Source"]
        if source.startswith("/") and source != path and not re.search("{{|docker.sock|^/etc/localtime", source):
            sources[source] = mount
    return {source: mount for source, mount in sources.items() if not _mode(case, case.task.node_id, source)}


def _elsewhere(case: Case, holders: list[Node]) -> str:
    """Names the other eligible nodes on which a path is missing, or cannot be seen."""
    tasks = relations(case.snapshot).tasks_of(case.service.id)
    rejected = {one.node_id for one in tasks if one.error == case.task.error}
    missing: list[str] = []
    unknown: list[str] = []
    for node in matching_nodes(case.snapshot.nodes.values(), case.service.constraints):
        if node.takes_tasks and node.id != case.task.node_id and node not in holders:
            is_known = node.id in rejected or (node in other_nodes(case) and _mode(case, node.id, "/"))
            (missing if is_known else unknown).append(node.name)
    groups = (("is also", missing), ("may also be", unknown))
    return "".join(f"The path {verb} missing on {listing(sorted(names), 6)}. " for verb, names in groups if names)


def _data_at_risk(case: Case, mount: Spec) -> DataStore | None:
    """Returns the store behind a writable mount, unless the service is known to have no data in it."""
    for own, data in () if case.service.mode.is_global else stores_of(case.service, case.snapshot):
        if own.target == mount.get("Target") and not (own.read_only or data.disposable):
            return None if has_stored_nothing(case.service, own, data, case.snapshot) else data
    return None


def _missing_path(case: Case, path: str, mount: Spec) -> Explanation:
    cause, message = Cause.BIND_SOURCE_MISSING, f"the bind source {path} does not exist on {case.node}"
    folder, name = posixpath.split(path.rstrip("/"))
    holders = [
        one for one in case.snapshot.nodes.values() if one.id != case.task.node_id and _has_path(case, one, path)
    ]
    names = (case.ask(NodeOutputQuery(case.task.node_id, ("ls", "-1A", "--", folder))) or "").splitlines()
    if _mode(case, case.task.node_id, path):
        fix = case.update("--force") if case.service.running < case.service.desired else NO_FIX
        return certain(cause, f"the bind source {path} was missing, but exists now", fix=fix)
    data = _data_at_risk(case, mount)
    if data and (copy := data.copy_on(case.task.node_id)) and copy.uses:
        advice = f"The service has used that path there. Restore it, or mount its file system on {case.node}."
        return certain(cause, message, advice=advice)
    used = {one.source for service in case.snapshot.services.values() for one in service.mounts}
    near = [one for one in names if one != name and is_typo(name, one) and posixpath.join(folder, one) not in used]
    if near and not holders and mount.get("Source") == path:
        fix = change_mount(case, mount, Source=posixpath.join(folder, near[0])).warned(
            f"Check that {near[0]} was meant."
        )
        return certain(cause, f"{message}, but {near[0]} does", (), fix, "If that is no typo, create the path instead.")
    others = _other_sources(case, path)
    state = "was not found either" if _mode(case, case.task.node_id, "/") else "must exist too"
    evidence = tuple(f"{source} {state}" for source in others)
    fix, advice = NO_FIX, f"Copy the file to {case.node}, or use a config, which Swarm sends to every node."
    if _SPECIAL.search(path):
        advice = f"Correct the path, or start what provides it on {case.node}. A directory cannot replace it."
    elif _is_directory(path, mount):
        more = (source for source, one in others.items() if _is_directory(source, one))
        fix = Fix.of(FixEffect.DIRECTORY, "mkdir -p", path, *more).on(case.node)
        fix = fix.warned("A new directory is empty. If it should hold data, copy or mount that instead.")
        fix = replace(fix, condition="First make sure that the service had no data there.") if data else fix
        advice = "Swarm does not create bind sources: every node that may run the service needs the path and its data."
    if holders:
        message += f", only on {listing([node.name for node in holders], 2)}"
        if fix and not (case.service.mode.is_global or mount.get("ReadOnly")):
            create = f"If it needs none of that data, run there: {fix}"
            fix, advice = NO_FIX, f"To run it on {case.node}, copy the directory from {holders[0].name}. {create}"
        fix = pin_to(case, holders, mount.get("Source", "")) or fix
    if "{{" not in mount.get("Source", ""):
        advice = _elsewhere(case, holders) + advice
    return certain(cause, message, evidence, fix, advice)


@on_error(r'mounting "(.+?)" to rootfs (?:"[^"]+" )?at "(.+?)".*(not a directory|is a directory|read-only file system)')
def _mount_point(case: Case, match: re.Match[str]) -> Explanation:
    target = posixpath.normpath(match[2].rpartition("/merged")[2])
    mount, attached = _mount(case, "Target", target), process.attached_files(case).get(target)
    if match[3] == "read-only file system":
        outer = process.mount_at(case, posixpath.dirname(target))
        parent = _mount(case, "Target", outer.target) if outer and outer.read_only else {}
        message = (
            f"the mount point {target} cannot be created in the read-only mount {parent.get('Target', 'above it')}"
        )
        fix = change_mount(case, parent, ReadOnly=False).warned("The service can then write to that mount.")
        return certain(
            Cause.MOUNT_POINT_READ_ONLY, message, (), fix, "Or create the mount point in the mount's source."
        )
    cause, source = Cause.MOUNT_TYPE_MISMATCH, str(mount.get("Source", match[1]))
    if attached:
        fix = reattach(case, attached, target=f"{target}/{attached.name}")
        message = f"the target {target} of {attached} is a directory in the image, but must name a file"
        return certain(cause, message, (), fix, "Use the file name that the program expects.")
    mode = _mode(case, case.task.node_id, match[1])
    is_known = bool(mode)
    if stat.S_ISDIR(mode) if is_known else _FILE.search(target) or not _FILE.search(source):
        message = f"{source} is a directory on {case.node}, but its target {target} is a file in the image"
        advice = "Replace it with the file, or mount the file itself. docker run -v leaves such empty directories."
        inner = posixpath.join(source, posixpath.basename(target))
        fix = change_mount(case, mount, Source=inner) if _mode(case, case.task.node_id, inner) else NO_FIX
        return Explanation(cause, message, (), fix, advice, is_known)
    message = f"{source} is a file on {case.node}, but its target {target} is a directory in the image"
    fix = change_mount(case, mount, Target=f"{target}/{posixpath.basename(source)}")
    return Explanation(cause, message, (), fix, confirmed=is_known)


@on_error(r"cannot mount volume over existing file|/(?:merged|rootfs)/\S+(?: is not directory|: not a directory)")
def _volume_over_file(case: Case, _: re.Match[str]) -> Explanation | None:
    volumes = (one for one in _mounts(case) if one.get("Type") == "volume")
    if mount := next(
        (one for one in volumes if re.search(rf"{re.escape(one['Target'])}(:| |$)", case.task.error)), None
    ):
        message = f"a volume is a directory, but its target {mount['Target']} is a file in the image"
        fix = change_mount(case, mount, Target=posixpath.dirname(mount["Target"]))
        return certain(Cause.MOUNT_TYPE_MISMATCH, message, (), fix, "For a single file, use a config or a bind mount.")
    return None


@on_error(r"invalid (mount target|\w+ mount source), must (not )?be an absolute path: (.*)")
def _relative(case: Case, match: re.Match[str]) -> Explanation:
    path = match[3]
    message, mount = f"the {match[1]} {path} is not an absolute path", _mount(case, "Source", path)
    if match[2]:
        message = f"the host path {path} is mounted as a volume, without type=bind"
        fix = change_mount(case, mount, Type="bind", VolumeOptions=None)
    elif match[1] == "mount target":
        fix = change_mount(case, _mount(case, "Target", path), Target=posixpath.normpath(f"/{path}"))
    else:
        fix = change_mount(case, mount, ("HOST_PATH",), Source="HOST_PATH")
    return certain(Cause.MOUNT_INVALID, message, fix=fix)


@on_error(r"duplicate mount point: (.+)|destination can't be '/'")
def _taken_target(case: Case, match: re.Match[str]) -> Explanation:
    message = f"two mounts have the target {match[1]}" if match[1] else "a mount has the target /, which is not allowed"
    fix = change_mount(case, _mount(case, "Target", match[1] or "/"), ("NEW_PATH",), Target="NEW_PATH")
    return certain(Cause.MOUNT_INVALID, message, fix=fix)


@on_error(r"path (.+) is mounted on (.+) but it is not a shared")
def _propagation(case: Case, match: re.Match[str]) -> Explanation:
    message = f"the bind propagation of {match[1]} needs a shared mount, but {match[2]} on {case.node} is not shared"
    fix = Fix.of(FixEffect.PROPAGATION, "mount --make-shared", match[2]).on(case.node)
    return certain(Cause.MOUNT_PROPAGATION, message, (), fix, "Or remove bind-propagation from the mount.")


@on_error(r'strconv\.\w+: parsing "(.*?)"')
def _owner(case: Case, match: re.Match[str]) -> Explanation | None:
    for file in process.attached_files(case).values():
        references = process.spec(case).get(f"{file.kind.title()}s") or ()
        own = [one for one in references if one.get(f"{file.kind.title()}Name") == file.name]
        if ids := {key.lower(): key for one in own for key in ("UID", "GID") if nested(one, "File", key) == match[1]}:
            message = f'the owner of {file} must be a number, not "{match[1]}"'
            return certain(Cause.MOUNT_INVALID, message, fix=reattach(case, file, **ids))
    return None


@on_error(r"error looking up volume plugin (\S+): (.*)")
def _plugin(case: Case, match: re.Match[str]) -> Explanation:
    state, verb = ("disabled", "enable") if "disabled" in match[2] else ("not installed", "install")
    advice = f"Correct the driver's name, or run on {case.node}: {command_line('docker plugin', verb, match[1])}"
    return certain(Cause.VOLUME_MOUNT_FAILED, f"the volume plugin {match[1]} is {state} on {case.node}", advice=advice)


@on_error(r"^create (\S+): (invalid option.*|missing required option.*|volume name is too short|.*invalid characters)")
def _volume_spec(case: Case, match: re.Match[str]) -> Explanation:
    advice = "A local volume has a name such as app_data, and either no options or type, device and o."
    return certain(Cause.MOUNT_INVALID, f"volume {match[1]} cannot be created: {match[2]}", advice=advice)


@on_error(
    r"(?:chown|chmod|copy file info|xattr).*/volumes/([^/]+)/_data.*(?:not permitted|denied|not supported|read-only)"
)
def _volume_copy(case: Case, match: re.Match[str]) -> Explanation:
    mount = _mount(case, "Source", match[1])
    fix = change_mount(case, mount, VolumeOptions={**mount.get("VolumeOptions", {}), "NoCopy": True})
    message = f"Docker may not copy the image's files and their owner into volume {match[1]}"
    return certain(Cause.VOLUME_MOUNT_FAILED, message, ("an NFS export with root_squash does this",), fix)


@on_error(r"error while mounting volume|failed to mount local volume|error resolving passed in")
def _volume(case: Case, _: re.Match[str]) -> Explanation:
    error = case.task.error
    named = re.findall(r"/volumes/([^/]+)/_data", error) or [
        one.source for one in case.service.mounts if one.filesystem
    ]
    name = named[0] if len(set(named)) == 1 else ""
    mount = _mount(case, "Source", name) if name else {}
    wanted = nested(mount, "VolumeOptions", "DriverConfig", "Options") or {}
    actual = nested(case.ask(InspectQuery(case.task.node_id, Kind.VOLUME, name)), "Options") if name else None
    if not actual and (used := re.search(r"volume: mount (.+):/\S+/_data", error)):
        actual = wanted | {"device": used[1]} if ":" not in used[1] and "//" not in used[1] else wanted
    if wanted and actual and actual != wanted:
        message = f"volume {name} on {case.node} still has its old options; Docker ignores the new ones"
        evidence = (f"the options differ in {listing(sorted({key for key, _ in actual.items() ^ wanted.items()}))}",)
        fix = change_mount(case, mount, Source=f"{mount['Source']}-2")
        fix = fix.warned("Data in a plain local volume of the old name, on another node, is no longer mounted.")
        return certain(Cause.VOLUME_OPTIONS_STALE, message, evidence, fix, "A new name makes each node create it anew.")
    options = actual or wanted
    if "bind" in options.get("o", "") and "no such file" in error and options.get("device", "").startswith("/"):
        explanation = _missing_path(case, options["device"], mount)
        return replace(explanation, evidence=(f"it is the device of volume {name}", *explanation.evidence))
    known = (texts for pattern, texts in _MOUNT_ERRORS.items() if re.search(pattern, error))
    reason, advice = next(known, (error.rpartition(": ")[2], "Check the volume's driver and options."))
    if options.get("type") == "none" and "bind" not in options.get("o", ""):
        reason, advice = "type=none needs o=bind", "Add the option o=bind."
    message = f"{case.node} cannot mount {f'volume {name}' if name else 'a volume'}: {reason}"
    return certain(Cause.VOLUME_MOUNT_FAILED, message, advice=f"{advice} Changed options need a new volume name.")


RULES: tuple[CauseRule, ...] = (
    *(_bind_source, _mount_point, _volume_over_file, _relative, _taken_target, _propagation, _owner),
    *(_plugin, _volume_spec, _volume, _volume_copy),
)
