"""The wheel, installed outside the checkout, for a user who has neither root nor an SSH key."""

from __future__ import annotations

import sys
import sysconfig

import pytest

from tests.lab import sample
from tests.lab.images import BOX
from tests.lab.lab import Lab
from tests.lab.relay import CREATE, as_ops, keyless_lab, timed
from tests.lab.spec import REPOSITORY
from tests.package.steps import shells_and_commands
from tests.walk.tmux import Tmux

__all__ = ["keyless_lab"]
pytestmark = pytest.mark.lab
#: The dependencies come from the tests' environment, so nothing is downloaded. The checkout does not come with them.
_INSTALL = """
python=$0 checkout=$1 dependencies=$2
env -C "$checkout" "$python" -m hatchling build -t wheel -d /home/ops
cd /home/ops
"$python" -m venv --without-pip venv
echo "$dependencies" >"$(echo venv/lib/*/site-packages)/dependencies.pth"
if venv/bin/python -c 'import tui'; then exit 1; fi
venv/bin/python -m pip install --no-index ./*.whl
"""


def test_shells_and_commands_on_a_worker(keyless_lab: Lab) -> None:
    manager = keyless_lab.manager
    manager.run("sh", "-ec", _INSTALL, sys.executable, str(REPOSITORY), sysconfig.get_path("purelib"), timeout=300)
    manager.docker(*CREATE, "--name=web", "--constraint=node.hostname==old", BOX)
    timed("the service runs", lambda: sample.running_tasks(manager) == {"web": 1})
    with Tmux(as_ops(manager, "--view", "services", installed="/home/ops/venv/bin/dnet-tui")) as app:
        shells_and_commands(app, "web", rounds=5)
