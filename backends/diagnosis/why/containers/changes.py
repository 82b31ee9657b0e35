"""Translates the flags of ``docker service update`` into changes of a container's settings."""

from __future__ import annotations

from typing import NamedTuple

from backends.change.cli.numbers import parse_size, show_size
from backends.change.cli.value_types import read_record
from backends.change.service.requests import ServiceUpdate
from backends.model import Container
from backends.model.spec import Spec
from backends.util.wording import bracketed


class Setting(NamedTuple):
    run_flag: str
    compose_key: str
    """Ends with ``-`` for a list."""
    is_updatable: bool = False
    """Whether ``docker update`` has the flag."""


#: By the flag of ``docker service update``. With ``-rm`` in the place of ``-add``, a flag removes its value.
_SETTINGS = {
    "limit-memory": Setting("--memory", "mem_limit", True),
    "limit-cpu": Setting("--cpus", "cpus", True),
    "limit-pids": Setting("--pids-limit", "pids_limit", True),
    "restart-condition": Setting("--restart", "restart", True),
    "network-add": Setting("--network", "networks-"),
    "env-add": Setting("--env", "environment"),
    "publish-add": Setting("--publish", "ports-"),
    "mount-add": Setting("--mount", "volumes-"),
    "label-add": Setting("--label", "labels"),
    "cap-add": Setting("--cap-add", "cap_add-"),
    "group-add": Setting("--group-add", "group_add-"),
    "host-add": Setting("--add-host", "extra_hosts-"),
    "dns-add": Setting("--dns", "dns-"),
    "sysctl-add": Setting("--sysctl", "sysctls-"),
    "ulimit-add": Setting("--ulimit", "ulimits"),
    "shm-size": Setting("--shm-size", "shm_size"),
    "args": Setting("the command", "command"),
    "image": Setting("the image", "image"),
    "entrypoint": Setting("--entrypoint", "entrypoint"),
    "user": Setting("--user", "user"),
    "workdir": Setting("--workdir", "working_dir"),
    "hostname": Setting("--hostname", "hostname"),
    "tty": Setting("--tty", "tty"),
    "read-only": Setting("--read-only", "read_only"),
    "health-cmd": Setting("--health-cmd", "healthcheck.test"),
    "health-timeout": Setting("--health-timeout", "healthcheck.timeout"),
    "health-interval": Setting("--health-interval", "healthcheck.interval"),
    "health-start-period": Setting("--health-start-period", "healthcheck.start_period"),
    "no-healthcheck": Setting("--no-healthcheck", "healthcheck.disable"),
}
#: Flags that only steer a rollout.
_OF_ROLLOUTS = ("detach", "update-failure-action", "force")


class Change(NamedTuple):
    flag: str
    value: str
    is_removal: bool = False

    @property
    def setting(self) -> Setting:
        return _SETTINGS[self.flag]

    @property
    def is_live(self) -> bool:
        return not self.is_removal and (self.setting.is_updatable or self.flag == "network-add")

    @property
    def fields(self) -> dict[str, str]:
        """Those of a mount or a port in the long syntax."""
        is_record = self.flag in ("mount-add", "publish-add") and "=" in self.value
        return dict(field.partition("=")[::2] for field in read_record(self.value)) if is_record else {}


def changes_of(request: ServiceUpdate, container: Container, host_config: Spec) -> list[Change] | None:
    """``None`` if the container cannot take one of them."""
    changes = []
    for flag, values in request.options.items:
        added = flag.replace("-rm", "-add")
        if flag in _OF_ROLLOUTS:
            continue
        if added not in _SETTINGS or (added == "network-add" and not can_join_networks(container)):
            return None
        for value in values:
            changes += _for_container(Change(added, value, added != flag), host_config)
    return changes


def can_join_networks(container: Container) -> bool:
    return container.network_mode.partition(":")[0] not in ("container", "host", "none")


def _for_container(change: Change, host_config: Spec) -> list[Change]:
    """Adds what a service lacks: a size for /dev/shm, and the addresses on which a port is published."""
    if change.fields.get("target") == "/dev/shm" and "tmpfs-size" in change.fields:
        return [Change("shm-size", show_size(parse_size(change.fields["tmpfs-size"])))]
    if change.flag != "publish-add":
        return [change]
    published, has_published, target = change.value.rpartition(":")
    bindings = [one for ones in (host_config.get("PortBindings") or {}).values() for one in ones or ()]
    own = [one for one in bindings if one.get("HostPort") == published] or bindings
    ports = f"{published}:{target}" if has_published else f":{target}"
    addresses = dict.fromkeys(one.get("HostIp") or "" for one in own) or {"": None}
    return [change._replace(value=f"{bracketed(host)}:{ports}") if host else change for host in addresses]
