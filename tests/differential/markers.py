"""Finds out which data each task really has, from marker files in its volumes, and compares that with the plan."""

from __future__ import annotations

import uuid
from pathlib import Path
from typing import NamedTuple

from tests.differential.inventory import Inventory


class Use(NamedTuple):
    """A named volume that a running replica mounts."""

    task: str
    service: str
    replica: str
    volume: str
    node: str
    writes: bool


def uses(state: Inventory):
    for id, task in state.tasks.items():
        if task.get("Slot") and task["Status"]["State"] == task["DesiredState"] == "running":
            for mount in task["Spec"].get("ContainerSpec", {}).get("Mounts", ()):
                if mount["Type"] == "volume" and mount.get("Source"):
                    volume = mount["Source"].replace("{{.Task.Slot}}", str(task["Slot"]))
                    replica, node = f"{task['ServiceID']}.{task['Slot']}", state.host(task["NodeID"])
                    yield Use(id, state.service_of(task), replica, volume, node, not mount.get("ReadOnly"))


def volume_folder(lab, node, volume):
    machine = lab.nodes[node]
    return Path(f"/proc/{machine.pid}/root{machine.api('GET', f'/volumes/{volume}')['Mountpoint']}")


class Markers:
    """Before each command, every replica writes a new token. An empty volume lacks it, and so does an old copy."""

    def __init__(self, folder_of):
        self._folder_of = folder_of
        self.expected = {}
        """The last token by replica and volume."""
        self.checked = self.missed = 0
        self._witnesses = {}

    def write(self, state: Inventory):
        writers = [use for use in uses(state) if use.writes and (use.node, use.volume) in state.volumes]
        # A stopped replica's token is void once the volume is gone, or others have gone on writing to it.
        idle = set(state.volumes.values()) - {use.volume for use in writers}
        self.expected = {key: token for key, token in self.expected.items() if key[1] in idle}
        for use in writers:
            self.expected[use.replica, use.volume] = token = uuid.uuid4().hex
            self._file(use).write_text(token)

    def witness(self, volumes):
        """Puts a new file into each (node, volume), to notice if its contents are replaced."""
        self._witnesses = {key: self._folder_of(*key) / uuid.uuid4().hex for key in volumes}
        for file in self._witnesses.values():
            file.touch()

    def emptied(self):
        return {key for key, file in self._witnesses.items() if not file.exists()}

    def _file(self, use):
        return self._folder_of(use.node, use.volume) / use.replica

    def has_data(self, use):
        file = self._file(use)
        return file.exists() and file.read_text() == self.expected[use.replica, use.volume]

    def mismatches(self, effects, before: Inventory, after: Inventory):
        old, now = list(uses(before)), list(uses(after))
        for use in set(now) - set(old):
            about = [e for e in effects if (e["owner"].partition(".")[0], e["name"]) == (use.service, use.volume)]
            said, where = {e["action"] for e in about}, f"{use.service} on {use.node}"
            peers = [other for other in now if other.volume == use.volume and other.task != use.task]
            own = [other for other in peers if other.service == use.service]
            if (use.replica, use.volume) in self.expected:
                has_data = self.has_data(use)
                self.checked, self.missed = self.checked + 1, self.missed + (not has_data)
                if not has_data and not said & ({"abandon", "split"} if own else {"abandon"}):
                    yield f"{where} lacks what it wrote to {use.volume}"
                if has_data and not own and any(e["action"] == "abandon" and e["certain"] for e in about):
                    yield f"{where} has its data in {use.volume}, although the plan said that it would not"
            there = [other for other in old if (other.volume, other.node) == (use.volume, use.node)]
            apart = any(other.node != use.node and (use.writes or other.writes) for other in peers)
            if apart and not there and not said & {"abandon", "split"}:
                yield f"{where} does not share {use.volume} with its other users"
            doubled = sum(other.service == use.service for other in there) > 1
            if use.writes and not doubled and any(other.node == use.node for other in own) and "overlap" not in said:
                yield f"{where} has two writers of {use.volume}"
