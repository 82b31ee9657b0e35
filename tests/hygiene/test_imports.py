"""Modules in memory at start, since start-up time is imports, and the arrows between the packages."""

from __future__ import annotations

import ast
import subprocess
import sys

import pytest

#: Costs what the first frame must not wait for.
HEAVY = {"docker", "requests", "urllib3", "asyncssh", "markdown_it", "pygments", "yaml", "aiohttp", "cryptography"}
#: The user interface and what it stands on.
INTERFACE = {"textual", "rich", "tui"}
#: Packages for changes: most sessions only look, so these are imported when first needed.
CHANGING = (
    "backends.change",
    "backends.operations.joining",
    "backends.nodes.ip_routes",
    "tui.forms",
)


def modules_after(code: str) -> set[str]:
    """Top-level names in ``sys.modules`` of a fresh interpreter that ran ``code``."""
    script = f"{code}\nimport sys\nprint(*{{name.partition('.')[0] for name in sys.modules}})"
    done = subprocess.run([sys.executable, "-c", script], capture_output=True, text=True, timeout=120)
    assert done.returncode == 0, done.stderr
    return set(done.stdout.splitlines()[-1].split())


def test_help_imports_no_ui() -> None:
    # WHEN help was printed
    loaded = modules_after("from tui.app.cli import main\nassert main(['--help']) == 0")
    # THEN neither Textual nor anything else of weight was read
    assert loaded & (HEAVY | INTERFACE | {"msgspec", "asyncio", "argparse", "dataclasses", "typing"}) == {"tui"}


def test_skeleton_imports_only_the_standard_library() -> None:
    # WHEN the skeleton frame can be drawn
    loaded = modules_after("import tui.app.start.skeleton, tui.app.cli")
    # THEN nothing of weight was read: it must stand within milliseconds
    assert loaded & (HEAVY | {"textual", "rich", "msgspec", "asyncio", "dataclasses", "typing", "re", "json"}) <= {"re"}


def test_no_heavy_import_before_the_first_frame() -> None:
    # WHEN the app with its start view has been made
    loaded = modules_after(
        "from tui.app.cli import parse\n"
        "from tui.app.bootstrap import Composition\n"
        "from tui.config.settings import Settings, keymap_of\n"
        "import tui.app.app, tui.screens.pages.overview, tui.screens.pages.list\n"
        "composition = Composition(parse(['-H', 'unix:///nowhere.sock']), Settings())\n"
        "composition.initial_session(); keymap_of(Settings())\n"
    )
    # THEN the engine library's and the documentation's weight is still outside
    assert loaded & HEAVY == set()


def test_change_modules_are_imported_lazily() -> None:
    # WHEN the app has been made, with all its actions, pages of lists and the command line
    script = (
        "import sys\n"
        "from tui.app.cli import parse\n"
        "from tui.app.bootstrap import Composition\n"
        "from tui.config.settings import Settings, keymap_of\n"
        "import tui.app.app, tui.app.main, tui.screens.pages.overview, tui.screens.pages.list\n"
        "import tui.actions.line.command\n"
        "Composition(parse(['--demo']), Settings()).initial_session(); keymap_of(Settings())\n"
        f"print(sorted(name for name in sys.modules if name.startswith({CHANGING!r})))"
    )
    done = subprocess.run([sys.executable, "-c", script], capture_output=True, text=True, timeout=120)
    # THEN nothing of changes, forms, joining and routes is in memory
    assert done.returncode == 0, done.stderr
    assert ast.literal_eval(done.stdout.splitlines()[-1]) == []


def test_change_package_imports_no_engine_library() -> None:
    # WHEN changes, forms and rollouts have been read, as the first ``:`` of a session does
    loaded = modules_after("import backends.change.run.changer, backends.change.rollouts.rollout, tui.forms.validation")
    # THEN the engine library and SSH are not: planning stays pure, and opening a form quick
    assert loaded & (HEAVY | {"textual"}) == set()


@pytest.mark.parametrize("module", ["backends", "backends.cluster.combined", "backends.engine.client", "backends.demo"])
def test_backends_import_no_ui(module: str) -> None:
    # WHEN the library is read, THEN no part of an interface is
    assert modules_after(f"import {module}") & INTERFACE == set()


_FIRST_LIST = """
import asyncio, sys
from dataclasses import replace
from tests.fake import FakeServer

HEAVY = set({heavy!r})

async def main():
    # On a busy machine the start takes longer than what was fetched beforehand is fresh, and than the SDK is held back.
    from backends.engine import client, prefetch
    prefetch.MAX_AGE = client.FIRST_PAINT_TIMEOUT = 600.0
    from tui.app.cli import parse
    from tui.app.bootstrap import Composition
    from tui.config.settings import Settings, keymap_of
    from tui.app.app import DnetApp
    from tui.views.locations import Location
    from tui.config.first_requests import send_first_requests
    seen = []
    async with FakeServer("quiet") as server:
        options = parse(["-H", f"unix://{{server.socket_path}}", "--view", "containers"])
        composition = Composition(options, Settings())
        session, _ = composition.initial_session(send_first_requests(options))
        told = session.on_shown
        def shown():
            seen.append(sorted(HEAVY & {{name.partition(".")[0] for name in sys.modules}}))
            rows = len(app.workspace.page.table.keys)
            seen.append(rows)
            told()
        session = replace(session, on_shown=shown)
        app = DnetApp(session, composition, keymap_of(Settings())[0], start=Location("containers"))
        async with app.run_test(size=(120, 36)) as pilot:
            while len(seen) < 2:
                await pilot.pause(0.01)
    print(seen)

asyncio.run(main())
"""


def test_first_list_appears_before_the_sdk_is_imported() -> None:
    # WHEN the program has shown its first list of a running engine
    script = _FIRST_LIST.format(heavy=sorted(HEAVY))
    done = subprocess.run([sys.executable, "-c", script], capture_output=True, text=True, timeout=300)
    assert done.returncode == 0, done.stderr[-3000:]
    heavy, rows = ast.literal_eval(done.stdout.splitlines()[-1])
    # THEN it has rows, and what they were read with is no more than sockets
    assert rows > 0
    assert heavy == []
