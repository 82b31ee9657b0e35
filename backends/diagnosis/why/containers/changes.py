"""Translates the flags of ``docker service update`` into changes of a container's settings."""

from __future__ import annotations

from typing import NamedTuple

from backends.change.cli.numbers import parse_size, show_size
from backends.change.cli.value_types import read_record
from backends.change.service.requests import ServiceUpdate
from backends.model import Container
from backends.model.spec import Spec
from backends.util.wording import bracketed


class ContainerSetting(NamedTuple):
    run_flag: str
    compose_key: str
    """Ends with ``-`` for a list."""
    is_updatable: bool = False
    """Whether ``docker update`` has the flag."""


#: By the flag of ``docker service update``. With ``-rm`` in the place of ``-add``, a flag removes its value.
_SETTINGS = {
    "limit-memory": ContainerSetting("--memory", "mem_limit", True),
    "limit-cpu": ContainerSetting("--cpus", "cpus", True),
    "limit-pids": ContainerSetting("--pids-limit", "pids_limit", True),
    "restart-condition": ContainerSetting("--restart", "restart", True),
    "network-add": ContainerSetting("--network", "networks-"),
    "env-add": ContainerSetting("--env", "environment"),
    "publish-add": ContainerSetting("--publish", "ports-"),
    "mount-add": ContainerSetting("--mount", "volumes-"),
    "label-add": ContainerSetting("--label", "labels"),
    "cap-add": ContainerSetting("--cap-add", "cap_add-"),
    "group-add": ContainerSetting("--group-add", "group_add-"),
    "host-add": ContainerSetting("--add-host", "extra_hosts-"),
    "dns-add": ContainerSetting("--dns", "dns-"),
    "sysctl-add": ContainerSetting("--sysctl", "sysctls-"),
    "ulimit-add": ContainerSetting("--ulimit", "ulimits"),
    "shm-size": ContainerSetting("--shm-size", "shm_size"),
    "args": ContainerSetting("the command", "command"),
    "image": ContainerSetting("the image", "image"),
    "entrypoint": ContainerSetting("--entrypoint", "entrypoint"),
    "user": ContainerSetting("--user", "user"),
    "workdir": ContainerSetting("--workdir", "working_dir"),
    "hostname": ContainerSetting("--hostname", "hostname"),
    "tty": ContainerSetting("--tty", "tty"),
    "read-only": ContainerSetting("--read-only", "read_only"),
    "health-cmd": ContainerSetting("--health-cmd", "healthcheck.test"),
    "health-timeout": ContainerSetting("--health-timeout", "healthcheck.timeout"),
    "health-interval": ContainerSetting("--health-interval", "healthcheck.interval"),
    "health-start-period": ContainerSetting("--health-start-period", "healthcheck.start_period"),
    "no-healthcheck": ContainerSetting("--no-healthcheck", "healthcheck.disable"),
}
#: Flags that only steer a rollout.
_OF_ROLLOUTS = ("detach", "update-failure-action", "force")


class ContainerChange(NamedTuple):
    flag: str
    value: str
    is_removal: bool = False

    @property
    def setting(self) -> ContainerSetting:
        return _SETTINGS[self.flag]

    @property
    def is_live(self) -> bool:
        return not self.is_removal and (self.setting.is_updatable or self.flag == "network-add")

    @property
    def fields(self) -> dict[str, str]:
        """Those of a mount or a port in the long syntax."""
        is_record = self.flag in ("mount-add", "publish-add") and "=" in self.value
        return dict(field.partition("=")[::2] for field in read_record(self.value)) if is_record else {}


def changes_of(request: ServiceUpdate, container: Container, host_config: Spec) -> list[ContainerChange] | None:
    """``None`` if the container cannot take one of them."""
    changes = []
    for flag, values in request.options.items:
        added = flag.replace("-rm", "-add")
        if flag in _OF_ROLLOUTS:
            continue
        if added not in _SETTINGS or (added == "network-add" and not can_join_networks(container)):
            return None
        for value in values:
            changes += _for_container(ContainerChange(added, value, added != flag), host_config)
    return changes


def can_join_networks(container: Container) -> bool:
    return container.network_mode.partition(":")[0] not in ("container", "host", "none")


def _for_container(change: ContainerChange, host_config: Spec) -> list[ContainerChange]:
    """Adds what a service lacks: a size for /dev/shm, and the addresses on which a port is published."""
    if change.fields.get("target") == "/dev/shm" and "tmpfs-size" in change.fields:
        return [ContainerChange("shm-size", show_size(parse_size(change.fields["tmpfs-size"])))]
    if change.flag != "publish-add":
        return [change]
    published, has_published, target = change.value.rpartition(":")
    bindings = [one for ones in (host_config.get("PortBindings") or {}).values() for one in ones or ()]
    own = [one for one in bindings if one.get("HostPort") == published] or bindings
    ports = f"{published}:{target}" if has_published else f":{target}"
    addresses = dict.fromkeys(one.get("HostIp") or "" for one in own) or {"": None}
    return [change._replace(value=f"{bracketed(host)}:{ports}") if host else change for host in addresses]
