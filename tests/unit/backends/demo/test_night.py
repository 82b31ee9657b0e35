"""The demo's night, in the timeline and in its recording."""

import json
import subprocess
import sys

from backends.demo.past.recording import DemoRecording
from backends.demo.scenes.demo_night import REBOOT
from backends.state.evaluation import services_health
from tests.fake.clock import FIXED_TIME


def test_the_demo_has_a_night():
    command = [sys.executable, "-m", "tui", "--demo", "timeline", "--until", "1h", "--json"]
    records = map(json.loads, subprocess.run(command, capture_output=True, check=False).stdout.splitlines())
    kinds = ["node-rebooted", "node-drained", "oom-kill", "disk-full", "crash-loop", "rollback"]
    assert [record["kind"] for record in records if "kind" in record] == kinds


def test_the_recording_shows_the_reboot_and_its_end():
    recording = DemoRecording(FIXED_TIME)

    def down(ago):
        snapshot = recording.state_at(FIXED_TIME - ago)
        nodes = {node.name for node in snapshot.nodes.values() if node.state == "down"}
        short = [id for id, one in services_health(snapshot, FIXED_TIME - ago).items() if one.running < one.desired]
        return nodes | {snapshot.services[id].name for id in short if not snapshot.services[id].is_job}

    assert down(REBOOT + 60) == set()
    assert down(REBOOT - 30) == {"worker-4", "edge_whoami"}
    assert down(REBOOT - 120) == set()
    images = {s.name: s.image for s in recording.state_at(FIXED_TIME - REBOOT).services.values()}
    assert images["shop_api"].startswith("shop/api:2.8.0@")
    assert down(0) == {"worker-5", "observe_loki", "shop_worker"}
