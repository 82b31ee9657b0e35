"""``make screenshots`` still works."""

from __future__ import annotations

import subprocess
import sys

from tests.lab.spec import REPOSITORY

#: It needs its own process, because importing the module changes the environment.
_TAKE_ONE = """
import asyncio, pathlib, sys
from screenshots import make
make.HERE, make.fonts = pathlib.Path(sys.argv[1]), lambda: None
shot = next(one for one in make.SHOTS if one.view == "services")
asyncio.run(make.main([shot.name]))
"""


def test_a_screenshot_shows_the_demo(tmp_path) -> None:
    subprocess.run([sys.executable, "-c", _TAKE_ONE, tmp_path], cwd=REPOSITORY, check=True, timeout=120)

    (picture,) = tmp_path.glob("*.svg")
    assert "webapp1" in picture.read_text()
