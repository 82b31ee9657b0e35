"""Handlers for ``/containers/{id}/archive``, which copies files to and from a container as tar streams."""

from __future__ import annotations

import base64
import io
import json
import posixpath
import tarfile
import time

from backends.demo.api import Api, route
from backends.demo.handlers.execs import files_of
from backends.demo.http import HttpError, HttpRequest, HttpResponse
from backends.demo.shell.files import Files

#: The directory bit of Go's ``os.FileMode``.
_FOLDER = 1 << 31


def _resolve_path(api: Api, request: HttpRequest, ref: str) -> tuple[Files, str]:
    files = files_of(api, api.world.find_container(api.host, ref))
    path = posixpath.normpath("/" + request.query.get("path", ""))
    path = path.replace("//", "/")
    if not files.exists(path):
        raise HttpError(404, f"Could not find the file {path} in container {ref}")
    return files, path


@route("GET", "/containers/{id}/archive")
def read(api: Api, request: HttpRequest, ref: str) -> HttpResponse:
    """Returns a file or directory as a tar archive; ``HEAD`` returns only its metadata."""
    files, path = _resolve_path(api, request, ref)
    name = posixpath.basename(path) or "/"
    changed = files.changed.get(path, api.world.now() - 86_400 * 9)
    mode = _FOLDER | 0o755 if files.is_directory(path) else 0o644
    when = (
        time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(changed)) if path in files.changed else "2026-01-05T08:00:00Z"
    )
    path_stat = {"name": name, "size": len(_bytes(files, path)), "mode": mode, "mtime": when, "linkTarget": ""}
    body = io.BytesIO()
    if request.method != "HEAD":
        with tarfile.open(fileobj=body, mode="w") as tar:
            for entry_path in files.below(path):
                member = tarfile.TarInfo(posixpath.normpath(posixpath.join(name, posixpath.relpath(entry_path, path))))
                member.mtime = int(files.changed.get(entry_path, changed))
                member.uname = member.gname = "root"
                if files.is_directory(entry_path):
                    member.type, member.mode = tarfile.DIRTYPE, 0o755
                    tar.addfile(member)
                else:
                    data = _bytes(files, entry_path)
                    member.size = len(data)
                    tar.addfile(member, io.BytesIO(data))
    stat = base64.b64encode(json.dumps(path_stat).encode()).decode()
    return HttpResponse(200, body.getvalue(), "application/x-tar", {"X-Docker-Container-Path-Stat": stat})


@route("PUT", "/containers/{id}/archive")
def write(api: Api, request: HttpRequest, ref: str) -> HttpResponse:
    """Extracts the uploaded tar archive into a directory of the container."""
    files, path = _resolve_path(api, request, ref)
    if not files.is_directory(path):
        raise HttpError(400, "extraction point is not a directory")
    with tarfile.open(fileobj=io.BytesIO(request.body)) as tar:
        for member in tar:
            target = posixpath.join(path, member.name)
            if member.islnk():
                # Like the real engine, remove the target before knowing whether the link can be created.
                files.remove(target)
                text = files.read(posixpath.join(path, member.linkname))
                if text is None:
                    raise HttpError(500, f"link {member.linkname} {target}: no such file or directory")
                files.write(target, text)
                files.changed[target] = api.world.now()
                continue
            source = tar.extractfile(member) if member.isreg() else None
            if source is None:
                files.make(target)
            else:
                files.write(target, source.read().decode("utf-8", "surrogateescape"))
                files.changed[target] = api.world.now()
    return HttpResponse(200)


def _bytes(files: Files, path: str) -> bytes:
    return (files.read(path) or "").encode("utf-8", "surrogateescape")
