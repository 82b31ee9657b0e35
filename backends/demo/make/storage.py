"""Builders for volumes, images, configs and secrets."""

from __future__ import annotations

import base64

from backends.demo.engine_json import Obj, hex_id, swarm_id
from backends.demo.world import FakeHost, World
from backends.model import STACK_LABEL

#: A volume's simulated size is this many bytes for each character of its name.
VOLUME_SIZE = 48 << 20


def add_volume(
    world: World,
    host: FakeHost,
    name: str,
    *,
    age: float = 0.0,
    labels: dict[str, str] | None = None,
    options: dict[str, str] | None = None,
) -> Obj:
    volume: Obj = {
        "CreatedAt": world.stamp(age).partition(".")[0] + "Z",
        "Driver": "local",
        "Labels": labels,
        "Mountpoint": f"{host.info.get('DockerRootDir', '/var/lib/docker')}/volumes/{name}/_data",
        "Name": name,
        "Options": options,
        "Scope": "local",
    }
    host.volumes[name] = volume
    world.touch("volume", name)
    return volume


def registry_digest(tag: str) -> str:
    """Returns the simulated registry's digest for an image tag.

    For ``:latest``, it differs from the digest of the image on the simulated nodes, so that an update appears
    available.
    """
    newer = "/newer" if tag.endswith(":latest") else ""
    return f"sha256:{hex_id(f'digest/{tag}{newer}')}"


def add_image(world: World, host: FakeHost, tag: str, *, mebibytes: int = 120, age: float = 60 * 86400.0) -> Obj:
    """Adds an image to one host; an empty tag creates a dangling image."""
    key = "sha256:" + hex_id(f"image/{tag or len(host.images)}")
    repository = tag.rpartition(":")[0]
    image: Obj = {
        "Containers": -1,
        "Created": int(world.now() - age),
        "Id": key,
        "Labels": None,
        "ParentId": "",
        "RepoDigests": [f"{repository}@sha256:{hex_id(f'digest/{tag}')}"] if tag else [],
        "RepoTags": [tag] if tag else [],
        "SharedSize": -1,
        "Size": mebibytes << 20,
    }
    host.images[key] = image
    world.touch("image", key)
    return image


def add_config(
    world: World, name: str, data: str, *, stack: str = "", age: float = 0.0, labels: dict[str, str] | None = None
) -> Obj:
    return _add_stored(world, "config", name, stack, age, labels, {"Data": base64.b64encode(data.encode()).decode()})


def add_secret(
    world: World, name: str, *, stack: str = "", age: float = 0.0, labels: dict[str, str] | None = None
) -> Obj:
    """Adds a secret to the swarm. As in the real engine, its data is never returned."""
    return _add_stored(world, "secret", name, stack, age, labels, {})


def _add_stored(
    world: World, kind: str, name: str, stack: str, age: float, labels: dict[str, str] | None, more: Obj
) -> Obj:
    key = swarm_id(f"{kind}/{name}")
    labels = ({"com.docker.stack.namespace": stack} if stack else {}) | (labels or {})
    stored = world.new_object(key, age) | {"Spec": {"Name": name, "Labels": labels, **more}}
    world.table(kind)[key] = stored
    world.touch(kind, key)
    return stored


def config_ref(config: Obj, path: str) -> Obj:
    """Returns the entry of a service spec's ``Configs`` that mounts ``config`` at ``path``."""
    return {
        "File": {"Name": path, "UID": "0", "GID": "0", "Mode": 292},
        "ConfigID": config["ID"],
        "ConfigName": config["Spec"]["Name"],
    }


def secret_ref(secret: Obj, name: str = "") -> Obj:
    """Returns the entry of a service spec's ``Secrets`` that mounts ``secret`` as ``/run/secrets/<name>``."""
    return {
        "File": {"Name": name or secret["Spec"]["Name"], "UID": "0", "GID": "0", "Mode": 292},
        "SecretID": secret["ID"],
        "SecretName": secret["Spec"]["Name"],
    }


def volume_mount(name: str, target: str, stack: str = "", **options: Obj) -> Obj:
    """Returns the entry of a service spec's ``Mounts`` that mounts the volume ``name`` at ``target``."""
    options |= {"Labels": {STACK_LABEL: stack}} if stack else {}
    return {"Type": "volume", "Source": name, "Target": target} | ({"VolumeOptions": options} if options else {})
