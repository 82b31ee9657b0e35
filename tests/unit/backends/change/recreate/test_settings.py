"""What ``update-network`` makes of a network's settings."""

import pytest
import yaml

from backends.change.line import parse_line
from backends.change.recreate.settings import (
    NetworkSettings,
    compose_entries,
    differences,
    temporary,
    temporary_name,
    update_request,
    updated,
)

MTU = "com.docker.network.driver.mtu"
OLD = NetworkSettings.of_request(
    parse_line(
        "docker network create -d overlay --attachable --subnet 10.0.1.0/24 --gateway 10.0.1.254 "
        "--ip-range 10.0.1.0/25 -o encrypted -o a=b --label team=shop back"
    )
)


def after(flags, old=OLD):
    return updated(old, parse_line(f"dnet-tui update-network {flags} back"))


@pytest.mark.parametrize(
    ("flags", "expected"),
    [
        ("--mtu 1400", {"MTU": "default → 1400"}),
        (f"-o {MTU}=1400", {"MTU": "default → 1400"}),
        ("--attachable=false --internal", {"attachable": "yes → no", "internal": "no → yes"}),
        ("--encrypted=false --opt-rm a", {"encrypted": "yes → no", "option a": "b → none"}),
        ("--label-rm team --label-add tier=1", {"label team": "shop → none", "label tier": "none → 1"}),
        ("--gateway 10.0.1.1", {"gateway": "10.0.1.254 → default"}),
        (
            "--subnet 10.9.0.0/24",
            {
                "subnet": "10.0.1.0/24 → 10.9.0.0/24",
                "gateway": "10.0.1.254 → default",
                "ip-range": "10.0.1.0/25 → none",
            },
        ),
        ("--encrypted --attachable", {}),
    ],
)
def test_only_the_named_settings_change_and_the_change_can_be_reversed(flags, expected):
    new = after(flags)
    assert dict(differences(OLD, new)) == expected
    assert updated(OLD, update_request(OLD, new)) == new
    assert updated(new, update_request(new, OLD)) == OLD


def test_a_secret_in_a_label_is_not_shown():
    assert "hunter2" not in str(list(differences(OLD, after("--label-add password=hunter2hunter2"))))


def test_the_spelling_that_people_try_with_docker_works():
    assert parse_line("docker network update --mtu 1400 back") == parse_line("dnet-tui update-network --mtu 1400 back")


@pytest.mark.parametrize(("old", "new", "mtu"), [("", "1400", "1400"), ("1300", "1400", "1300"), ("", "9000", None)])
def test_the_temporary_network_has_the_smaller_mtu_and_the_old_encryption(old, new, mtu):
    before = after(f"--mtu {old}") if old else OLD
    stand_in = temporary(before, after(f"--mtu {new} --encrypted=false", before), "10.5.0.0/24")
    assert (stand_in.options.get(MTU), "encrypted" in stand_in.options) == (mtu, True)


def test_the_temporary_name_is_valid_and_sorts_first():
    assert len(temporary_name("a" * 63)) == 63
    assert temporary_name("1st") < "1st"


def test_the_compose_entries_are_yaml():
    assert yaml.safe_load("\n".join(compose_entries(after("--mtu 1400 --opt-rm a")))) == {
        "attachable": True,
        "driver_opts": {"encrypted": "", MTU: "1400"},
        "ipam": {"config": [{"subnet": "10.0.1.0/24"}]},
    }
