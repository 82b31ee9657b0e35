"""Plans name the settings that a node with an older engine ignores."""

from __future__ import annotations

from dataclasses import replace

import pytest
from msgspec.structs import replace as changed

from backends.change.service.check import _RELEASES, checked_service, ignored_settings
from backends.change.service.defaults import SINCE
from tests.unit.backends.change.test_checks import _findings
from tests.unit.backends.change.world import world

SUBPATH = "--mount type=volume,src=data,dst=/d,volume-subpath=a"


@pytest.mark.parametrize(
    ("version", "flags", "expected"),
    [
        ("20.10.24+dfsg1", SUBPATH, "--mount volume-subpath of new needs Docker 26"),
        ("26.1.0", "--oom-score-adj 5", "--oom-score-adj of new needs Docker 27"),
        ("19.03.15", "--cap-drop ALL", "--cap-drop of new needs Docker 20.10"),
        ("20.10.24", "--cap-drop ALL --replicas-max-per-node 1", ""),
        ("20.10.24", f"{SUBPATH} --constraint node.role==manager", ""),
        ("26.0.0", SUBPATH, ""),
        ("dev", SUBPATH, ""),
    ],
)
def test_setting_ignored_by_an_eligible_node_is_a_warning(version: str, flags: str, expected: str) -> None:
    nodes = {id: changed(n, engine_version=version if id == "w1" else "28.5.2") for id, n in world().nodes.items()}
    findings = _findings(f"service create --name new {flags} nginx", replace(world(), nodes=nodes))
    warnings = [message for _, _, message in findings if "needs Docker" in message]
    assert warnings == ([f"{expected}: tasks on {nodes['w1'].name} run without it."] if expected else [])


def test_swappiness_of_zero_is_a_setting() -> None:
    spec = {"TaskTemplate": {"ContainerSpec": {"Image": "a", "OomScoreAdj": 0}, "Resources": {"MemorySwappiness": 0}}}
    nodes = {id: changed(node, engine_version="26.1.0") for id, node in world().nodes.items()}
    (text,) = ignored_settings(spec, checked_service(spec).service, replace(world(), nodes=nodes))
    assert text.startswith("--memory-swappiness")


def test_every_api_version_has_its_release() -> None:
    assert set(SINCE.values()) == set(_RELEASES)
