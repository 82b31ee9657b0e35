"""Two specs are equal after normalization only if the engine stores them identically."""

from __future__ import annotations

import copy
from typing import Any

import pytest

from backends.change.service.defaults import normalized

CONTAINER = "TaskTemplate.ContainerSpec"


def spec_with(path: str, value: Any) -> dict[str, Any]:
    """A minimal spec with one value set at a dotted path."""
    spec: dict[str, Any] = {"Name": "web", "TaskTemplate": {"ContainerSpec": {"Image": "nginx"}}}
    *parents, key = path.split(".")
    parent = spec
    for name in parents:
        parent = parent.setdefault(name, {})
    parent[key] = value
    return spec


@pytest.mark.parametrize(
    ("path", "sent", "stored"),
    [
        ("Mode", {}, {"Replicated": {"Replicas": 1}}),
        ("Mode.Replicated", {"Replicas": None}, {"Replicas": 1}),
        ("Mode.ReplicatedJob", {}, {"MaxConcurrent": 1, "TotalCompletions": 1}),
        ("Mode.ReplicatedJob", {"MaxConcurrent": 3}, {"MaxConcurrent": 3, "TotalCompletions": 3}),
        ("Labels", None, {}),
        ("TaskTemplate.Runtime", "", "container"),
        ("TaskTemplate.RestartPolicy", {}, {"Condition": "any", "MaxAttempts": 0}),
        ("UpdateConfig", {"Monitor": 0}, {"Parallelism": 0, "FailureAction": "pause", "Order": "stop-first"}),
        ("RollbackConfig.MaxFailureRatio", 0.123456789, 0.12345679),
        ("EndpointSpec", {"Ports": []}, {"Mode": "vip"}),
        ("EndpointSpec.Ports", [{"TargetPort": 80}], [{"TargetPort": 80, "Protocol": "tcp", "PublishMode": "ingress"}]),
        ("EndpointSpec.Ports", [{"Protocol": "UDP", "PublishMode": "x"}], [{"Protocol": "udp"}]),
        (f"{CONTAINER}.Isolation", "HyperV", "hyperv"),
        (f"{CONTAINER}.Isolation", None, "default"),
        (f"{CONTAINER}.Privileges", {"NoNewPrivileges": False}, {"CredentialSpec": None, "SELinuxContext": None}),
        (f"{CONTAINER}.Privileges.Seccomp", {}, {"Mode": "default"}),
        (f"{CONTAINER}.DNSConfig.Nameservers", ["2001:DB8:0::1"], ["2001:db8::1"]),
        (f"{CONTAINER}.Mounts", [{"Consistency": "cached", "BindOptions": {}}], [{"Type": "bind"}]),
        (
            f"{CONTAINER}.Mounts",
            [{"BindOptions": {"NonRecursive": True, "CreateMountpoint": True}}],
            [{"BindOptions": {"NonRecursive": True, "Propagation": "rprivate"}}],
        ),
    ],
)
def test_specs_stored_alike_are_equal(path: str, sent: Any, stored: Any) -> None:
    spec = spec_with(path, sent)
    original = copy.deepcopy(spec)
    result = normalized(spec)
    assert result == normalized(spec_with(path, stored)) == normalized(result)
    assert spec == original


@pytest.mark.parametrize(
    ("path", "first", "second"),
    [
        (f"{CONTAINER}.Init", None, False),
        (f"{CONTAINER}.StopGracePeriod", None, 0),
        (f"{CONTAINER}.DNSConfig", None, {}),
        (f"{CONTAINER}.Labels", {}, {"empty": ""}),
        (f"{CONTAINER}.Args", [], [""]),
        (f"{CONTAINER}.Env", ["A=1", "B=2"], ["B=2", "A=1"]),
        (f"{CONTAINER}.FieldOfANewerEngine", 1, 2),
        ("TaskTemplate.RestartPolicy", None, {"Condition": "any"}),
        ("TaskTemplate.RestartPolicy.Delay", None, 0),
        ("TaskTemplate.Resources.MemorySwappiness", None, 0),
        ("Mode.Replicated.Replicas", None, 0),
        ("EndpointSpec", None, {}),
    ],
)
def test_specs_stored_differently_differ(path: str, first: Any, second: Any) -> None:
    assert normalized(spec_with(path, first)) != normalized(spec_with(path, second))


def test_an_old_engine_drops_newer_fields() -> None:
    spec, plain = spec_with(f"{CONTAINER}.OomScoreAdj", 5), spec_with(f"{CONTAINER}.OomScoreAdj", None)
    assert normalized(spec, "1.41") == normalized(plain, "1.41")
    assert normalized(spec, "1.46") != normalized(plain, "1.46")
