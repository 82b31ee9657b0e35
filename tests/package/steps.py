"""Steps shared by the tests of all packages."""

from __future__ import annotations

import tempfile
from pathlib import Path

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
    app.wait("━ 1 of")
    app.keys("x")
    app.wait("/ #")
    app.type("echo in-$(hostname)\n")
    app.wait(f"in-{container}")
    app.type("exit\n")
    app.wait("━ 1 of")


def shells_and_commands(app: Tmux, service: str, *, rounds: int) -> None:
    """Opens a shell and runs a command in the selected service, in each round. Compares all bytes of their output."""
    with tempfile.NamedTemporaryFile() as file:
        app.record(drawn := Path(file.name))

        def expect(first: int, last: int) -> None:
            output = "".join(f"{number}\r\n" for number in range(first, last + 1)).encode()
            app.until(lambda _: output in drawn.read_bytes(), f"all numbers from {first} to {last}")

        for index in range(rounds):
            first = (index + 1) * 100_000
            count = (1, 3, 20_000)[index % 3]
            app.wait(f"▌ {service}")
            app.answer("x")
            # The prompt is the shell's first output.
            app.until(lambda screen: "] to return" in screen and screen.rstrip().endswith("#"), "the prompt")
            app.type(f"seq {first} {first + count}; exit\n")
            expect(first, first + count)
            app.wait(f"▌ {service}")
            first += 50_000
            app.answer(":")
            app.type(f"exec {service} -- seq {first} {first + count}")
            app.keys("Enter")
            expect(first, first + count)
            app.until(lambda screen: screen.rstrip().endswith("code 0; press any key to return"), "the exit code")
            app.keys("Space")
