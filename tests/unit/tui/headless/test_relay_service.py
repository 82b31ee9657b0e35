"""``--via-swarm`` in scripts, and what they say about nodes that SSH does not reach."""

from __future__ import annotations

import asyncio
import re
import shlex
from collections.abc import Callable
from dataclasses import replace
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

from backends.change.run.journal import Journal
from backends.engine.contexts import resolve
from backends.model import EMPTY, Kind, LinkState, Node
from backends.model.access.relay_service import RelayPolicy, RelayRecord, RelayStatus
from backends.model.access.status import NodeAccessStatus, SshObstacle, SshStep
from backends.nodes.ssh import obstacles
from backends.util import folders
from backends.util.errors import BackendError, HostKeyChanged
from tests.unit.tui.headless.test_settle import NEED, link, loaded
from tui.app.cli import parse
from tui.config.guards import ContextSettings
from tui.config.options import UsageError
from tui.config.settings import Settings
from tui.headless import arguments, plain
from tui.headless.commands.spec import Subcommand
from tui.headless.plain import SkippedNode
from tui.headless.relay_service import script_policy
from tui.headless.settle import settle

PRODUCTION = {"default": ContextSettings(mark="production", label="shop")}
NO_KEY = SshObstacle(SshStep.KEY, "no SSH key", "Log in with ssh -A.")


@pytest.fixture(autouse=True)
def _no_terminal(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    monkeypatch.setattr(plain, "can_ask", lambda: False)
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path / "state"))


async def decide(line: str, **settings: Any) -> tuple[RelayPolicy, Subcommand]:
    options = parse(shlex.split(line))
    args = arguments.parse(options)
    spec = resolve("unix:///nowhere.sock", None, {}, Path(folders.home()))
    return await script_policy(options, Settings(**settings), spec, args, lambda: EMPTY), args


@pytest.mark.parametrize(
    ("line", "settings", "mode", "timeout"),
    [
        ("ps", {}, "ask", 10),
        ("ps --via-swarm", {}, "always", 30),
        ("--via-swarm ps --timeout 10", {}, "always", 10),
        ("check", {"via_swarm": "always"}, "always", 10),
        ("ps", {"via_swarm": "always", "contexts": PRODUCTION}, "ask", 10),
        ("ps --confirm shop", {"via_swarm": "always", "contexts": PRODUCTION}, "always", 30),
        ("ps --confirm shop", {"contexts": PRODUCTION}, "ask", 10),
        ("ps --via-swarm --confirm shop", {"contexts": PRODUCTION}, "always", 30),
    ],
)
async def test_consent(line: str, settings: dict[str, Any], mode: str, timeout: float) -> None:
    policy, args = await decide(line, **settings)
    assert (policy.mode, args.timeout) == (mode, timeout)


@pytest.mark.parametrize("line", ["ps --via-swarm", "exec --via-swarm --yes --confirm web web -- true"])
async def test_production_needs_the_name(line: str) -> None:
    with pytest.raises(UsageError, match="it needs --confirm shop"):
        await decide(line, contexts=PRODUCTION)


async def test_production_holds_at_the_address_of_its_context() -> None:
    prod = {"contexts": {"prod": PRODUCTION["default"]}, "context_urls": {"prod": "unix:///nowhere.sock"}}
    for line in ("ps --via-swarm", "ps --via-swarm --confirm default"):
        with pytest.raises(UsageError, match="it needs --confirm shop"):
            await decide(line, **prod)
    assert (await decide("ps", via_swarm="always", **prod))[0].mode == "ask"
    for line in ("ps --via-swarm --confirm shop", "ps --confirm prod"):
        assert (await decide(line, via_swarm="always", **prod))[0].mode == "always"


@pytest.mark.parametrize("setting", ["ask", "always"])
@pytest.mark.parametrize("context", [ContextSettings(), ContextSettings(mark="production", label="Shop EU")])
async def test_hinted_options_work(setting: str, context: ContextSettings) -> None:
    # GIVEN the hint for a node that SSH does not reach
    settings = {"via_swarm": setting, "contexts": {"default": context}}
    policy, _ = await decide("ps", **settings)
    cluster = cluster_with({"n2": NodeAccessStatus(obstacle=NO_KEY)}, confirmation=policy.confirmation)
    (options,) = re.findall(r"add (.*), which starts", plain.access_hint(cluster, ["w1"]))
    # WHEN its options are added THEN the link may start
    assert (await decide(f"ps {options}", **settings))[0].mode == "always"


async def test_name_can_be_typed(monkeypatch: pytest.MonkeyPatch) -> None:
    replies = ["shop", "yes"]
    monkeypatch.setattr(plain, "can_ask", lambda: True)
    monkeypatch.setattr(plain, "prompt", lambda _: asyncio.sleep(0, replies.pop(0)))
    assert (await decide("ps --via-swarm", contexts=PRODUCTION))[0].mode == "always"
    with pytest.raises(UsageError, match="nothing was started"):
        await decide("ps --via-swarm", contexts=PRODUCTION)


async def test_link_and_change_are_confirmed_separately() -> None:
    policy, args = await decide("do --via-swarm --confirm web --confirm shop -- rm web", contexts=PRODUCTION)
    assert (policy.mode, args.confirmation) == ("always", "web")


async def test_unwritable_journal_stops_the_link(tmp_path: Path) -> None:
    (tmp_path / "state").write_text("")
    with pytest.raises(BackendError, match="--without-journal starts it anyway"):
        await decide("ps --via-swarm")
    assert (await decide("ps", via_swarm="always"))[0].mode == "never"  # so that no hint suggests the option
    assert (await decide("ps --via-swarm --without-journal"))[0].mode == "always"


@pytest.mark.parametrize(("line", "announced"), [("ps --via-swarm", True), ("check --via-swarm", False), ("ps", False)])
async def test_start_and_failed_end_are_reported(line: str, announced: bool, capfd: pytest.CaptureFixture[str]) -> None:
    policy, _ = await decide(line, via_swarm="always")
    policy.record(RelayRecord("start", ("w2",)))
    policy.record(RelayRecord("start", ("w1",)))
    policy.record(RelayRecord("end", ("w1", "w2"), "No response."))
    out, err = capfd.readouterr()
    assert (out, "starting the relay service on w1 and w2: a temporary service" in err) == ("", announced)
    assert err.endswith("dnet-tui: the relay service may not have been fully removed: No response.\n")
    assert [e.outcome for e in Journal(Path(folders.state(), "journal.jsonl")).tail()] == ["failing", "unknown"]


def cluster_with(statuses: dict[str, NodeAccessStatus], refusal: str = "", confirmation: str = "") -> Any:
    snapshot = loaded(links={"n2": link(LinkState.DENIED)})
    snapshot = replace(snapshot, nodes={**snapshot.nodes, "n4": Node(id="n4", hostname="w3", state="ready")})
    served = frozenset(id for id, status in statuses.items() if status.relay)
    relay_service = SimpleNamespace(refusal=refusal, automatic=False, served=served, confirmation=confirmation)
    return SimpleNamespace(
        snapshot=snapshot, nodes=SimpleNamespace(local=True, access_status=statuses.get, relay_service=relay_service)
    )


@pytest.mark.parametrize("refusal", ["", "Off."])
def test_one_hint_for_all_nodes(refusal: str, capfd: pytest.CaptureFixture[str]) -> None:
    cluster = cluster_with(dict.fromkeys(("n2", "n3", "n4"), NodeAccessStatus(obstacle=NO_KEY)), refusal)
    nodes = [SkippedNode("w1", "n2", "w1 refused", "x"), SkippedNode("w2", "n3", "down"), SkippedNode("w3", "n4", "y")]
    plain.print_skipped(nodes, True, cluster)
    out, err = capfd.readouterr()
    first, down, ways = err.splitlines()
    assert first == "dnet-tui: w1 and w3 could not be queried: no SSH key. Log in with ssh -A."
    assert down == "dnet-tui: w2 could not be queried: down."
    assert ("--via-swarm" in ways, "-H ssh://USER@mgr" in ways) == (not refusal, True)
    assert '"node_id":"n2","reason":"no SSH key"' in out
    # An error gets the hint only if it is about such a node.
    assert "ssh -A" in plain.access_hint(cluster, ["w1"])
    assert plain.access_hint(cluster, ["w10", "w2"]) == ""
    error = BackendError("no replica of w1 is running.")  # a service with the name of a node
    plain.explain_access(cluster, error)
    assert error.hint == ""


def test_hint_for_a_changed_host_key_has_the_command_for_that_node() -> None:
    remove = "Remove the old key: ssh-keygen -R 10.0.0.2 -f known_hosts"
    old = {"old_fingerprint": "a", "old_algorithm": "ssh-ed25519", "file": "known_hosts", "line": 1}
    error = HostKeyChanged("Changed.", hint=remove, fingerprint="b", algorithm="ssh-ed25519", **old)
    status = NodeAccessStatus(obstacle=obstacles.of_error(error, None, logged_in=False), problem=error)
    assert f"host key has changed. {remove}; Or add " in plain.access_hint(cluster_with({"n2": status}), ["w1"])


@pytest.mark.parametrize("availability", ["drain", "pause"])
def test_the_relay_is_offered_only_with_an_active_node(availability: str) -> None:
    cluster = cluster_with({"n4": NodeAccessStatus(obstacle=NO_KEY)})
    cluster.snapshot.nodes["n4"] = Node(id="n4", hostname="w3", state="ready", availability=availability)
    assert "--availability active w3) and add --via-swarm" in plain.access_hint(cluster, ["w3"])


async def test_starting_link_is_awaited_although_ssh_has_failed() -> None:
    # GIVEN a node whose SSH login was refused, and whose relay service comes up while the command waits
    statuses = {"n2": NodeAccessStatus(obstacle=NO_KEY, relay=RelayStatus())}
    cluster = cluster_with(statuses)

    def subscribe(listener: Callable[[object], None]) -> Callable[[], None]:
        statuses["n2"] = NodeAccessStatus(relay=RelayStatus("up"))
        listed_on = {(Kind.CONTAINER, id): 1.0 for id in ("n1", "n2")}
        cluster.snapshot = loaded(links={"n2": link(LinkState.LIVE)}, listed_on=listed_on)
        listener(None)
        return lambda: None

    cluster.subscribe = subscribe
    # THEN only the node that is down is skipped
    assert [one.node for one in (await settle(cluster, NEED, 60)).skipped] == ["w2"]
