"""A node's SSH settings: form validation, and saving them to the configuration file."""

from __future__ import annotations

import tomllib
from pathlib import Path

import pytest
from msgspec.structs import replace

from backends.model.access.target import NodeMapping
from tests.unit.backends.nodes.ssh import reach_world as world
from tests.unit.tui.config.test_settings import settings_of_sample
from tests.unit.tui.forms.support import make
from tui.config.saving import ConfigWriteError, NodeMappings, save_node
from tui.config.settings import load
from tui.forms import ssh
from tui.forms.draw import field_rows
from tui.forms.model import Form
from tui.text.fit import line_width
from tui.text.span import Line, joined
from tui.views.details.machines.access import login_rows

FIELDS = ssh.SPEC.essentials


def form_of(saved: dict[str, NodeMapping] | None = None, hostname: str = "worker-3", **typed: str) -> Form:
    """The form of a node with the ``saved`` settings, after the user has typed some values."""
    form = make(ssh.SPEC)
    form.load(
        ssh.form_data(replace(world.snapshot().nodes["n3"], hostname=hostname), saved or {}, world.target("10.0.0.3"))
    )
    for name, text in typed.items():
        form.set(name, (text,))
    return form


@pytest.mark.parametrize(
    ("field", "value", "valid"),
    [
        ("host", "10.20.1.23", True),
        ("host", "fd00::1", True),
        ("host", "-oProxyCommand=x", False),
        ("host", "a b", False),
        ("port", "22", True),
        ("port", "0", False),
        ("port", "٢٢", False),
        ("port", "99999", False),
        ("port", "ssh", False),
        ("user", "deploy", True),
        ("user", "$(reboot)", False),
        ("jump", "ops@gate:2222,second", True),
        ("jump", "none", True),
        ("jump", "a b", False),
        ("jump", "-x", False),
        ("socket", "/var/run/docker.sock", True),
        ("socket", "docker.sock", False),
        ("key", "/no/such/file", False),
        ("key", __file__, True),
    ],
)
def test_field_validation(field: str, value: str, valid: bool) -> None:
    form = form_of(**{field: value})
    assert [error.flag for error in form.validation.errors] == ([] if valid else [field])
    assert all(error.message.endswith(".") for error in form.validation.errors)
    assert (field in ssh.entry(form.view)) is valid


@pytest.mark.parametrize(
    "known",
    [
        NodeMapping(),
        NodeMapping(host="h", user="u", port=2222, jump="gate", socket="/s", sudo=True),
        NodeMapping(sudo=False),
    ],
)
def test_mapping_round_trips_through_the_form(known: NodeMapping) -> None:
    assert NodeMapping(**ssh.entry(form_of({"worker-3": known}).view)) == known


def test_entry_omits_empty_fields() -> None:
    assert ssh.entry(form_of(user="ops", port="2222", sudo="no").view) == {"user": "ops", "port": 2222, "sudo": False}
    assert ssh.entry(form_of().view) == {}


def test_ssh_command_includes_all_settings() -> None:
    form = form_of(user="ops", port="2222", key="~/.ssh/id", jump="gate", sudo="yes")
    line = ssh.ssh_line(form.view, "10.0.0.3")
    assert line == "ssh -i '~/.ssh/id' -p 2222 -J gate ops@10.0.0.3 sudo -n docker system dial-stdio"


def test_entry_names_include_a_wildcard() -> None:
    for form, names in (
        (form_of(), ["worker-3", "worker-*"]),
        (form_of({"g*": NodeMapping()}, "gate"), ["g*", "gate"]),
    ):
        assert [one.text for one in form.choices(form.group.fields[-1])] == names


# -- the file ------------------------------------------------------------------------------------------


def test_saving_keeps_comments_and_all_else(tmp_path: Path) -> None:
    # GIVEN a file with comments and settings
    path = tmp_path / "config.toml"
    before = settings_of_sample()
    path.write_text(before)
    path.chmod(0o640)
    # WHEN one entry is changed and another one made
    save_node(path, "worker-1", {"user": "ops2", "port": 22})
    save_node(path, "worker-*", {"sudo": True})
    # THEN nothing else changes, including the mode
    after = path.read_text()
    head = before[: before.index('[nodes."worker-1"]')]
    assert after.startswith(head)
    assert tomllib.loads(after)["nodes"] == {"worker-1": {"user": "ops2", "port": 22}, "worker-*": {"sudo": True}}
    assert path.stat().st_mode & 0o777 == 0o640
    # AND it is read back without a problem
    config, problems = load(path, {})
    assert problems == ()
    assert config.nodes["worker-*"].sudo is True
    # WHEN an entry is emptied THEN it is gone
    save_node(path, "worker-*", {})
    assert tomllib.loads(path.read_text())["nodes"] == {"worker-1": {"user": "ops2", "port": 22}}
    assert [one.name for one in tmp_path.iterdir()] == ["config.toml"]


def test_saving_keeps_line_ends_and_the_byte_order_mark(tmp_path: Path) -> None:
    # GIVEN a file as an editor of Windows saves it
    path = tmp_path / "config.toml"
    before = '\ufefftheme = "dark"\r\n# mine\r\n'.encode()
    path.write_bytes(before)
    # WHEN an entry is added THEN what was there is the same, byte for byte, and all of it is read
    save_node(path, "w", {"user": "u"})
    assert path.read_bytes().startswith(before)
    config, problems = load(path, {})
    assert (config.theme, config.nodes["w"].user, problems) == ("dark", "u", ())


def test_a_new_file_is_for_its_owner_only(tmp_path: Path) -> None:
    path = tmp_path / "deep" / "config.toml"
    store = NodeMappings(path, {})
    known = store.save("a.b", NodeMapping(host="h"), {"host": "h"})
    assert known == {"a.b": NodeMapping(host="h")}
    assert tomllib.loads(path.read_text()) == {"nodes": {"a.b": {"host": "h"}}}
    assert path.stat().st_mode & 0o777 == 0o600


def test_symlinked_file_is_written_at_its_target(tmp_path: Path) -> None:
    real = tmp_path / "dotfiles.toml"
    real.write_text("theme = 'dark'\n")
    path = tmp_path / "config.toml"
    path.symlink_to(real)
    save_node(path, "w", {"user": "u"})
    assert path.is_symlink()
    assert tomllib.loads(real.read_text())["nodes"] == {"w": {"user": "u"}}


@pytest.mark.parametrize("text", ["this is = = no TOML", "nodes = 5\n"])
def test_invalid_file_is_not_overwritten(tmp_path: Path, text: str) -> None:
    path = tmp_path / "config.toml"
    path.write_text(text)
    with pytest.raises(ConfigWriteError, match=r"\.$"):
        save_node(path, "w", {"user": "u"})
    # AND the file is as it was
    assert path.read_text() == text


def test_non_table_entry_is_replaced(tmp_path: Path) -> None:
    path = tmp_path / "config.toml"
    path.write_text('[nodes]\nw = "x"\n')
    save_node(path, "w", {"user": "u"})
    assert tomllib.loads(path.read_text()) == {"nodes": {"w": {"user": "u"}}}


def test_unwritable_file_is_reported(tmp_path: Path) -> None:
    # GIVEN a file where its folder should be
    (tmp_path / "file").write_text("")
    with pytest.raises(ConfigWriteError, match="cannot be"):
        save_node(tmp_path / "file" / "config.toml", "w", {"user": "u"})


# -- the page ------------------------------------------------------------------------------------------


def rows_of(form: Form, cells: int, roomy: bool = False) -> list[Line]:
    fields = field_rows(form, cells, roomy=roomy)
    assert [position.at for position in fields.positions] == list(range(len(FIELDS)))
    return ssh.page_rows(form, fields, "/home/me/config.toml", "10.0.0.3", cells, focused=True)


@pytest.mark.parametrize("roomy", [False, True])
@pytest.mark.parametrize("cells", [30, 52, 74])
@pytest.mark.parametrize("at", range(len(FIELDS) + 1))
def test_the_form_fits_at_every_field(cells: int, at: int, roomy: bool) -> None:
    form = form_of(host="bad host", user="ops", port="99999", sudo="yes")
    form.focus(at)
    rows = rows_of(form, cells, roomy)
    text = joined(rows)
    assert "The port must be a number" in " ".join(text.split())
    assert 'user = "ops"' in text
    assert all(line_width(row) <= cells for row in rows)


def test_port_that_is_no_number_is_drawn_as_an_error() -> None:
    text = joined(rows_of(form_of(port="x"), 74))
    assert "The port must be a number" in text
    assert "saving deletes" not in text


def test_empty_fields_show_ssh_config_values() -> None:
    text = joined(rows_of(form_of(), 74))
    assert "deploy" in text
    assert "~/.ssh/config" in text
    assert "no saved settings" in text


def test_emptied_form_says_that_saving_deletes() -> None:
    form = form_of({"worker-*": NodeMapping(user="ops")}, user="")
    assert "saving deletes the settings for worker-*" in joined(rows_of(form, 74))


def test_login_rows_show_test_result_sources_and_attempts() -> None:
    ctx = world.context()
    node = ctx.snapshot.nodes["n10"]
    text = joined(login_rows(node, ctx.access_status["n10"], ctx.access_status["n4"], "", ctx, 90))
    for part in ("Connection test", "access denied", "Sources", "Attempts", "Host worker-*"):
        assert part in text
