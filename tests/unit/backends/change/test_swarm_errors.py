"""Engine errors about swarm addresses are mapped to their flag."""

from __future__ import annotations

import pytest

from backends.change.run.engine_errors import explain_error
from backends.util.errors import ApiError, Unreachable


@pytest.mark.parametrize(
    ("original", "flag", "words"),
    [
        (
            "could not choose an IP address to advertise since this system has multiple addresses on interface eth0 "
            "(198.18.187.11 and 10.77.0.5) - specify one with --advertise-addr",
            "advertise-addr",
            "several addresses",
        ),
        (
            "advertise address must be a non-zero IP address or network interface (with optional port number)",
            "advertise-addr",
            "not an address or interface of this machine",
        ),
        (
            "manager stopped: failed to listen on remote API address: listen tcp 1.2.3.4:2377: bind: cannot assign "
            "requested address",
            "listen-addr",
            "does not belong to this machine",
        ),
        (
            "manager stopped: failed to listen on remote API address: listen tcp 0.0.0.0:2377: bind: address already "
            "in use",
            "listen-addr",
            "port is already in use",
        ),
        (
            "data path address must be a non-zero IP address or network interface (without a port number)",
            "data-path-addr",
            "not an address or interface",
        ),
        (
            "must specify a listening address because the address to advertise is not recognized as a system address, "
            "and a system's IP address to use could not be uniquely identified",
            "listen-addr",
            "a listen address is required",
        ),
        ('invalid CIDR: "10.0.0.0/30". Subnet size is too small for pool: 24', "default-addr-pool-mask-length", ""),
        ("Datapath port number is not in valid range (1024-49151) : 80", "data-path-port", ""),
        ("swarm could not be unlocked: invalid key provided", "", "not the unlock key"),
    ],
)
def test_engine_error_has_its_flag_and_an_explanation(original: str, flag: str, words: str) -> None:
    # GIVEN an error recorded in the lab WHEN it is explained
    diagnostic = explain_error(ApiError(original, status=400))
    # THEN it has its flag and a clearer message
    assert diagnostic.flag == flag
    assert words in diagnostic.message


def test_unreachable_engine_is_not_blamed_on_a_manager() -> None:
    # GIVEN a local socket that refuses connections, with the same error as a manager's closed port
    gone = Unreachable("Nothing listens at /var/run/docker.sock.", original="[Errno 111] Connection refused")
    # WHEN it is explained THEN it is a connection error without a flag
    diagnostic = explain_error(gone)
    assert (diagnostic.message, diagnostic.flag) == ("Nothing listens at /var/run/docker.sock.", "")
