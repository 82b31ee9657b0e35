"""Messages that tell the user that a Compose key has no effect in Swarm, and what to use instead."""

from __future__ import annotations

_GPUS = "reserve a GPU with generic_resources"
_CPUS = "limit CPU time with cpus"
_HOOK = "run the command in the entrypoint"
_ADDRESS = "reach the service by its name"
_DEVICES = "Swarm cannot map devices"
_POOL = "only the subnet can be set"

#: Maps each key to its Swarm alternative. Key paths omit object names and list indexes.
_ADVICE = {
    "services.annotations": "use labels",
    "services.build": "build and push the image first",
    "services.container_name": "the service name is its DNS name",
    "services.cpu_count": _CPUS,
    "services.cpu_percent": _CPUS,
    "services.cpu_period": _CPUS,
    "services.cpu_shares": "reserve cpus under deploy.resources",
    "services.cpuset": _CPUS,
    "services.deploy.resources.reservations.devices": _GPUS,
    "services.device_cgroup_rules": _DEVICES,
    "services.devices": _DEVICES,
    "services.dns_opt": "see service update --dns-option-add",
    "services.domainname": "put the full name in hostname",
    "services.expose": "all ports are already open within a network",
    "services.external_links": "share an external network",
    "services.gpus": _GPUS,
    "services.group_add": "set a group with user: UID:GID",
    "services.links": "use service names or network aliases",
    "services.networks.ipv4_address": _ADDRESS,
    "services.networks.ipv6_address": _ADDRESS,
    "services.platform": "use a node.platform.arch constraint",
    "services.post_start": _HOOK,
    "services.pre_start": "use a job and depends_on",
    "services.pre_stop": "handle stop_signal in the container",
    "services.privileged": "add capabilities with cap_add",
    "services.pull_policy": "see --resolve-image",
    "services.pull_refresh_after": "see --resolve-image",
    "services.runtime": "set default-runtime on the nodes",
    "services.security_opt": "the node's defaults apply",
    "services.shm_size": "mount a tmpfs at /dev/shm",
    "services.tmpfs": "use type: tmpfs under volumes",
    "services.use_api_socket": "mount /var/run/docker.sock",
    "services.volumes.bind.create_host_path": "create the path on the nodes",
    "services.volumes.bind.selinux": "label the path on the nodes",
    "services.volumes_from": "mount the same named volumes",
    "networks.ipam.config.aux_addresses": _POOL,
    "networks.ipam.config.gateway": _POOL,
    "networks.ipam.config.ip_range": _POOL,
}
#: Keys that get a warning, because ignoring them changes where data is stored.
SERIOUS = frozenset({"services.volumes_from"})


def explanation(path: str) -> str:
    """Returns the message for a Compose key that Swarm ignores. The message names an alternative if there is one.

    ``path`` is the key's dotted path without object names or list indexes, such as ``services.tmpfs``.
    """
    return f"has no effect; {_ADVICE[path]}" if path in _ADVICE else "has no effect in Swarm"
