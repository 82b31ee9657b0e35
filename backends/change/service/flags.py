"""Defines the flags of ``docker service create`` and ``docker service update``.

Each flag is declared once for both commands. Forms and generated command lines list the flags in the same order as this
file. Names, help, types and API versions are those of docker/cli 28.2 (``cli/command/service/opts.go``).
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from functools import partial
from typing import Any

from backends.change.cli import value_types as types
from backends.change.cli.flags import DETACH, QUIET, Flag, FlagTable, Section, Source
from backends.change.cli.value_types import ValueType
from backends.change.service import container_parts, task_parts
from backends.change.service.mounts import MOUNT, MOUNTS
from backends.change.service.parts import (
    CONTAINER,
    RESOURCES,
    Path,
    Policy,
    Resource,
    Scalar,
    SpecPart,
    TextList,
    TextMap,
)
from backends.change.service.ports import PORT, PortPart
from backends.change.service.references import CONFIG, CONFIGS, NETWORK, SECRET, SECRETS, NetworkPart

#: (flags of ``create``, flags of ``update``).
_Declared = tuple[Sequence[Flag], Sequence[Flag]]


def _both(*flags: Flag) -> _Declared:
    return flags, flags


def _create_only(*flags: Flag) -> _Declared:
    return flags, ()


def _update_only(*flags: Flag) -> _Declared:
    return (), flags


def _listed(
    name: str,
    type: ValueType,
    section: Section,
    part: SpecPart,
    texts: tuple[str, str, str],
    *,
    removal: ValueType = types.LIST,
    since: str = "",
    update_since: str = "",
    add_since: str = "",
    short: str = "",
    source: Source = Source.NONE,
) -> _Declared:
    """Declares a repeatable flag: ``--NAME`` for ``service create``, and ``--NAME-add`` and ``--NAME-rm`` for ``service
    update``.

    ``texts`` contains the help texts of those three flags, in that order.
    """
    later = update_since or since
    flag = partial(Flag, section=section, part=part, repeatable=True, source=source)
    return (flag(name, type, texts[0], short=short, since=since),), (
        flag(f"{name}-rm", removal, texts[2], since=later),
        flag(f"{name}-add", type, texts[1], since=add_since or later),
    )


def _scalar(
    name: str,
    type: ValueType,
    section: Section,
    path: Path,
    help: str,
    *,
    send_empty: bool = False,
    lowered: bool = False,
    part: type[Scalar] = Scalar,
    **more: Any,
) -> Flag:
    """Declares a flag, such as ``--stop-grace-period``, that sets the one service spec field at ``path``."""
    return Flag(name, type, help, section, part(name, path, type.show, send_empty, lowered), **more)


def _container(name: str, type: ValueType, key: str, help: str, **more: Any) -> Flag:
    """Declares a ``docker service`` flag, such as ``--user``, that sets the field ``key`` of the service's
    ``ContainerSpec``.
    """
    return _scalar(name, type, more.pop("section", Section.CONTAINER), (*CONTAINER, key), help, **more)


def _resource(name: str, type: ValueType, path: Path, help: str, **more: Any) -> Flag:
    return _scalar(name, type, Section.RESOURCES, (*RESOURCES, *path), help, part=Resource, **more)


def _policy(path: Path, defaults: dict[str, Any], kept: tuple[str, ...], *flags: Flag) -> _Declared:
    """Declares a group of flags that set the fields of one nested object in the service spec.

    For example, the ``--restart-*`` flags set the fields of ``RestartPolicy``. ``path`` is the object's location in the
    spec. ``defaults`` holds the object's initial field values. ``kept`` lists the fields that are sent to Docker even
    when they are zero.
    """
    keys = {flag.name: "".join(map(str.capitalize, flag.name.split("-")[1:])) for flag in flags}
    part = Policy(path, defaults, {flag.name: (keys[flag.name], flag.type.show) for flag in flags}, kept)
    return _both(*(replace(flag, part=part) for flag in flags))


def _rollout(
    prefix: str, done: str, section: Section, actions: tuple[str, ...], since: str, monitor_since: str
) -> _Declared:
    flag = partial(Flag, section=section, since=since)
    return _policy(
        (f"{prefix.capitalize()}Config",),
        {
            "Parallelism": 1,
            "FailureAction": "pause",
            "Monitor": 5_000_000_000,
            "MaxFailureRatio": 0,
            "Order": "stop-first",
        },
        ("Parallelism", "MaxFailureRatio", "Order"),
        flag(
            f"{prefix}-parallelism",
            types.UINT,
            f"Maximum number of tasks {done} simultaneously (0 for all at once)",
            default="1",
        ),
        flag(f"{prefix}-delay", types.DURATION, f"Delay between tasks being {done}", default="0s"),
        flag(
            f"{prefix}-monitor",
            types.DURATION,
            f"Duration after each task is {done} to monitor for failure",
            default="5s",
            since=monitor_since,
        ),
        flag(f"{prefix}-failure-action", types.STRING, "Action on failure", default="pause", choices=actions),
        flag(f"{prefix}-max-failure-ratio", types.FLOAT, "Failure rate to tolerate", default="0", since=monitor_since),
        flag(
            f"{prefix}-order",
            types.STRING,
            "Whether the old task stops first or the new one starts first",
            default="stop-first",
            since="1.29",
            choices=("stop-first", "start-first"),
        ),
    )


def _dns(name: str, type: ValueType, key: str, texts: tuple[str, str, str]) -> _Declared:
    siblings = tuple(other for other in ("Nameservers", "Options", "Search") if other != key)
    part = TextList(name, (*CONTAINER, "DNSConfig", key), siblings)
    return _listed(name, type, Section.DNS, part, texts, since="1.25")


_mode = partial(Flag, section=Section.MODE, part=task_parts.ModePart())
_health = partial(Flag, section=Section.HEALTH, part=container_parts.HEALTH)
_restart = partial(Flag, section=Section.RESTART)
_log = partial(Flag, section=Section.LOGGING, part=task_parts.LogPart())
_capability = partial(
    Flag,
    section=Section.SECURITY,
    part=container_parts.CapabilityPart(),
    repeatable=True,
    since="1.41",
    source=Source.CAPABILITY,
)
_sending = partial(Flag, type=types.BOOL, section=Section.SENDING)

_DECLARED: tuple[_Declared, ...] = (
    _create_only(_scalar("name", types.STRING, Section.BASIC, ("Name",), "Service name")),
    _both(DETACH),
    _create_only(
        _mode(
            "mode",
            types.STRING,
            "Service mode",
            default="replicated",
            choices=("replicated", "global", "replicated-job", "global-job"),
        )
    ),
    _update_only(
        _container("image", types.STRING, "Image", "Service image tag", section=Section.BASIC, source=Source.IMAGE),
        _container("args", types.COMMAND, "Args", "Service command args", section=Section.BASIC),
    ),
    _both(
        _mode("replicas", types.UINT, "Number of tasks"),
        _mode(
            "max-concurrent",
            types.UINT,
            "Number of job tasks to run concurrently",
            default="equal to --replicas",
            since="1.41",
        ),
        _mode(
            "replicas-max-per-node",
            types.UINT,
            "Maximum number of tasks per node",
            default="0, unlimited",
            since="1.40",
        ),
    ),
    _listed(
        "network",
        NETWORK,
        Section.NETWORKS,
        NetworkPart(),
        ("Network attachments", "Add a network", "Remove a network"),
        update_since="1.29",
        source=Source.NETWORK,
    ),
    _both(
        _scalar(
            "endpoint-mode",
            types.STRING,
            Section.NETWORKS,
            ("EndpointSpec", "Mode"),
            "Endpoint mode: a virtual IP, or DNS round robin over the tasks",
            default="vip",
            choices=("vip", "dnsrr"),
            lowered=True,
        )
    ),
    _listed(
        "publish",
        PORT,
        Section.PORTS,
        PortPart(),
        (
            "Publish a port as a node port",
            "Add or update a published port",
            "Remove a published port by its target port",
        ),
        short="p",
        removal=PORT,
    ),
    _listed(
        "env",
        types.ENV,
        Section.ENVIRONMENT,
        container_parts.ENV,
        ("Set environment variables", "Add or update an environment variable", "Remove an environment variable"),
        short="e",
        source=Source.ENVIRONMENT,
    ),
    _create_only(
        Flag(
            "env-file",
            types.LIST,
            "Read in a file of environment variables",
            Section.ENVIRONMENT,
            container_parts.ENV,
            repeatable=True,
            source=Source.FILE,
        )
    ),
    _listed(
        "mount",
        MOUNT,
        Section.MOUNTS,
        MOUNTS,
        (
            "Attach a filesystem mount to the service",
            "Add or update a mount on a service",
            "Remove a mount by its target path",
        ),
        source=Source.VOLUME,
    ),
    _listed(
        "config",
        CONFIG,
        Section.DATA,
        CONFIGS,
        (
            "Specify configurations to expose to the service",
            "Add or update a config file on a service",
            "Remove a configuration file",
        ),
        since="1.30",
        source=Source.CONFIG,
    ),
    _listed(
        "secret",
        SECRET,
        Section.DATA,
        SECRETS,
        ("Specify secrets to expose to the service", "Add or update a secret on a service", "Remove a secret"),
        since="1.25",
        source=Source.SECRET,
    ),
    _listed(
        "constraint",
        types.LIST,
        Section.PLACEMENT,
        TextList("constraint", ("TaskTemplate", "Placement", "Constraints")),
        ("Placement constraints", "Add or update a placement constraint", "Remove a constraint"),
        source=Source.NODE_LABEL,
    ),
    _listed(
        "placement-pref",
        types.PREFERENCE,
        Section.PLACEMENT,
        task_parts.PreferencePart(),
        ("Add a placement preference", "Add a placement preference", "Remove a placement preference"),
        removal=types.PREFERENCE,
        since="1.28",
        source=Source.NODE_LABEL,
    ),
    _both(
        _resource("limit-cpu", types.CPUS, ("Limits", "NanoCPUs"), "Limit CPUs"),
        _resource("limit-memory", types.BYTES, ("Limits", "MemoryBytes"), "Limit memory"),
        _resource(
            "limit-pids",
            types.INT,
            ("Limits", "Pids"),
            "Limit maximum number of processes",
            default="0, unlimited",
            since="1.41",
        ),
        _resource(
            "memory-swap",
            types.SWAP,
            ("SwapBytes",),
            "Swap on top of the memory limit (-1 for unlimited)",
            send_empty=True,
            since="1.52",
        ),
        _resource(
            "memory-swappiness",
            types.INT,
            ("MemorySwappiness",),
            "Tune memory swappiness (0-100), -1 to reset to default",
            send_empty=True,
            default="-1",
            since="1.52",
        ),
        _resource("reserve-cpu", types.CPUS, ("Reservations", "NanoCPUs"), "Reserve CPUs"),
        _resource("reserve-memory", types.BYTES, ("Reservations", "MemoryBytes"), "Reserve memory"),
    ),
    _listed(
        "generic-resource",
        types.GENERIC,
        Section.RESOURCES,
        task_parts.GenericResourcePart(),
        ("User defined resources", "Add a Generic resource", "Remove a Generic resource"),
    ),
    _both(
        _health("health-cmd", types.STRING, "Command to run to check health", since="1.25"),
        _health("health-interval", types.NON_NEGATIVE_DURATION, "Time between running the check", since="1.25"),
        _health("health-timeout", types.NON_NEGATIVE_DURATION, "Maximum time to allow one check to run", since="1.25"),
        _health("health-retries", types.INT, "Consecutive failures needed to report unhealthy", since="1.25"),
        _health(
            "health-start-period",
            types.NON_NEGATIVE_DURATION,
            "Start period for the container to initialize before counting retries towards unstable",
            since="1.29",
        ),
        _health(
            "health-start-interval",
            types.NON_NEGATIVE_DURATION,
            "Time between running the check during the start period",
            since="1.44",
        ),
        _health("no-healthcheck", types.BOOL, "Disable any container-specified HEALTHCHECK", since="1.25"),
    ),
    _rollout("update", "updated", Section.UPDATE, ("pause", "continue", "rollback"), "", "1.25"),
    _rollout("rollback", "rolled back", Section.ROLLBACK, ("pause", "continue"), "1.28", "1.28"),
    _policy(
        ("TaskTemplate", "RestartPolicy"),
        {"Condition": "any", "Delay": 5_000_000_000, "MaxAttempts": 0},
        ("Delay", "MaxAttempts", "Window"),
        _restart(
            "restart-condition",
            types.STRING,
            "Restart when condition is met",
            default="any",
            choices=("any", "on-failure", "none"),
        ),
        _restart("restart-delay", types.DURATION, "Delay between restart attempts", default="5s"),
        _restart(
            "restart-max-attempts", types.UINT, "Maximum number of restarts before giving up", default="0, unlimited"
        ),
        _restart("restart-window", types.DURATION, "Window used to evaluate the restart policy", default="0s"),
    ),
    _dns(
        "dns",
        types.IP,
        "Nameservers",
        ("Set custom DNS servers", "Add or update a custom DNS server", "Remove a custom DNS server"),
    ),
    _dns("dns-option", types.LIST, "Options", ("Set DNS options", "Add or update a DNS option", "Remove a DNS option")),
    _dns(
        "dns-search",
        types.DOMAIN,
        "Search",
        ("Set custom DNS search domains", "Add or update a custom DNS search domain", "Remove a DNS search domain"),
    ),
    _listed(
        "host",
        types.HOST,
        Section.DNS,
        container_parts.HostPart(),
        (
            "Set one or more custom host-to-IP mappings (host:ip)",
            "Add a custom host-to-IP mapping (host:ip)",
            "Remove a custom host-to-IP mapping (host:ip)",
        ),
        since="1.25",
        add_since="1.32",
    ),
    _both(
        _log(
            "log-driver", types.STRING, "Logging driver for service", default="node default", source=Source.LOG_DRIVER
        ),
        _log("log-opt", types.ENV, "Logging driver options", repeatable=True),
    ),
    _listed(
        "label",
        types.LABEL,
        Section.LABELS,
        TextMap("label", ("Labels",), send_empty=True),
        ("Service labels", "Add or update a service label", "Remove a label by its key"),
        short="l",
    ),
    _listed(
        "container-label",
        types.LABEL,
        Section.LABELS,
        TextMap("container-label", (*CONTAINER, "Labels")),
        ("Container labels", "Add or update a container label", "Remove a container label by its key"),
    ),
    _both(
        _capability("cap-add", types.LIST, "Add Linux capabilities"),
        _capability("cap-drop", types.LIST, "Drop Linux capabilities"),
    ),
    _listed(
        "sysctl",
        types.LIST,
        Section.SECURITY,
        TextMap("sysctl", (*CONTAINER, "Sysctls")),
        ("Sysctl options", "Add or update a Sysctl option", "Remove a Sysctl option"),
        since="1.40",
    ),
    _listed(
        "ulimit",
        types.ULIMIT,
        Section.SECURITY,
        container_parts.ULIMITS,
        ("Ulimit options", "Add or update a ulimit option", "Remove a ulimit option"),
        since="1.41",
    ),
    _both(
        _container(
            "oom-score-adj",
            types.INT,
            "OomScoreAdj",
            "Tune host's OOM preferences (-1000 to 1000)",
            section=Section.SECURITY,
            default="0",
            since="1.46",
        ),
        Flag(
            "credential-spec",
            types.CREDENTIAL,
            "Credential spec for managed service account (Windows only)",
            Section.SECURITY,
            container_parts.CredentialPart(),
            since="1.29",
        ),
        _container(
            "isolation",
            types.STRING,
            "Isolation",
            "Service container isolation mode (Windows only)",
            section=Section.SECURITY,
            since="1.35",
            choices=("default", "process", "hyperv"),
        ),
        _container("entrypoint", types.COMMAND, "Command", "Overwrite the default ENTRYPOINT of the image"),
        _container("workdir", types.STRING, "Dir", "Working directory inside the container", short="w"),
        _container("user", types.STRING, "User", "Username or UID (format: <name|uid>[:<group|gid>])", short="u"),
        _container(
            "hostname",
            types.STRING,
            "Hostname",
            "Container hostname; {{.Node.Hostname}} and similar templates are expanded",
            since="1.25",
        ),
        _container("tty", types.BOOL, "TTY", "Allocate a pseudo-TTY", short="t", since="1.25"),
        _container(
            "init",
            types.BOOL,
            "Init",
            "Use an init inside each service container to forward signals and reap processes",
            send_empty=True,
            since="1.37",
        ),
        _container(
            "read-only", types.BOOL, "ReadOnly", "Mount the container's root filesystem as read only", since="1.28"
        ),
        _container(
            "stop-signal",
            types.STRING,
            "StopSignal",
            "Signal to stop the container",
            since="1.28",
            source=Source.SIGNAL,
        ),
        _container(
            "stop-grace-period",
            types.DURATION,
            "StopGracePeriod",
            "Time to wait before force killing a container",
            default="10s",
            send_empty=True,
        ),
    ),
    _listed(
        "group",
        types.LIST,
        Section.CONTAINER,
        TextList("group", (*CONTAINER, "Groups")),
        (
            "Set one or more supplementary user groups for the container",
            "Add an additional supplementary user group to the container",
            "Remove a previously added supplementary user group from the container",
        ),
        since="1.25",
    ),
    _update_only(
        _sending("force", help="Force update even if no changes require it", since="1.25"),
        _sending("rollback", help="Rollback to previous specification", since="1.25"),
    ),
    _both(
        QUIET,
        _sending("with-registry-auth", help="Send registry authentication details to swarm agents"),
        _sending(
            "no-resolve-image",
            help="Do not query the registry to resolve image digest and supported platforms",
            since="1.30",
        ),
    ),
)
CREATE = FlagTable(flag for create, _ in _DECLARED for flag in create)
UPDATE = FlagTable(flag for _, update in _DECLARED for flag in update)
LISTED = tuple(name for name in CREATE if f"{name}-rm" in UPDATE)
"""Names of the ``service create`` flags that become a ``--NAME-add`` and ``--NAME-rm`` pair in ``service update``."""
