"""Simulates the containers of ``backends.nodes.watchdog``. A job without a simulation agrees to every request."""

from __future__ import annotations

import asyncio
import struct

from backends.demo.api import Api
from backends.demo.engine_json import Obj, hex_id
from backends.demo.handlers.copier import CopierProgram
from backends.demo.http import Hijack, HttpRequest, HttpResponse, head, json_response
from backends.nodes.volumes import copier


class WatchdogProgram:
    """A job's shell program."""

    def answer(self, request: str) -> str:
        """Raises ``ValueError`` for a failure."""
        return ""

    def end(self) -> None:
        pass


def create(api: Api, request: HttpRequest, body: Obj) -> HttpResponse:
    """Creates a watchdog. It is not listed among the containers."""
    id = hex_id(request.query["name"])
    job, *arguments = body["Entrypoint"][4:]
    api.host.helpers[id] = {"program": WatchdogProgram()}
    if job == copier.JOB:
        folder = f"/var/lib/docker/volumes/{id}/_data"
        program = CopierProgram(api.world, api.host, body["HostConfig"]["Mounts"], arguments, folder)
        api.host.helpers[id] = {"program": program, "Mounts": [{"Source": folder, "Destination": copier.COPIES}]}
    return json_response({"Id": id, "Warnings": []}, 201)


def attach(api: Api, id: str) -> Hijack:
    program: WatchdogProgram = api.host.helpers[id]["program"]

    def send(writer: asyncio.StreamWriter, request: str) -> None:
        try:
            reply = "" if request == "." else f"\0{0} {program.answer(request)}"
        except ValueError as error:
            reply = f"\0{1} {error}"
        data = reply.replace("\n", "\r").encode() + b"\n"
        writer.write(struct.pack(">BxxxL", 1, len(data)) + data)

    async def hijacked(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        writer.write(head(101, {"Connection": "Upgrade", "Upgrade": "tcp"}))
        try:
            send(writer, "start")
            while id in api.host.helpers and (request := await reader.read(1)):
                send(writer, request.decode())
        finally:
            if api.host.helpers.pop(id, None):
                program.end()

    return Hijack(hijacked)
