"""Writes are sent once; conflicts, refusals and lost responses."""

from __future__ import annotations

import copy
from dataclasses import replace
from typing import Any

import pytest

from backends.change.run.engine_errors import explain_error
from backends.change.run.outcome import Outcome, OutcomeState
from backends.change.run.overwritten import OverwriteCheck
from backends.change.run.send import recheck, send
from backends.change.service.changes import merge
from backends.engine.responses import status_error
from backends.model import EMPTY, Service
from backends.model.api import Json
from backends.model.spec import as_object
from backends.util.errors import ApiError, BackendError, Disconnected, NotFound, ReadOnly, TimedOut
from tests.unit.backends.change.scripted import BEFORE, OUT_OF_SEQUENCE, NoWait, Scripted, compiled_line


async def _apply(line: str, engine: Scripted, **more: Any) -> Outcome:
    return await send(await compiled_line(line, engine), engine, clock=NoWait(), **more)


# -- sending -----------------------------------------------------------------------------------------------------


async def test_compiled_write_is_sent_once() -> None:
    # WHEN a service is created
    engine = Scripted({"ID": "abc", "Warnings": ["a warning of the engine"]})
    outcome = await _apply("service create --name new nginx", engine)
    # THEN one write went out, and its ID and warnings came back
    assert outcome.state is OutcomeState.DONE
    assert [(method, path) for method, path, _ in engine.sent] == [("POST", "/services/create")]
    assert outcome.ids == ("abc",)
    assert outcome.warnings == ("a warning of the engine",)


async def test_a_read_only_session_sends_nothing() -> None:
    # WHEN anything is to be changed
    engine = Scripted()
    with pytest.raises(ReadOnly):
        await _apply("service create nginx", engine, readonly=True)
    # THEN nothing is sent; read-only commands still work
    assert engine.sent == []
    assert (await _apply("swarm unlock-key", engine, readonly=True)).output == {"unlock-key": "SWMKEY-1-xxx"}


async def test_engine_error_is_mapped_to_its_flag() -> None:
    # WHEN the engine refuses
    original = (
        "rpc error: code = InvalidArgument desc = port '8080' is already in use by service 'p1' (x) as an ingress port"
    )
    engine = Scripted(ApiError("Port '8080' is already in use.", status=400, original=original))
    outcome = await _apply("service update --publish-add 8080:80 web", engine)
    # THEN the form gets the flag, and the original is kept
    assert outcome.state is OutcomeState.REFUSED
    assert outcome.finding is not None
    assert outcome.finding.flag == "publish-add"
    assert outcome.error is not None
    assert outcome.error.original == original


async def test_one_failed_removal_does_not_stop_the_others() -> None:
    # WHEN one of three networks cannot be removed
    engine = Scripted(None, ApiError("network b has active endpoints", status=403), None)
    outcome = await _apply("network rm a b c", engine)
    # THEN the others are, and the outcome says both
    assert [path for _, path, _ in engine.sent] == ["/networks/a", "/networks/b", "/networks/c"]
    assert outcome.state is OutcomeState.REFUSED
    assert outcome.message.startswith("2 of 3 done; failed: ")


@pytest.mark.parametrize("noun", ["network", "container", "image"])
@pytest.mark.parametrize(("flag", "expected"), [("-f", OutcomeState.DONE), ("", OutcomeState.REFUSED)])
async def test_only_force_ignores_a_missing_object(noun, flag, expected) -> None:
    engine = Scripted(NotFound(f"no such {noun}", status=404))
    assert (await _apply(f"{noun} rm {flag} gone", engine)).state is expected


async def test_removal_in_progress_fails_for_a_named_container() -> None:
    engine = Scripted(ApiError("removal of container stuck is already in progress", status=409))
    assert (await _apply("rm -f stuck", engine)).state is OutcomeState.REFUSED


# -- conflicts ---------------------------------------------------------------------------------------------------


async def test_version_conflict_with_an_unchanged_spec_is_retried() -> None:
    # GIVEN a rollout that moves the version while the spec stays
    def moved(engine: Scripted, _: Json) -> Json:
        engine.version = 77
        raise OUT_OF_SEQUENCE

    engine = Scripted(moved, {"Warnings": None})
    # WHEN a label is added
    outcome = await _apply("service update --label-add a=b web", engine)
    # THEN the same is sent with the new version
    assert outcome.state is OutcomeState.DONE
    first, second = engine.sent
    assert "version=31" in first[1]
    assert "version=77" in second[1]
    assert first[2] == second[2]


async def test_concurrent_change_is_merged_not_overwritten() -> None:
    # GIVEN a concurrent change to the same service
    theirs = copy.deepcopy(BEFORE)
    theirs["TaskTemplate"]["ContainerSpec"]["Env"] = ["A=theirs", "B=2", "C=3"]
    theirs["Labels"]["who"] = "they"

    def changed(engine: Scripted, _: Json) -> Json:
        engine.version, engine.service = 90, theirs
        raise OUT_OF_SEQUENCE

    engine = Scripted(changed, {"Warnings": None})
    # WHEN we change an environment variable and a port
    outcome = await _apply("service update --env-add A=mine --publish-add 9000:90 web", engine)
    # THEN nothing more is sent, and both changes are merged by key
    assert outcome.state is OutcomeState.CONFLICT
    assert len(engine.sent) == 1
    assert outcome.retry is not None
    merged = as_object(outcome.retry.targets[0].after)
    assert merged["TaskTemplate"]["ContainerSpec"]["Env"] == ["A=mine", "B=2", "C=3"]
    assert merged["Labels"]["who"] == "they"
    assert len(merged["EndpointSpec"]["Ports"]) == 2
    # and the merged spec can be sent after review
    again = await send(outcome.retry, engine, clock=NoWait())
    assert again.state is OutcomeState.DONE
    assert "version=90" in engine.sent[-1][1]
    assert engine.sent[-1][2] == merged


async def test_repeated_version_conflicts_give_up() -> None:
    # GIVEN a service that changes at every try
    engine = Scripted(*[OUT_OF_SEQUENCE] * 9)
    outcome = await _apply("service update --label-add a=b web", engine)
    # THEN it is given up
    assert outcome.state is OutcomeState.CONFLICT
    assert len(engine.sent) == 4


def test_merge_keeps_their_order_and_appends_ours() -> None:
    # GIVEN three versions of mounts
    base = {"TaskTemplate": {"ContainerSpec": {"Mounts": [{"Target": "/z"}, {"Target": "/a"}]}}}
    mine = {"TaskTemplate": {"ContainerSpec": {"Mounts": [{"Target": "/a"}, {"Target": "/new"}, {"Target": "/z"}]}}}
    theirs = {"TaskTemplate": {"ContainerSpec": {"Mounts": [{"Target": "/z", "ReadOnly": True}, {"Target": "/a"}]}}}
    # WHEN they are merged
    both = merge(base, mine, theirs)
    # THEN theirs come first, in their order
    mounts = both["TaskTemplate"]["ContainerSpec"]["Mounts"]
    assert [(m["Target"], m.get("ReadOnly", False)) for m in mounts] == [("/z", True), ("/a", False), ("/new", False)]


def test_merge_prefers_our_removal_to_their_change() -> None:
    # GIVEN a label that we take out and they change
    both = merge({"Labels": {"a": "1"}}, {"Labels": {}}, {"Labels": {"a": "2"}})
    # THEN ours is taken
    assert both == {"Labels": {}}


# -- lost responses ----------------------------------------------------------------------------------------------


@pytest.mark.parametrize("lost", [Disconnected("The connection ended."), TimedOut("No answer within 40 s.")])
async def test_create_with_a_lost_response_is_verified(lost: BackendError) -> None:
    # GIVEN an engine that creates the service but never responds
    engine = Scripted(lost)
    compiled = await compiled_line("service create --name new nginx", engine)
    body = copy.deepcopy(compiled.writes[0].body)
    assert isinstance(body, dict)
    task = body["TaskTemplate"]
    assert isinstance(task, dict)
    task["Runtime"] = "container"  # as the engine adds it
    engine.reads["/services/new"] = {"ID": "abc", "Spec": body}
    # WHEN it is looked up
    outcome = await send(compiled, engine, clock=NoWait())
    # THEN it is done, and was sent once
    assert outcome.state is OutcomeState.DONE
    assert len(engine.sent) == 1


@pytest.mark.parametrize("error", [Disconnected("The connection ended."), OUT_OF_SEQUENCE])
@pytest.mark.parametrize("arrived", [True, False])
async def test_a_rollback_is_done_only_with_the_previous_spec(error, arrived) -> None:
    # GIVEN a rollout that moves the version, whether or not the rollback arrives
    previous = {**BEFORE, "Labels": {"old": "1"}}
    service = {"ID": "abc", "Version": {"Index": 1}, "Spec": BEFORE, "PreviousSpec": previous}
    engine = Scripted(*[error] * 4)
    engine.reads["/services/"] = service
    compiled = await compiled_line("service rollback web", engine)
    engine.reads["/services/"] = service | {"Version": {"Index": 2}, "Spec": previous if arrived else BEFORE}
    assert ((await send(compiled, engine, clock=NoWait())).state is OutcomeState.DONE) is arrived


async def test_overwritten_rollback_is_reported() -> None:
    previous, theirs = ({**BEFORE, "Labels": {"owner": name}} for name in ("old", "theirs"))
    engine = Scripted()
    engine.reads["/services/"] = {"ID": "abc", "Version": {"Index": 1}, "Spec": BEFORE, "PreviousSpec": previous}
    compiled = await compiled_line("service rollback web", engine)
    snapshot = replace(EMPTY, services={"abc": Service(id="abc", name="web")})
    check = OverwriteCheck(compiled, await send(compiled, engine), engine, lambda: snapshot)
    engine.reads["/services/"] = {"Spec": previous, "PreviousSpec": BEFORE}
    assert await check.message(final=True) == ""
    engine.reads["/services/"] = {"Spec": theirs, "PreviousSpec": previous}
    assert "overwrote: label owner" in await check.message(final=True)


RPC = "rpc error: code = "


@pytest.mark.parametrize(
    ("status", "original", "state"),
    [
        # swarmkit, raft.ErrLostLeadership: the proposal may already be in the log of the remaining managers
        (
            500,
            f"{RPC}Unknown desc = raft: failed to process the request: node lost leader status",
            OutcomeState.UNKNOWN,
        ),
        (500, f"{RPC}Unknown desc = raft: stopped", OutcomeState.UNKNOWN),
        (500, f"{RPC}DeadlineExceeded desc = context deadline exceeded", OutcomeState.UNKNOWN),
        (500, "context deadline exceeded", OutcomeState.UNKNOWN),
        (503, f"{RPC}Unavailable desc = transport is closing", OutcomeState.UNKNOWN),
        (502, "<html>Bad Gateway</html>", OutcomeState.UNKNOWN),
        # returned before the request is forwarded or proposed
        (
            500,
            f"{RPC}Unknown desc = The swarm does not have a leader. It's possible that too few",
            OutcomeState.REFUSED,
        ),
        (500, f"{RPC}Unknown desc = raft: failed to process the request: node is stopped", OutcomeState.REFUSED),
        (500, f"{RPC}Unknown desc = raft proposal dropped", OutcomeState.REFUSED),
        (503, "This node is not a swarm manager. Manager is being prepared", OutcomeState.REFUSED),
        (409, f"{RPC}AlreadyExists desc = name conflicts with an existing object", OutcomeState.REFUSED),
    ],
)
async def test_indeterminate_errors_give_an_unknown_outcome(status: int, original: str, state: OutcomeState) -> None:
    # WHEN the managers do not come to a decision, or refuse
    engine = Scripted(status_error(status, original))
    outcome = await _apply("service update --label-add a=b web", engine)
    # THEN only definite failures count as refused; nothing is sent twice
    assert outcome.state is state, outcome
    assert (outcome.unanswered_call is not None) is (state is OutcomeState.UNKNOWN)
    assert len(engine.sent) == 1


async def test_join_aborted_by_the_engine_is_refused() -> None:
    # GIVEN an unreachable remote manager, reported as a gRPC error too
    engine = Scripted(status_error(500, f"{RPC}Unavailable desc = connection error: dial tcp: connection refused"))
    # THEN the join has definitely failed
    assert (await _apply("swarm join --token t a:2377", engine)).state is OutcomeState.REFUSED


async def test_a_change_that_a_manager_sent_twice_is_done() -> None:
    # GIVEN a manager that passes an update to the next leader as well, after the first has done it
    def twice(engine: Scripted, body: Json) -> Json:
        engine.version, engine.service = 32, body
        raise OUT_OF_SEQUENCE

    engine = Scripted(twice)
    outcome = await _apply("service update --label-add a=b web", engine)
    # THEN the change does not conflict with itself
    assert (outcome.state, len(engine.sent)) == (OutcomeState.DONE, 1)


@pytest.mark.parametrize(("image", "state"), [("nginx", OutcomeState.DONE), ("httpd", OutcomeState.REFUSED)])
async def test_a_create_that_a_manager_sent_twice_is_done(image: str, state: OutcomeState) -> None:
    # GIVEN a name that is taken by the time the engine decides, by our own service or by another one
    taken = "name conflicts with an existing object: service new already exists"
    engine = Scripted(status_error(409, f"{RPC}AlreadyExists desc = {taken}"))
    compiled = await compiled_line("service create --name new nginx", engine)
    there = await compiled_line(f"service create --name new {image}", engine)
    engine.reads["/services/new"] = {"ID": "abc", "Spec": there.writes[0].body}
    # THEN it is done if the existing spec matches and refused otherwise; it is sent once
    outcome = await send(compiled, engine, clock=NoWait())
    assert (outcome.state, len(engine.sent)) == (state, 1)
    assert outcome.ids == (("abc",) if state is OutcomeState.DONE else ())


async def test_unverifiable_create_is_unknown_and_not_resent() -> None:
    # GIVEN an engine that lost it
    engine = Scripted(Disconnected("The connection ended."))
    engine.reads["/services/new"] = NotFound("service new not found", status=404)
    outcome = await _apply("service create --name new nginx", engine)
    assert outcome.state is OutcomeState.UNKNOWN
    assert "was not retried" in outcome.message
    assert len(engine.sent) == 1


@pytest.mark.parametrize(
    ("line", "reads", "state"),
    [
        ("service create nginx", {}, OutcomeState.UNKNOWN),
        ("service rm web", {"/services/web": NotFound("gone", status=404)}, OutcomeState.DONE),
        ("service rm web", {}, OutcomeState.UNKNOWN),
        ("network create n", {"/networks/n": {"Id": "x"}}, OutcomeState.DONE),
        ("network create n", {"/networks/n": NotFound("no", status=404)}, OutcomeState.UNKNOWN),
        (
            "network connect app web",
            {"/containers/web/json": {"NetworkSettings": {"Networks": {"app": {"NetworkID": "nid"}}}}},
            OutcomeState.DONE,
        ),
        (
            "network disconnect app web",
            {"/containers/web/json": {"NetworkSettings": {"Networks": {}}}},
            OutcomeState.DONE,
        ),
        ("secret create x FILE", {"/secrets": [{"Spec": {"Name": "x"}}]}, OutcomeState.DONE),
        ("secret create x FILE", {"/secrets": []}, OutcomeState.UNKNOWN),
        ("swarm leave", {"/info": {"Swarm": {"LocalNodeState": "inactive"}}}, OutcomeState.DONE),
        ("swarm join --token t a:2377", {"/info": {"Swarm": {"LocalNodeState": "pending"}}}, OutcomeState.UNKNOWN),
        ("swarm join --token t a:2377", {"/info": {"Swarm": {"LocalNodeState": "active"}}}, OutcomeState.DONE),
        ("service update --label-add a=b web", {}, OutcomeState.UNKNOWN),
    ],
)
async def test_each_kind_of_write_is_verified_after_a_lost_response(
    line: str, reads: dict[str, Any], state: OutcomeState
) -> None:
    # GIVEN a write whose response is lost
    engine = Scripted(Disconnected("The connection ended."))
    compiled = await compiled_line(line, engine)
    engine.reads.update(reads)
    # WHEN it is verified
    outcome = await send(compiled, engine, clock=NoWait())
    # THEN the engine's state decides the outcome, and the write was sent once
    assert outcome.state is state, outcome
    assert len(engine.sent) == 1


async def test_update_with_a_lost_response_is_verified_by_its_spec() -> None:
    # GIVEN an engine that took the update
    def taken(engine: Scripted, body: Json) -> Json:
        engine.version, engine.service = 32, body
        raise Disconnected("The connection ended.")

    engine = Scripted(taken)
    assert (await _apply("service update --env-add A=5 web", engine)).state is OutcomeState.DONE


async def test_lost_update_is_not_mistaken_for_a_version_bump() -> None:
    # GIVEN an engine that lost the update, while a rollout moved the version
    def lost(engine: Scripted, _: Json) -> Json:
        engine.version = 32
        raise Disconnected("The connection ended.")

    outcome = await _apply("service update --env-add A=5 web", Scripted(lost))
    assert (outcome.state, "has not been applied so far" in outcome.message) == (OutcomeState.UNKNOWN, True)


async def test_verification_reconnects_to_the_engine() -> None:
    # GIVEN an engine that is unreachable for two attempts
    engine = Scripted(Disconnected("The connection ended."))
    compiled = await compiled_line("network create n", engine)
    engine.reads["/networks/n"] = Disconnected("There is no connection.")
    tries = 0

    async def reconnect() -> None:
        nonlocal tries
        tries += 1
        if tries == 2:
            engine.reads["/networks/n"] = {"Id": "x"}

    # WHEN the write is verified
    outcome = await send(compiled, engine, clock=NoWait(), reconnect=reconnect)
    # THEN it reconnects until the result can be read
    assert (outcome.state, tries) == (OutcomeState.DONE, 2)


async def test_remaining_writes_follow_a_verified_lost_response() -> None:
    # GIVEN three networks, where the second removal succeeds but its response is lost
    engine = Scripted(None, Disconnected("The connection ended."), None)
    engine.reads["/networks/b"] = NotFound("gone", status=404)
    outcome = await _apply("network rm a b c", engine)
    # THEN each was sent once, and the message mentions the lost response
    assert [path for _, path, _ in engine.sent] == ["/networks/a", "/networks/b", "/networks/c"]
    assert outcome.state is OutcomeState.DONE
    assert "The response was lost" in outcome.message


async def test_service_id_is_looked_up_after_a_lost_response() -> None:
    # GIVEN a service that was created without a response
    engine = Scripted(Disconnected("The connection ended."))
    compiled = await compiled_line("service create --name new nginx", engine)
    engine.reads["/services/new"] = {"ID": "abc", "Spec": compiled.writes[0].body}
    # WHEN it is verified THEN its ID is available for the watch
    outcome = await send(compiled, engine, clock=NoWait())
    assert (outcome.state, outcome.ids) == (OutcomeState.DONE, ("abc",))


async def test_unknown_outcome_is_rechecked_after_reconnect() -> None:
    # GIVEN three removals, the second with an unknown outcome
    engine = Scripted(None, Disconnected("The connection ended."))
    compiled = await compiled_line("network rm a b c", engine)
    engine.reads["/networks/b"] = Disconnected("There is no connection.")
    outcome = await send(compiled, engine, clock=NoWait())
    assert outcome.state is OutcomeState.UNKNOWN
    # WHEN the engine is back, and it was done
    engine.reads["/networks/b"] = NotFound("gone", status=404)

    async def reconnect() -> None: ...

    result = await recheck(outcome, compiled, engine, reconnect, NoWait())
    # THEN that is known, the rest was not sent, and nothing was sent twice
    assert (result.state, result.message) == (OutcomeState.REFUSED, "2 of 3 done; the rest was not sent.")
    assert [path for _, path, _ in engine.sent] == ["/networks/a", "/networks/b"]
    # and an outcome that cannot be verified stays unknown
    engine.reads["/networks/b"] = {"Id": "b"}
    assert (await recheck(outcome, compiled, engine, reconnect, NoWait())).state is OutcomeState.UNKNOWN


# -- command output ----------------------------------------------------------------------------------------------


async def test_swarm_init_outputs_the_join_commands() -> None:
    # WHEN a swarm is initialised
    engine = Scripted("node-mgr1")
    engine.reads["/nodes/node-mgr1"] = {"ManagerStatus": {"Addr": "10.0.0.1:2377"}}
    engine.reads["/swarm"] = {"JoinTokens": {"Worker": "SWMTKN-w", "Manager": "SWMTKN-m"}}
    outcome = await _apply("swarm init", engine)
    # THEN the output has the join commands, and its repr has no token
    assert outcome.output["worker"] == "docker swarm join --token SWMTKN-w 10.0.0.1:2377"
    assert "SWMTKN" not in repr(outcome)


async def test_turning_autolock_on_shows_the_key_once() -> None:
    # WHEN autolock is turned on, and when it was on already
    on = await _apply("swarm update --autolock", Scripted())
    again = await _apply("swarm update --autolock", Scripted(autolock=True))
    # THEN the key is shown the first time
    assert on.output == {"unlock-key": "SWMKEY-1-xxx"}
    assert again.output == {}


# -- engine errors -----------------------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("original", "flag", "words"),
    [
        (
            "rpc error: code = AlreadyExists desc = name conflicts with an existing object: service web already exists",
            "name",
            "",
        ),
        ('ContainerSpec: "Web:1" is not a valid repository/tag', "IMAGE", ""),
        ("network nosuch not found", "network", ""),
        ("secret not found: x", "secret", ""),
        (
            "invalid network config:\ninvalid subnet 10.7.9.1/24: it should be 10.7.9.0/24",
            "subnet",
            "Invalid subnet 10.7.9.1/24",
        ),
        (
            "invalid pool request: Pool overlaps with other one on this address space",
            "subnet",
            "overlaps another network",
        ),
        ("remote CA does not match fingerprint. Expected: abc", "token", "belongs to another swarm"),
        (
            "Timeout was reached before node joined. The attempt to join the swarm will continue",
            "HOST:PORT",
            "may still join",
        ),
        (
            "error while dialing: dial tcp 10.0.0.1:2377: connect: connection refused",
            "HOST:PORT",
            "Connection refused: that host is not a manager",
        ),
        ("attempting to demote the last manager of the swarm", "NODE", "the last manager"),
        ("something nobody has seen", "", ""),
    ],
)
def test_unclear_engine_errors_are_explained(original: str, flag: str, words: str) -> None:
    diagnostic = explain_error(ApiError("As it stands.", status=400, original=original))
    assert diagnostic.flag == flag
    assert words in diagnostic.message
