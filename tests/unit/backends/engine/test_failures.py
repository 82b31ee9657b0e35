"""Mapping of engine error responses to exceptions and messages."""

from __future__ import annotations

import pytest

from backends.engine.responses import error_message, status_error
from backends.util.errors import ApiError, BackendError, Conflict, NoQuorum, NotFound, NotManager, Unsupported

RPC = "rpc error: code = Unknown desc = "


@pytest.mark.parametrize(
    ("status", "message", "kind"),
    [
        (404, "No such container: x", NotFound),
        (409, "name conflicts with an existing object: service web already exists", Conflict),
        (500, f"{RPC}update out of sequence", Conflict),
        (500, f"{RPC}The swarm does not have a leader. It's possible that too few managers are online.", NoQuorum),
        (500, f"{RPC}raft: failed to process the request: node lost leader status", NoQuorum),
        (503, "This node is not a swarm manager. Worker nodes can't be used to view or modify", NotManager),
        (503, 'This node is not a swarm manager. Use "docker swarm init" or "docker swarm join"', NotManager),
        (503, "Swarm is encrypted and needs to be unlocked before it can be used.", NotManager),
        (503, "This node is already part of a swarm.", ApiError),
        (400, "client version 1.52 is too new. Maximum supported API version is 1.51", Unsupported),
        (400, f"{RPC}ContainerSpec: duplicate mount point: /x", ApiError),
    ],
)
def test_status_and_message_select_the_exception_type(status: int, message: str, kind: type[BackendError]) -> None:
    error = status_error(status, message)
    assert type(error) is kind
    assert error.original == message


def test_rpc_prefix_is_stripped() -> None:
    error = status_error(400, "rpc error: code = InvalidArgument desc = secret not found: x\nsecond line")
    assert str(error) == "Secret not found: x second line."


def test_names_keep_their_case() -> None:
    assert str(status_error(404, "nginx:nope not found")) == "nginx:nope not found."


def test_worker_and_non_swarm_engine_get_different_messages() -> None:
    worker = status_error(503, "This node is not a swarm manager. Worker nodes can't be used to view")
    alone = status_error(503, 'This node is not a swarm manager. Use "docker swarm init"')
    assert "worker" in str(worker)
    assert "not part of a swarm" in str(alone)


def test_empty_error_message_names_the_status() -> None:
    assert str(status_error(502, "")) == "The engine responded with HTTP status 502."


@pytest.mark.parametrize(
    ("body", "message"),
    [
        (b'{"message":"no such thing"}', "no such thing"),
        (b'{"other":1}', '{"other":1}'),
        (b"<html>Bad Gateway</html>", "<html>Bad Gateway</html>"),
        (b"\xff\xfe", "��"),
        (b"[" * 100_000, "[" * 4000),
        (b"", ""),
    ],
)
def test_error_message_is_extracted_from_any_body(body: bytes, message: str) -> None:
    assert error_message(body) == message
