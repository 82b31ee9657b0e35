"""Completion of docker commands that change something at ``:``: words, flags, values, files, and the form of a line."""

from __future__ import annotations

import socket
from dataclasses import replace
from pathlib import Path
from types import MappingProxyType

import pytest
from hypothesis import given
from hypothesis import strategies as st
from msgspec import structs

from backends.model import Kind, Secret
from tests.unit.backends.change.world import world
from tests.unit.tui.actions.support import WEB, by_id
from tests.unit.tui.actions.test_command import known
from tui.actions.line.complete import complete, complete_change_line
from tui.actions.line.context import Suggestion
from tui.actions.line.history import is_safe_to_store
from tui.actions.line.paths import is_local_engine, paths
from tui.app.command.pane import line_after_accept
from tui.app.command.rows import CommandLineState, marker_row, pane_rows
from tui.forms.line_form import form_location_of, has_form
from tui.text.fit import line_width
from tui.text.span import plain
from tui.views.locations import Location


def at(line: str) -> tuple[Suggestion, ...]:
    """With the cursor at ``|``, or at the end."""
    cursor = line.index("|") if "|" in line else len(line)
    return complete(line.replace("|", "", 1), cursor, known())


@pytest.mark.parametrize(
    ("line", "first", "becomes"),
    [
        ("docker service cr", "create", "docker service create "),
        ("service up", "update", "service update "),
        (":service up", "update", ":service update "),
        ("sudo docker network con", "connect", "sudo docker network connect "),
        ("service create --net", "--network", "service create --network "),
        ("service create --network ", "front", "service create --network front "),
        ("service create --na| nginx", "--name", "service create --name nginx"),
        ("plan docker service create --net", "--network", "plan docker service create --network "),
        ("plan service scale w", "web=", "plan service scale web="),
        ("service scale w", "web=", "service scale web="),
        ("service update w", "web", "service update web "),
        ("service update --image shop", "shop/web:1", "service update --image shop/web:1 "),
        ("node update --availability d", "drain", "node update --availability drain "),
        ("docker swarm ini", "init", "docker swarm init "),
        ("docker network create -d over", "overlay", "docker network create -d overlay "),
        ("docker run --rest", "--restart", "docker run --restart "),
        ("docker -H ssh://w1 run --net", "--network", "docker -H ssh://w1 run --network "),
    ],
)
def test_the_word_at_the_cursor_is_completed(line: str, first: str, becomes: str) -> None:
    # GIVEN a docker command WHEN completed THEN the best match comes first, and the text after the cursor stays
    suggestions = at(line)
    assert (suggestions[0].text, suggestions[0].insert) == (first, becomes)
    edit = line_after_accept(suggestions[0])
    assert edit.text == becomes
    assert edit.text[: edit.cursor].rstrip().endswith(first)


def test_flags_have_one_line_of_help() -> None:
    # GIVEN all flags of a verb WHEN listed THEN each has a description and appears once
    suggestions = at("service create --")
    assert {item.title for item in suggestions} == {"Flags"}
    assert all(item.description for item in suggestions)
    assert len({item.text for item in suggestions}) == len(suggestions) > 60


def test_values_are_headed_by_their_flag() -> None:
    # GIVEN a flag that waits for its value
    assert at("service create --network ")[0].title == "--network"
    assert at("service create ")[0].title == "Images"


def test_read_and_write_subcommands_are_offered_together() -> None:
    # GIVEN a noun WHEN its verbs are completed THEN those of both kinds are there, each once
    result = [item.text.removeprefix(":docker service ") for item in at("docker service ")]
    assert {"ls", "ps", "logs", "create", "update", "scale", "rm", "rollback"} <= set(result)
    assert len(result) == len(set(result))
    # AND after a noun that is also a view, its filter comes first
    assert at("service ")[0].text.startswith(":service ")


def test_read_only_lines_are_not_completed_as_changes() -> None:
    for line in ("logs w", "svc w", "docker logs w", "services web"):
        assert complete_change_line(line, len(line), known()) is None
    assert [item.insert for item in at("docker service ps w")] == ["docker service ps web"]


def test_unlisted_kind_is_requested() -> None:
    # GIVEN secrets that have not been listed WHEN a secret is completed THEN that kind is reported as missing
    line = "service create --secret "
    completion = complete_change_line(line, len(line), known())
    assert completion is not None
    assert (completion.missing_kind, completion.words) == (Kind.SECRET, ())
    # WHEN they are listed THEN they are offered
    context = known()
    listed = MappingProxyType({**context.snapshot.listed, Kind.SECRET: 1.0})
    context = replace(
        context, snapshot=replace(context.snapshot, secrets=by_id(Secret(id="s1", name="db_pass")), listed=listed)
    )
    completion = complete_change_line(line, len(line), context)
    assert completion is not None
    assert (completion.missing_kind, [word.text for word in completion.words]) == (None, ["db_pass"])


def test_local_files_are_completed(tmp_path: Path) -> None:
    # GIVEN a folder with a file of variables, and one that is hidden
    (tmp_path / "web.env").write_text("A=1")
    (tmp_path / "wide").mkdir()
    (tmp_path / ".hidden").write_text("")
    assert paths(f"{tmp_path}/w") == ((f"{tmp_path}/web.env", "file"), (f"{tmp_path}/wide/", "directory"))
    assert paths(f"{tmp_path}/none/x") == ()
    assert paths("a\x00b/") == ()
    # WHEN --env-file is completed THEN files and folders are offered
    context = replace(known(), paths=paths)
    line = f"service create --env-file {tmp_path}/w"
    completions = complete(line, len(line), context)
    assert [item.insert for item in completions] == [
        f"service create --env-file {tmp_path}/web.env ",
        f"service create --env-file {tmp_path}/wide/",
    ]
    # AND a bind mount is of another machine: nothing is offered
    line = f"service create --mount type=bind,source={tmp_path}/w"
    assert complete(line, len(line), context) == ()
    # UNLESS the engine is on this one
    completions = complete(line, len(line), replace(context, engine_is_local=True))
    assert [item.insert for item in completions] == [f"{line}eb.env", f"{line}ide/"]
    # AND a file that is an argument is offered too
    line = f"config create web {tmp_path}/we"
    assert [item.insert for item in complete(line, len(line), context)] == [f"{line}b.env "]


def test_tilde_path_is_expanded_on_completion(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    # GIVEN a file in the folder of the user
    monkeypatch.setenv("HOME", str(tmp_path))
    (tmp_path / "my vars").write_text("A=1")
    # WHEN it is typed with ~ THEN the line gets the full, quoted path: ~ would not be expanded later
    line = "service create --env-file ~/m"
    completions = complete(line, len(line), replace(known(), paths=paths))
    assert [item.insert for item in completions] == [f"service create --env-file '{tmp_path}/my vars' "]


def test_local_engine_detection() -> None:
    # GIVEN an engine with the name of another machine, and one with that of this one
    snapshot = world()
    assert snapshot.engine is not None
    own = replace(snapshot, engine=structs.replace(snapshot.engine, name=socket.gethostname()))
    other = replace(snapshot, engine=structs.replace(snapshot.engine, name="elsewhere.example"))
    # THEN only a unix socket with this machine's hostname is local
    assert is_local_engine("unix:///run/docker.sock", own)
    assert not is_local_engine("unix:///run/docker.sock", other)
    assert not is_local_engine("tcp://10.0.0.1:2376", own)
    assert not is_local_engine("unix:///run/docker.sock", replace(snapshot, engine=None))


def test_names_of_variables_complete_env() -> None:
    # GIVEN variables of this program THEN their names are offered, never their values
    context = replace(known(), environ={"DB_TOKEN": "hush"})
    line = "service create --env DB"
    completions = complete(line, len(line), context)
    assert [item.insert for item in completions] == ["service create --env DB_TOKEN "]
    assert "hush" not in repr(completions)
    assert "hush" not in repr(context)


@given(st.text(max_size=40), st.integers(0, 40))
def test_no_change_line_raises(text: str, cursor: int) -> None:
    line = f"service create {text}"
    for item in complete(line, min(cursor, len(line)), known()):
        assert item.text


def test_a_line_with_a_form_opens_it() -> None:
    # GIVEN lines of verbs with and without a form
    assert has_form("service create --name x")
    assert has_form("plan docker network create x")
    assert not has_form("service scale web=3")
    assert not has_form("logs web")
    # WHEN one is opened THEN the form is filled from the line, and an edit is scoped to its object
    location = form_location_of("service create --name x nginx", known())
    assert location == Location("form", (), argument="service-create docker service create --name x nginx")
    assert form_location_of("docker service create", known()) == Location("form", (), argument="service-create")
    assert form_location_of("docker run", known()) == Location("form", (), argument="container-run")
    edit = form_location_of("service update --image nginx:2 web", known())
    assert isinstance(edit, Location)
    assert edit.scope == (WEB,)
    # AND without a name it says what is missing
    assert form_location_of("service update --image nginx:2", known()) == (
        "The form needs the name of the object: type it first."
    )
    assert form_location_of("service update --image nginx:2 nope", known()) == "nope does not exist."
    assert form_location_of("service scale web=3", known()) == "This command cannot be edited in a form."


def test_marker_points_at_the_error() -> None:
    # GIVEN a line with a wrong word, seen whole
    shown = CommandLineState("service create --replicas x", (), 0, (("wrong", "err"),), (26, 27))
    assert plain(marker_row(shown, 70)) == " " * 28 + "▾"
    # WHEN the line is longer than its room THEN the marker goes with it, or is not there
    assert plain(marker_row(shown, 20)) == " " * 21 + "▾"
    assert marker_row(CommandLineState("x" * 100, (), 0, (), (0, 5)), 50) == ()
    assert marker_row(CommandLineState("abc", (), 0, ()), 50) == ()


@pytest.mark.parametrize("cells", [40, 80, 110])
def test_rows_stay_within_their_width(cells: int) -> None:
    # GIVEN more candidates than there is room for WHEN drawn THEN none is wider, and the last ones can be reached
    suggestions = at("service create --")
    shown = CommandLineState("service create --", suggestions, len(suggestions) - 1, (("a flag", ""),), form=True)
    rows = pane_rows(shown, cells, cells - 6)
    assert all(line_width(row) <= cells for row, _ in rows)
    assert any(suggestions[-1].text[:12] in plain(row) for row, _ in rows)


def test_a_long_tag_is_shown_whole() -> None:
    # GIVEN an image that is tagged with a commit WHEN it is suggested at 80 columns THEN only its registry is cut
    image = f"subscription-billing-api:{'4f9c2ab1' * 5}"
    suggestion = replace(at("service create --")[0], text=f"registry.example.com/platform/{image}")
    row, _ = pane_rows(CommandLineState("", [suggestion], 0, ()), 80, 74)[1]
    assert image in plain(row)
    assert line_width(row) <= 80


@pytest.mark.parametrize(
    ("line", "kept"),
    [
        ("docker service create --name x nginx", True),
        ("service create -e LOG=debug nginx", True),
        ("service create -e DB_PASSWORD=hush nginx", False),
        ("swarm ca --rotate --ca-cert ca.pem --ca-key /etc/ca.key", True),
        ("swarm ca; signer --ca-key hush", False),
        ("exec web -- signer --ca-key hush", False),
        ("exec web -e API_TOKEN=hush -- env", False),
        ("swarm join --token SWMTKN-1-abc-def 10.0.0.1:2377", False),
    ],
)
def test_lines_with_secrets_are_not_stored(line: str, kept: bool) -> None:
    assert is_safe_to_store(line) is kept


@pytest.mark.parametrize(
    "line",
    [
        "docker service create --network cache",
        "docker service create --network=cache",
        "docker service create --network name=cache",
        "docker service update --network-add cache",
    ],
)
def test_missing_network_can_be_created_from_the_line(line: str) -> None:
    # GIVEN a network that does not exist WHEN it is named THEN the last suggestion creates it
    engine = world().engine
    context = known()
    context = replace(context, snapshot=replace(context.snapshot, engine=engine))

    def create_suggestions(line: str) -> list[Suggestion]:
        return [item for item in complete(line, len(line), context) if item.creates]

    completions = complete(line, len(line), context)
    assert (completions[-1].creates, completions[-1].text) == ("cache", "+ create “cache”")
    assert completions[-1].insert == f"{line} "
    # AND that is not offered for an existing network or for --network-rm
    assert not create_suggestions(line.replace("cache", "front"))
    assert not create_suggestions("docker service update --network-rm cache")
