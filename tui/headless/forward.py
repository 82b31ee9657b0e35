"""``forward``: ports of a container on this machine, until ctrl-c."""

from __future__ import annotations

from backends.api import Cluster
from backends.forwards import Forwards, runs
from tui.actions.forwarding import explicit_ports
from tui.cli import UsageError
from tui.headless import plain
from tui.headless.arguments import Arguments
from tui.headless.find_container import Finder
from tui.headless.settle import ClusterWatch


async def run(cluster: Cluster, given: Arguments) -> int:
    """Forwards until it is interrupted. Raises ``UsageError`` and ``BackendError``."""
    if len(given.words) < (1 if given.port else 2):
        raise UsageError("forward needs a container and a port: dnet-tui forward web --port 80 --local 8080")
    name, *texts = given.words
    if given.local and len(texts) > 1:
        raise UsageError("--local is for one port; give several as PORT:LOCAL")
    try:
        wanted = [explicit_ports(text, given.port, given.local) for text in texts or [""]]
    except ValueError as problem:
        raise UsageError(str(problem)) from None
    forwards = Forwards(cluster, lambda forward: plain.say(f"{forward.listens}: {forward.problem}"))
    try:
        with ClusterWatch(cluster) as watch:
            finder = Finder(cluster, watch, given.timeout)
            container = await finder.one(name, given.node, needs="a port needs")
            node = finder.node(container)
            shown = finder.name(container)
            for port, local in wanted:
                made = await forwards.add(
                    container.key, shown, port, local, given.address or "127.0.0.1", all_users=given.all_users
                )
                where = f" on {node}" if node else ""
                plain.say(f"{made.listens} is port {port} of {shown}{where}, {made.way}; ctrl-c ends it")
                plain.say(f"local port {made.local} → container port {port}, open to {made.access}")
            running = True
            while True:
                if runs(cluster.snapshot, container) != running:
                    running = not running
                    plain.say(f"{shown} {'runs again' if running else 'has stopped'}")
                await watch.change()
    finally:
        forwards.close()
