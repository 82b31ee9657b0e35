"""Remembers which swarm was found at a guarded address, and which nodes belong to a swarm (``swarms.json``).

Only a manager with quorum reports its swarm's ID. Other engines are recognized by the node IDs that they report.
"""

from __future__ import annotations

from collections.abc import Iterable
from pathlib import Path
from typing import Literal

import msgspec

from backends.model import EngineInfo
from backends.util import folders


class _SeenIds(msgspec.Struct):
    version: Literal[1]
    addresses: dict[str, frozenset[str]] = {}
    swarms: dict[str, frozenset[str]] = {}


def member_ids(engine: EngineInfo) -> frozenset[str]:
    """Returns the IDs that tie an engine to its swarm: the swarm's, its node's and the managers'.

    A locked engine reports none of them, so its engine ID stands in. Cloned machines may share that ID.
    """
    swarm = engine.swarm
    if swarm.state in ("", "inactive"):
        return frozenset()
    ids = frozenset({swarm.cluster_id, swarm.node_id, *(id for id, _ in swarm.remote_managers)}) - {""}
    return ids or frozenset({engine.id})


class KnownSwarms:
    """The ``member_ids`` seen so far, by engine address and by swarm ID."""

    def __init__(self) -> None:
        self._path = Path(folders.state(), "swarms.json")
        self.seen = _SeenIds(1)
        self.is_unreadable = False
        self.problem = ""

    def learn(self, engine: EngineInfo, addresses: Iterable[str]) -> None:
        """Reads the file, and adds that ``engine`` responds at ``addresses``. Leaves an unreadable file as it is."""
        self.is_unreadable, self.problem = False, ""
        try:
            self.seen = msgspec.json.decode(self._path.read_bytes(), type=_SeenIds)
        except FileNotFoundError, NotADirectoryError:
            pass
        except (OSError, ValueError, msgspec.DecodeError) as error:
            why = error.strerror if isinstance(error, OSError) else "damaged, or from a newer dnet-tui"
            self.problem = f"{folders.abbreviate(str(self._path))} cannot be read ({why}); remove it."
            self.is_unreadable = True
        if not engine.swarm.node_id:
            return
        ids, old, swarm_id = member_ids(engine), self.seen, engine.swarm.cluster_id

        def updated(before: frozenset[str] | None) -> frozenset[str]:
            return ids.union([engine.id], before if before and before & ids else ())

        self.seen = _SeenIds(
            1,
            old.addresses | {address: updated(old.addresses.get(address)) for address in addresses},
            old.swarms | ({swarm_id: updated(old.swarms.get(swarm_id))} if swarm_id else {}),
        )
        if self.seen != old and not self.is_unreadable:
            try:
                folders.write_private(self._path, msgspec.json.encode(self.seen).decode())
            except OSError as error:
                self.problem = (
                    f"This swarm's ID is not remembered. {folders.write_error_message(str(self._path), error)}"
                )

    def swarm_ids(self, engine: EngineInfo) -> list[str]:
        """Returns the ID of the engine's swarm: none if it is unknown, and several if it is ambiguous."""
        if engine.swarm.cluster_id:
            return [engine.swarm.cluster_id]
        return [id for id, members in self.seen.swarms.items() if members & member_ids(engine)]

    def may_be_at(self, engine: EngineInfo, address: str) -> bool:
        """Returns whether the engine's swarm was seen at ``address``, or the file that would tell is unreadable."""
        ids = member_ids(engine).union(self.swarm_ids(engine))
        return bool(ids) and (self.is_unreadable or not ids.isdisjoint(self.seen.addresses.get(address, ())))
