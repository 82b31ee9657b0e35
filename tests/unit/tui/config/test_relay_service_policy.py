"""The settings, flags and guards that decide whether the relay service may start, and its entries in the journal."""

from __future__ import annotations

import hashlib
import io
import json
import tempfile
from pathlib import Path
from typing import Any

import pytest

from backends.change.line import is_change
from backends.change.run.journal import Journal
from backends.change.run.link_journal import LinkJournal
from backends.cluster import swarm
from backends.model import EMPTY
from backends.model.access.relay_service import RelayPolicy, RelayRecord
from backends.util import folders, own_container
from tui.app.bootstrap import Composition
from tui.app.cli import parse
from tui.config.options import UsageError
from tui.config.settings import load_user_config

ALWAYS = 'via_swarm = "always"\n'


class Ui:
    """Starts the UI's sessions without connecting, and collects their policies."""

    def __init__(self, home: Path, monkeypatch: pytest.MonkeyPatch) -> None:
        self.policies: list[RelayPolicy] = []
        self.config = home / "config.toml"
        monkeypatch.setenv("DNET_TUI_CONFIG", str(self.config))
        monkeypatch.setenv("DOCKER_CONFIG", str(home / "docker"))
        monkeypatch.setenv("XDG_STATE_HOME", str(home / "state"))
        monkeypatch.delenv("DNET_TUI_SSH", raising=False)
        self.url = f"unix://{home}/prod.sock"
        for name in ("prod", "dev", "later"):
            meta = home / "docker/contexts/meta" / hashlib.sha256(name.encode()).hexdigest() / "meta.json"
            meta.parent.mkdir(parents=True)
            meta.write_text(json.dumps({"Name": name, "Endpoints": {"docker": {"Host": f"unix://{home}/{name}.sock"}}}))
        real = swarm.open_swarm

        def spy(*args: Any, relay: RelayPolicy, **more: Any) -> swarm.SwarmCluster:
            self.policies.append(relay)
            return real(*args, **more)

        monkeypatch.setattr(swarm, "open_swarm", spy)

    def start(self, text: str, line: str = "-c prod") -> RelayPolicy:
        self.config.write_text(text.replace("URL", self.url))
        self.composition = Composition(parse(line.replace("URL", self.url).split()), load_user_config()[0])
        self.composition.initial_session()
        return self.policies[-1]


@pytest.fixture
def ui(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Ui:
    return Ui(tmp_path, monkeypatch)


@pytest.mark.parametrize(
    ("text", "flag", "mode"),
    [
        ("", "", "ask"),
        ("", "--via-swarm", "always"),
        (ALWAYS, "", "always"),
        (f"[contexts.prod]\n{ALWAYS}", "", "always"),
        (f"[contexts.dev]\n{ALWAYS}", "", "ask"),
        (f'{ALWAYS}[contexts.prod]\nvia_swarm = "ask"', "", "ask"),
        (f'{ALWAYS}[contexts.dev]\nvia_swarm = "never"', "", "always"),
        (f'{ALWAYS}[contexts.prod]\nmark = "production"', "", "ask"),
        ('[contexts.prod]\nmark = "production"', "--via-swarm", "ask"),
        ('color = "never"\ncolour = "never"', "", "ask"),
    ],
)
def test_consent(ui: Ui, text: str, flag: str, mode: str) -> None:
    policy = ui.start(text, f"-c prod {flag}")
    assert (policy.mode, policy.refusal, policy.sweep) == (mode, "", True)


@pytest.mark.parametrize(
    ("text", "line", "guard", "sweep"),
    [
        (f'via_swarm = "never"\n[contexts.prod]\n{ALWAYS}', "-c prod", '"never".', True),
        (f'{ALWAYS}[contexts.prod]\nvia_swarm = "never"', "-c prod", "for this context", True),
        (f'{ALWAYS}[contexts.prod]\nvia_swarm = "never"', "-H URL", "for this context", True),
        (f'[contexts.prod]\n{ALWAYS}[contexts."URL"]\nvia_swarm = "never"', "-c prod", "for this context", True),
        (f"{ALWAYS}ssh = false", "-c prod", "ssh = false", True),
        (ALWAYS, "-c prod --readonly", "--readonly", False),
        (f"{ALWAYS}[contexts.prod]\nreadonly = true", "-c prod", "setting readonly", False),
    ],
)
def test_guard_wins_and_is_named(ui: Ui, text: str, line: str, guard: str, sweep: bool) -> None:
    policy = ui.start(text, line)
    assert (policy.mode, guard in policy.refusal, policy.sweep) == ("never", True, sweep)
    with pytest.raises(UsageError, match=guard):
        ui.start(text, f"{line} --via-swarm")


@pytest.mark.parametrize(
    "text",
    [
        *('via_swarm = "nevr"', "via_swarm = false", "via_swarm = never", 'via_swarm = "Never"'),
        *(f'{ALWAYS}{key} = "never"' for key in ("via-swarm", "via_swram", "viaSwarm", "swarm_link", "swarm")),
        *(
            f'{ALWAYS}[{table}]\n{key} = "never"'
            for table in ("keys", "aliases", "columns", "alarms", "nodes.w1", "contexts", "context.prod")
            for key in ("via_swarm", "via-swarm")
        ),
        f'{ALWAYS}[contexts.prdo]\nvia_swarm = "never"',
        f'{ALWAYS}[contexts.prod]\nvia_swarm = "no"',
        *(f'{ALWAYS}[{section}]\nmode = "off"' for section in ("swarm_link", "relay_service")),
        f"{ALWAYS}[aliases]\nreadonly = true",
    ],
)
def test_mistyped_guard_fails_closed(ui: Ui, text: str) -> None:
    policy = ui.start(text)
    assert (policy.mode, policy.sweep, "configuration is invalid" in policy.refusal) == ("never", False, True)


@pytest.mark.parametrize(
    ("name", "value", "text"),
    [
        ("VIA_SWARM", "never", ALWAYS),
        ("VIA_SWARM", "always", 'via_swarm = "never"'),
        ("VIA_SWARM", "no", ALWAYS),
        ("VIASWARM", "never", ALWAYS),
        ("READONLY", "yes", ALWAYS),
        ("SSH", "no", ALWAYS),
    ],
)
def test_variables_only_forbid(ui: Ui, monkeypatch: pytest.MonkeyPatch, name: str, value: str, text: str) -> None:
    monkeypatch.setenv(f"DNET_TUI_{name}", value)
    assert ui.start(text).mode == "never"


def test_container_without_the_configuration_starts_nothing(ui: Ui, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(own_container, "config_missing", lambda: True)
    policy = ui.start("")
    assert (policy.mode, policy.sweep, "DNET_TUI_NO_CONFIG=1" in policy.refusal) == ("never", False, True)


def test_flag_applies_only_to_the_contexts_on_the_command_line(ui: Ui) -> None:
    ui.start("", "-c dev -c prod --via-swarm")
    for name in ("dev", "later"):
        ui.composition.context(name)
    assert [policy.mode for policy in ui.policies] == ["always", "always", "ask"]
    with pytest.raises(UsageError, match="never"):
        ui.start('[contexts.dev]\nvia_swarm = "never"', "-c dev -c prod --via-swarm")


def test_relay_image(ui: Ui) -> None:
    text = 'relay_image = "busybox:1.37"\n[contexts.dev]\nrelay_image = "r.example:5000/box"'
    assert [ui.start(text, f"-c {name}").image for name in ("prod", "dev")] == ["busybox:1.37", "r.example:5000/box"]
    assert ui.start('relay_image = "Busybox:"').image == ""
    assert "Expected an image" in str(load_user_config()[1][0])


def test_unwritable_journal_needs_a_question_and_is_reported(ui: Ui, tmp_path: Path) -> None:
    (tmp_path / "state").write_text("")
    policy, warnings = ui.start(ALWAYS), list[str]()
    ui.composition.warn = warnings.append
    policy.record(RelayRecord("start", ("w1",)))
    assert policy.mode == "ask"
    assert "start is not recorded in the journal" in warnings[0]


def test_ui_records_context_user_and_nodes(ui: Ui) -> None:
    ui.start("").record(RelayRecord("start", ("w1",)))
    (entry,) = Journal(Path(folders.state(), "journal.jsonl")).tail()
    assert (entry.context, entry.nodes, bool(entry.user)) == ("prod", ("w1",), True)


def test_starts_within_a_moment_share_an_entry(tmp_path: Path) -> None:
    journal = Journal(tmp_path / "journal.jsonl")
    link = LinkJournal(journal, "prod")
    for now, record in (
        (0, RelayRecord("sweep", ("dnet-tui-relay-a-1",))),
        (1, RelayRecord("start", ("w2",))),
        (2, RelayRecord("start", ("w1",))),
        (3, RelayRecord("connection", ("w1",))),
        (4, RelayRecord("connection", ("w2",))),
        (600, RelayRecord("start", ("w3",))),
        (601, RelayRecord("end", ("w1", "w2", "w3"), "The manager did not respond.")),
        (602, RelayRecord("start", ("w1",))),
        (603, RelayRecord("end", ("w1",))),
    ):
        link.add(record, EMPTY, now)
    entries = journal.tail()
    assert [(e.line.removeprefix("Relay service: "), e.outcome, e.nodes) for e in entries] == [
        ("sweep", "done", ()),
        ("start", "done", ("w1", "w2")),
        ("start", "failing", ("w3",)),
        ("end", "unknown", ("w1", "w2", "w3")),
        ("start", "failing", ("w1",)),
        ("end", "done", ("w1",)),
    ]
    # Releases that do not know these entries find nothing in them to run.
    assert not any(is_change(entry.line) or entry.undo or entry.is_command for entry in entries)


@pytest.mark.parametrize("guard", ['via_swarm = "ask"', 'mark = "production"', "readonly = true"])
def test_always_does_not_hold_at_the_address_of_a_guarded_context(ui: Ui, guard: str) -> None:
    assert ui.start(f"{ALWAYS}[contexts.prod]\n{guard}", "-H URL").mode == "ask"
    assert ui.start(f"{ALWAYS}[contexts.prod]\n{guard}", "-c dev").mode == "always"


@pytest.mark.parametrize(("line", "mode", "name"), [("-H URL", "ask", "prod"), ("-c dev", "always", "")])
def test_flag_asks_for_the_name_at_the_address_of_production(ui: Ui, line: str, mode: str, name: str) -> None:
    policy = ui.start('[contexts.prod]\nmark = "production"', f"{line} --via-swarm")
    assert (policy.mode, policy.confirmation) == (mode, name)


def test_an_address_entry_does_not_lift_the_default_context_s_never(ui: Ui) -> None:
    assert ui.start('[contexts.default]\nvia_swarm = "never"\n[contexts."URL"]\nlabel = "x"', "-H URL").mode == "never"


def test_always_asks_if_the_journal_s_disk_is_full(ui: Ui, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(tempfile, "TemporaryFile", lambda **_: io.FileIO("/dev/full", "w"))
    assert ui.start(ALWAYS).mode == "ask"


def test_start_is_requested_until_all_its_nodes_are_reached(tmp_path: Path) -> None:
    journal = Journal(tmp_path / "journal.jsonl")
    link = LinkJournal(journal, "prod")
    for action, node, outcome in (
        ("start", "w1", "requested"),
        ("connection", "w1", "done"),
        ("start", "w2", "requested"),
        ("connection", "w1", "requested"),
        ("end", "w1", "failing"),
    ):
        link.add(RelayRecord(action, (node,)), EMPTY, 1.0)
        assert journal.tail()[0].outcome == outcome
    start, _ = journal.tail()
    assert start.partial
    assert "before dnet-tui could connect to w2." in start.detail
