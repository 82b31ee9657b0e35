"""Steps shared by the tests of all packages."""

from __future__ import annotations

from tests.lab.lab import Lab
from tests.walk.tmux import Tmux


def shell_on_a_worker(app: Tmux, lab: Lab) -> None:
    """Opens a shell in a container on another node, from the list of containers, and leaves it."""
    worker = next(node for name, node in lab.nodes.items() if name != "manager1" and node.containers_of("web"))
    container = worker.containers_of("web")[0]
    app.until(lambda _: worker.name in app.listed(), "the containers of the worker")
    app.keys("/")
    app.type(container)
    app.keys("Enter")
    app.wait("━━ 1 of")
    app.keys("x")
    app.wait("/ #")
    app.type("echo in-$(hostname)\n")
    app.wait(f"in-{container}")
    app.type("exit\n")
    app.wait("━━ 1 of")
