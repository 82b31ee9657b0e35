"""Puts read-only questions to many nodes at once, and reports the nodes that did not answer."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Collection, Iterable, Iterator, Mapping
from contextlib import suppress

from backends.change.predict.inspector import NODE_TIMEOUT, Inspector
from backends.util.errors import BackendError
from backends.util.wording import listing

#: Concurrent requests to one node. An SSH server allows ten channels by default.
_PER_NODE = 4


async def query_nodes[T](
    questions: Mapping[str, Collection[str]], ask: Callable[[str, str], Awaitable[T]], inspector: Inspector
) -> dict[tuple[str, str], T]:
    """Calls ``ask(question, node ID)`` for each node's questions. Returns the answers by (node ID, question).

    Answers that fail or do not arrive within ``NODE_TIMEOUT`` of the node's connection are omitted.
    """
    answers: dict[tuple[str, str], T] = {}

    async def work(node_id: str, pending: list[str]) -> None:
        with suppress(BackendError):
            while pending:
                question = pending.pop()
                answers[node_id, question] = await ask(question, node_id)

    async def query(node_id: str, pending: list[str]) -> None:
        with suppress(BackendError):  # some answers may be cached
            await inspector.connect(node_id)
        with suppress(TimeoutError):
            # The extra 0.1 s lets the inspector time out first and remember the node, so it is not waited for again.
            async with asyncio.timeout(NODE_TIMEOUT + 0.1):
                await asyncio.gather(*(work(node_id, pending) for _ in range(_PER_NODE)))

    await asyncio.gather(*(query(id, list(wanted)) for id, wanted in questions.items() if wanted))
    return answers


def not_checked(unknown: Iterable[tuple[str, str]]) -> Iterator[str]:
    """Yields warnings for pairs such as ``("worker-1", "image app:1")``. Nodes with the same items share a warning."""
    by_node, groups = dict[str, list[str]](), dict[tuple[str, ...], list[str]]()
    for node, item in sorted(set(unknown)):
        by_node.setdefault(node, []).append(item)
    for node, items in by_node.items():
        groups.setdefault(tuple(items), []).append(node)
    for things, names in groups.items():
        yield (
            f"Not checked on {listing(names)}: {listing(things)}. "
            "The check needs SSH or dnet-tui's relay service (:link or --via-swarm)."
        )
