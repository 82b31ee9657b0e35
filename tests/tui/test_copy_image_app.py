"""Copying an image from its row, from the ``:`` line and from a fix, on the simulated swarm."""

from __future__ import annotations

import time
from unittest.mock import Mock

from backends.diagnosis.faults.causes import FaultCause
from backends.diagnosis.faults.fault import NetworkFault
from backends.diagnosis.fix import Fix, FixEffect
from tests.tui.test_maintenance_app import nodes
from tui.screens.change.fix import FixOffer


async def confirm(s):
    await s.see("Nothing restarts.")
    await s.see(" esc cancel  ")
    await s.pilot.pause(0.6)  # a confirmation ignores keys at first
    await s.pilot.press("y")


async def test_the_image_in_the_row_is_the_source():
    async with nodes() as s:
        await s.line("images redis node=worker-3")
        await s.see("redis:7.4-alpine")
        await s.line("copy-image")
        await s.see("from worker-3")


async def test_the_command_can_be_typed_with_its_arguments():
    async with nodes() as s:
        await s.line("copy-image redis:7.4-alpine manager-1")
        await confirm(s)
        await s.see("Copied redis:7.4-alpine to manager-1")


async def test_a_fix_copies_the_image_and_repeats_the_diagnosis():
    async with nodes() as s:
        # GIVEN a service whose image is not on the manager
        template = {
            "ContainerSpec": {"Image": "redis:7.4-alpine"},
            "Placement": {"Constraints": ["node.role==manager"]},
        }
        await s.app.workspace.cluster.engine.call(
            "POST", "/services/create", body={"Name": "cache", "TaskTemplate": template}
        )
        fix, on_changed = Fix.of(FixEffect.COPY_IMAGE, "dnet-tui copy-image", "cache"), Mock()
        # WHEN the fix is run THEN it has a plan and a result
        fault = NetworkFault(FaultCause.MTU, "The image is missing.", fix=fix)
        await FixOffer(s.app.workspace, fault, time.time(), lambda: True, on_changed).run()
        await confirm(s)
        await s.see("Copied redis:7.4-alpine to manager-1")
        await s.until(lambda: on_changed.called, "the next diagnosis")
