"""Simulates the helper containers of ``backends.nodes.volumes`` on ``FakeHost.data``. Only contents are kept."""

from __future__ import annotations

import asyncio
import io
import posixpath
import struct
import tarfile
from pathlib import PurePosixPath

from backends.demo.api import Api, route
from backends.demo.engine_json import Obj, hex_id
from backends.demo.handlers import watchdog
from backends.demo.http import Hijack, HttpError, HttpRequest, HttpResponse, head, json_response
from backends.demo.world import FakeHost


def contents(host: FakeHost, source: str) -> dict[str, bytes]:
    """Returns the files of a volume or bind source. One that a scene has made starts with a sample file."""
    return host.data.setdefault(source, {"sample.txt": f"simulated data of {source} on {host.name}\n".encode()})


def create(api: Api, body: Obj) -> HttpResponse:
    """Creates a helper. It is not listed among the containers."""
    host, (step, marker, _, *pairs) = api.host, body["Entrypoint"][4:]
    values = dict(pair.split("=", 1) for pair in pairs)
    source = body["HostConfig"]["Mounts"][-1]["Source"]
    if values["child"]:
        source = posixpath.join(source, values["child"])
    elif source.startswith("/") and source not in host.data and "Binds" not in body["HostConfig"]:
        if not any(mount["Source"] == source for one in host.containers.values() for mount in one["Mounts"]):
            raise HttpError(400, f'invalid mount config for type "bind": bind source path does not exist: {source}')
        contents(host, source)
    if step == "retire":
        values["old"] = body["HostConfig"]["Mounts"][-2]["Source"]
    host.helpers[id := hex_id(marker)] = {**values, "step": step, "marker": marker, "source": source}
    return json_response({"Id": id, "Warnings": []}, 201)


@route("POST", "/containers/{id}/attach")
def attach(api: Api, request: HttpRequest, ref: str) -> Hijack:
    if (helper := api.host.helpers.get(ref)) is None:
        raise HttpError(404, "page not found")
    if "program" in helper:
        return watchdog.attach(api, ref)

    async def hijacked(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        writer.write(head(101, {"Connection": "Upgrade", "Upgrade": "tcp"}))
        received, marker = await reader.read() if helper["step"] == "stage" else b"", helper["marker"]
        try:
            output, status = _run(api.host, helper, received), f"{marker}0\n"
        except (ValueError, tarfile.TarError) as error:
            output, status = b"", f"{error}\n{marker}1\n"
        for stream, data in ((1, output + marker.encode()), (2, status.encode())):
            writer.write(struct.pack(">BxxxL", stream, len(data)) + data)
        await reader.read()
        del api.host.helpers[ref]

    return Hijack(hijacked)


def _run(host: FakeHost, helper: Obj, received: bytes) -> bytes:
    source, staging = helper["source"], helper.get("staging", "")
    phase, staged = host.staged.get(staging, ("", {}))
    files = contents(host, source) if source in host.volumes else host.data.get(source, {})
    path = helper.get("path", "")
    chosen = _within(files, path)
    match helper["step"]:
        case "measure":
            is_missing = helper["child"] or (path and not chosen)
            data = "" if is_missing else f"{sum(map(len, chosen.values()))} {len(chosen)} 0 0 0"
            return f"1 {host.free_bytes} 1 0 0 ext2/ext3\n{data}".encode()
        case "read":
            return _pack(files, helper["prefix"])
        case "stage" if chosen and not helper["replace"]:
            raise ValueError("it already holds data")
        case "stage" if len(received) > host.free_bytes:
            raise ValueError("tar: data: Cannot write: No space left on device")
        case "stage":
            host.staged[staging] = "partial", {}
            host.staged[staging] = "staged", _unpack(received, helper["prefix"])
        case "verify" if phase in ("", "partial"):
            raise ValueError("no complete copy is staged")
        case "verify":
            host.staged[staging] = "verified", staged
        case "commit" if phase in ("verified", "swapped"):
            if phase == "verified":
                others = {name: data for name, data in files.items() if name not in chosen}
                host.data[source] = others | _within(staged, path)
                host.staged[staging] = "swapped", chosen if helper.get("hold") else {}
            if not helper.get("keep"):
                del host.staged[staging]
        case "retire":
            host.data.setdefault(helper["old"], {}).update(staged)
        case "commit" if helper["required"] and not phase:
            raise ValueError("its new copy has been removed")
        case "commit" if phase:
            raise ValueError("the copy has not been verified")
        case "abort":
            host.staged.pop(staging, None)
            return b"" if files else b"empty"
        case "phase":
            return phase.encode()
    return b""


def _within(files: dict[str, bytes], path: str) -> dict[str, bytes]:
    return {name: data for name, data in files.items() if not path or f"{name}/".startswith(f"{path}/")}


def _pack(files: dict[str, bytes], prefix: str) -> bytes:
    archive = io.BytesIO()
    with tarfile.open(fileobj=archive, mode="w") as tar:
        root = tarfile.TarInfo(prefix)
        root.type, root.mode = tarfile.DIRTYPE, 0o755
        tar.addfile(root)
        folders = {str(parent) for name in files for parent in PurePosixPath(name).parents[:-1]}
        for name in sorted({*files, *folders}, key=lambda name: name.split("/")):
            data = files.get(name, b"")
            member = tarfile.TarInfo(f"{prefix}/{name}")
            member.size = len(data)
            member.type = tarfile.DIRTYPE if name in folders else tarfile.REGTYPE
            tar.addfile(member, io.BytesIO(data))
    return archive.getvalue()


def _unpack(archive: bytes, prefix: str) -> dict[str, bytes]:
    with tarfile.open(fileobj=io.BytesIO(archive)) as tar:
        files = {one.name.removeprefix(f"{prefix}/"): file.read() for one in tar if (file := tar.extractfile(one))}
        if tar.offset >= len(archive):
            raise ValueError("the stream ended before the end of the archive")
    return files
