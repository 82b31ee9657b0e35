"""The configuration file and its variables."""

from __future__ import annotations

import re
import tomllib
from dataclasses import fields, replace
from pathlib import Path

import pytest
from hypothesis import given
from hypothesis import strategies as st

from backends.engine.contexts import EndpointSpec, resolve
from backends.model.access.target import NodeMapping
from backends.state.alarms import RULES
from scripts.reference.settings import SECTIONS
from tui.config.guards import ContextSettings
from tui.config.settings import Settings, keymap_of, load
from tui.config.values import declared
from tui.headless.config import SAMPLE


def settings_of_sample() -> str:
    """The sample without the ``#`` in front of its settings."""
    return re.sub(r"^#(?=\S)", "", SAMPLE.read_text(encoding="utf-8"), flags=re.MULTILINE)


def read(tmp_path: Path, text: str, **environ: str) -> tuple[Settings, list[str]]:
    path = tmp_path / "config.toml"
    path.write_text(text)
    config, problems = load(path, environ)
    return config, [str(problem).replace(f"{tmp_path}/", "") for problem in problems]


def test_missing_file_gives_defaults(tmp_path: Path) -> None:
    # GIVEN no file WHEN loaded THEN the defaults, and nothing is wrong
    assert load(tmp_path / "config.toml", {}) == (Settings(), ())


def test_all_settings_are_read(tmp_path: Path) -> None:
    # GIVEN a file with everything WHEN loaded THEN it is all there
    config, problems = read(
        tmp_path,
        """
        theme = "light"
        color = "256"
        ascii = true
        mouse = false
        readonly = true
        slow_link = true
        fps = 5
        keymap = "lazydocker"
        [keys]
        logs = "m"
        open.service = ["enter", "^o"]
        "move.down" = "down"
        [contexts."prod-eu"]
        mark = "production"
        readonly = true
        label = "Prod EU"
        [nodes.worker-1]
        host = "10.0.0.21"
        user = "ops"
        port = 2222
        jump = "ops@gate:22,[fe80::1]:2200"
        """,
    )
    assert problems == []
    assert config == Settings(
        theme="light",
        color="256",
        ascii="yes",
        mouse=False,
        readonly=True,
        slow_link=True,
        fps=5,
        keymap="lazydocker",
        keys={"logs": ("m",), "open.service": ("enter", "^o"), "move.down": ("down",)},
        contexts={"prod-eu": ContextSettings(mark="production", readonly=True, label="Prod EU")},
        nodes={"worker-1": NodeMapping(host="10.0.0.21", user="ops", port=2222, jump="ops@gate:22,[fe80::1]:2200")},
    )


@pytest.mark.parametrize(
    ("text", "problem"),
    [
        (
            'theme = "drak"',
            'line 2: theme: Expected one of "auto", "dark", "light", "ansi", not "drak". Did you mean dark?',
        ),
        ("theme = 1", 'line 2: theme: Expected one of "auto", "dark", "light", "ansi", not 1.'),
        ('ascii = "maybe"', 'line 2: ascii: Expected true, false or "auto", not "maybe".'),
        ("mouse = 1", "line 2: mouse: Expected true or false, not 1."),
        ("fps = 100", "line 2: fps: Expected a number from 1 to 30, not 100."),
        ("fps = true", "line 2: fps: Expected a number from 1 to 30, not true."),
        ("keys = 1", "line 2: keys: Expected a table: write [keys]."),
        (
            "[keys]\nlogs = 1",
            'line 3: keys.logs: Expected a key or a list of keys, such as "x" or ["x", "^x"].',
        ),
        (
            '[keys]\nlogs = "foo"',
            "line 3: keys.logs: 'foo' is not a valid key; use one like x, ^l, F2 or esc.",
        ),
        ("contexts = 1", "line 2: contexts: Expected a table: write [contexts.NAME]."),
        ("[contexts]\na = 1", "line 3: contexts.a: Expected a table: write [contexts.a]."),
        (
            '[contexts.a]\nmark = "prod"',
            'line 3: contexts.a.mark: Expected one of "", "production", "staging", not "prod".'
            " Did you mean production?",
        ),
        (
            "[contexts.a]\nmarks = 1",
            'line 3: contexts.a.marks: Unknown setting; use "mark" in [swarms.ID] or [contexts.NAME].',
        ),
        (
            '[contexts.a]\nlabel = "a\\nb"',
            'line 3: contexts.a.label: Expected a single-line string, not "a\nb".',
        ),
        (
            '[nodes.a]\nhost = "-oProxyCommand=x"',
            'line 3: nodes.a.host: Expected a single word, not "-oProxyCommand=x".',
        ),
        ('[nodes.a]\nuser = "a b"', 'line 3: nodes.a.user: Expected a single word, not "a b".'),
        ("[nodes.a]\nport = 0", "line 3: nodes.a.port: Expected a number from 1 to 65535, not 0."),
        (
            '[nodes.a]\njump = "gate:x"',
            'line 3: nodes.a.jump: Expected comma-separated hosts such as "user@gate:2222", not "gate:x".',
        ),
    ],
)
def test_invalid_value_message_says_what_is_expected(tmp_path: Path, text: str, problem: str) -> None:
    # GIVEN a file with one mistake and one setting that is right
    config, problems = read(tmp_path, f"readonly = true\n{text}")
    # WHEN loaded THEN the message names the file and key, that key has its default, and the rest applies
    assert problems == [f"config.toml, {problem}"]
    assert config.readonly
    assert (config.theme, config.ascii, config.mouse, config.fps, config.keys) == ("auto", "auto", True, 10, {})


def test_unknown_setting_lists_the_valid_ones(tmp_path: Path) -> None:
    # GIVEN an unknown setting WHEN loaded THEN the closest match is suggested
    _, problems = read(tmp_path, 'themes = "dark"')
    assert problems[0].startswith("config.toml, line 1: themes: Unknown setting; valid settings are theme, color, ")
    assert problems[0].endswith("Did you mean theme?")


NO_VALUE = (
    "Invalid TOML: Invalid value; strings need quotes, and booleans are true or false. The whole file is ignored."
)
NOT_READONLY = 'Unknown setting; use "readonly" in [swarms.ID], in [contexts.NAME] or at the top level.'
NOT_MARK = 'Unknown setting; use "mark" in [swarms.ID] or [contexts.NAME].'
#: Misspelled guards, each with the place that the error names.
MISTYPED_GUARDS = [
    (
        "readonly = yes",
        f"line 1: {NO_VALUE}",
    ),
    ('theme = "dark\nreadonly = true', "line 1: Invalid TOML: A quote is not closed. The whole file is ignored."),
    (
        "readonly = “true”",
        "line 1: Invalid TOML: Invalid value; strings need quotes, and booleans are true or false"
        " (the line contains a left double quotation mark). The whole file is ignored.",
    ),
    ('x = """\nreadonly = true\n', "line 3: Invalid TOML: Unterminated string. The whole file is ignored."),
    ('\nreadonly = "true"', 'line 2: readonly: Expected true or false, not "true".'),
    ("readonly = 1", "line 1: readonly: Expected true or false, not 1."),
    *(
        (
            f"\n\n{name} = true",
            f"line 3: {name}: {NOT_READONLY}",
        )
        for name in ("read_only", "readOnly", "read-only", "Readonly", "READONLY", "readony", "raedonly", "ro")
    ),
    (
        '[keys]\nlogs = "m"\nreadonly = true',
        f"line 3: keys.readonly: {NOT_READONLY}",
    ),
    (
        "[nodes.a]\nreadonly = true",
        f"line 2: nodes.a.readonly: {NOT_READONLY}",
    ),
    ("[contexts.a]\nlocked = true", f"line 2: contexts.a.locked: {NOT_READONLY}"),
    ('[contexts.a]\nreadonly = "yes"', 'line 2: contexts.a.readonly: Expected true or false, not "yes".'),
    (
        '[contexts.a]\nmark = "Production"',
        'line 2: contexts.a.mark: Expected one of "", "production", "staging", not "Production".'
        " Did you mean production?",
    ),
    ("[contexts.a]\nmark = true", 'line 2: contexts.a.mark: Expected one of "", "production", "staging", not true.'),
    *(
        (
            f"[contexts.a]\n{written}",
            f"line 2: contexts.a.{written.partition(' ')[0]}: {NOT_MARK}",
        )
        for written in ('mrak = "prod"', 'Mark = "staging"', 'environment = "production"', "production = true")
    ),
    (
        'mark = "production"',
        f"line 1: mark: {NOT_MARK}",
    ),
    (
        '[contexts.prod.eu]\nmark = "production"',
        'line 1: contexts.prod.eu: A name with a dot needs quotes: [contexts."prod.eu"].',
    ),
    ("[contexts]\nreadonly = true", "line 2: contexts.readonly: Expected a table: write [contexts.NAME]."),
    ('[contexts]\ndefault = "read-only"', "line 2: contexts.default: Expected a table: write [contexts.default]."),
    ('[contexts."*"]\nmark = "staging"', "line 1: contexts.*: Not a valid docker context name."),
    (
        '[contexts."unix:/run/a.sock"]\nreadonly = true',
        "line 1: contexts.unix:/run/a.sock: The scheme must be followed by ://.",
    ),
    ('[[contexts]]\nname = "a"\nmark = "production"', "line 1: contexts: Expected a table: write [contexts.NAME]."),
]


@pytest.mark.parametrize(("text", "where"), MISTYPED_GUARDS)
def test_mistyped_guard_fails_closed(tmp_path: Path, text: str, where: str) -> None:
    # GIVEN a file with a mistake in a guard
    config, problems = read(tmp_path, text)
    # WHEN loaded THEN changes are refused, and the message names the file and line
    assert problems == [f"config.toml, {where}"]
    assert config.effective_readonly(False) == f"Changes are refused because of {tmp_path}/config.toml, {where}"


@pytest.mark.parametrize("table", ["context", "Contexts", "profiles"])
def test_guard_in_an_unknown_table_fails_closed(tmp_path: Path, table: str) -> None:
    # GIVEN a mark in a table of another name WHEN loaded THEN changes are refused
    config, problems = read(tmp_path, f'[{table}.prod]\nmark = "production"')
    assert problems[0].startswith(f"config.toml, line 1: {table}: Unknown setting; valid settings are theme, ")
    assert config.readonly_reason


@pytest.mark.parametrize(
    "text",
    [
        'theme = "drak"',
        "dark = true",
        'market = "EU"\nremark = "ours"',
        '[contexts.a]\nurl = "tcp://prod"\ncolour = "red"',
        '[keys]\nmark = "nokey"',
        '[hosts.production]\naddress = "10.0.0.1"',
        "[nodes.production]\nhost = 1",
        '[nodes.a]\nusr = "prod"',
    ],
)
def test_other_errors_only_warn(tmp_path: Path, text: str) -> None:
    # GIVEN an error unrelated to guards WHEN loaded THEN it is reported, and changes are allowed
    config, problems = read(tmp_path, text)
    assert problems
    assert config.effective_readonly(False) is False


def test_a_byte_order_mark_is_accepted(tmp_path: Path) -> None:
    # GIVEN a file saved by a Windows editor WHEN loaded THEN it applies
    path = tmp_path / "config.toml"
    path.write_bytes('\ufeffreadonly = true\r\n[contexts.a]\r\nmark = "staging"\r\n'.encode())
    config, problems = load(path, {})
    assert (config.readonly, config.contexts["a"].mark, problems) == (True, "staging", ())


def test_invalid_toml_is_reported(tmp_path: Path) -> None:
    # GIVEN invalid TOML WHEN loaded THEN defaults apply, and changes are refused
    config, problems = read(tmp_path, "theme = \nx")
    assert config == Settings(readonly_reason=config.readonly_reason)
    assert problems == [f"config.toml, line 1: {NO_VALUE}"]


@pytest.mark.parametrize(
    ("data", "line"),
    [("readonly = true\n".encode("utf-16"), 1), ('readonly = true\nx = "b\xfcro"\n'.encode("latin-1"), 2)],
)
def test_non_utf8_file_is_reported(tmp_path: Path, data: bytes, line: int) -> None:
    # GIVEN a UTF-16 or Latin-1 file WHEN loaded THEN the message names the line, and changes are refused
    path = tmp_path / "config.toml"
    path.write_bytes(data)
    config, problems = load(path, {})
    assert str(problems[0]) == f"{path}, line {line}: Invalid UTF-8; save the file as UTF-8."
    assert config.readonly_reason


def test_unreadable_file_fails_closed(tmp_path: Path) -> None:
    # GIVEN a directory in place of the file, a dangling symlink, and an explicit path that does not exist
    link, none = tmp_path / "link.toml", tmp_path / "none.toml"
    link.symlink_to(tmp_path / "gone.toml")
    for path, environ, text in (
        (tmp_path, {}, "Cannot be read"),
        (link, {}, "Symlink to a file that does not exist"),
        (none, {"DNET_TUI_CONFIG": str(none)}, f"File {none} does not exist."),
    ):
        # WHEN loaded THEN the problem is reported, and changes are refused
        config, problems = load(path, environ)
        assert text in problems[0].text
        assert config.readonly_reason


@pytest.mark.parametrize("setting", ["notify", "tell"])
def test_alarms_are_set_by_rule(tmp_path: Path, setting: str) -> None:
    # GIVEN settings of some rules, one of them wrong
    text = """
[alarms]
command = ["~/bin/page.sh"]
[alarms.replicas]
for = "2m"
tell = ["command"]
off = ["test_*"]
[alarms.leader]
off = true
[alarms.node-down]
for = "soon"
tell = ["bell"]
"""
    config, problems = read(tmp_path, text.replace("tell =", f"{setting} ="))
    rules = {rule.id: rule for rule in config.alarms.rules}
    # THEN the valid settings apply; the invalid one and all other rules have their defaults
    assert (rules["replicas"].wait, rules["replicas"].channels, rules["replicas"].off) == (
        120.0,
        ("command",),
        ("test_*",),
    )
    assert rules["leader"].is_off
    assert (rules["node-down"].wait, rules["node-down"].channels) == (10.0, ("bell",))
    assert rules["quorum"] in RULES
    assert problems == [
        'config.toml, line 11: alarms.node-down.for: Expected a duration such as "30s", "5m" or "1h", not "soon".'
    ]
    assert not config.readonly_reason


@pytest.mark.parametrize(
    ("text", "problem"),
    [
        ('[alarms.replica]\nfor = "5s"', "alarms.replica: Unknown setting; valid settings are command, webhook, "),
        (
            '[alarms.quorum]\ntell = "bell"',
            'Expected a list of "bell", "message", "terminal", "command", "webhook", not "bell".',
        ),
        ('[alarms.memory]\nfor = "5s"', "alarms.memory.for: Unknown setting; valid settings are notify, tell, off"),
        ('[alarms.quorum]\ntell = ["mail"]', 'not "mail".'),
        ('[alarms.quorum]\ntell = ["command"]', "Requires a program in [alarms]: command = "),
        ("[alarms.quorum]\noff = 1", "off: Expected true, or a list of names such as "),
        ('[alarms]\ncommand = "rm x"', "command: Expected a program and its arguments, such as "),
        ("alarms = true", "alarms: Expected a table: write [alarms]."),
    ],
)
def test_invalid_alarm_setting_is_reported_once(tmp_path: Path, text: str, problem: str) -> None:
    config, problems = read(tmp_path, text)
    assert problem in "".join(problems)
    # THEN all rules keep their defaults
    assert (len(problems), config.alarms.rules) == (1, RULES)


def test_notify_wins_over_its_older_name(tmp_path: Path) -> None:
    config, problems = read(tmp_path, '[alarms.quorum]\ntell = []\nnotify = ["bell"]')
    assert next(rule for rule in config.alarms.rules if rule.id == "quorum").channels == ("bell",)
    assert problems == [
        'config.toml, line 2: alarms.quorum.tell: Ignored: renamed to "notify", which is also set. Remove this setting.'
    ]


def test_variables_override_the_file(tmp_path: Path) -> None:
    # GIVEN a file and variables WHEN loaded THEN the valid variables win
    config, problems = read(
        tmp_path,
        'theme = "light"\nfps = 5',
        DNET_TUI_THEME="dark",
        DNET_TUI_ASCII="1",
        DNET_TUI_READONLY="yes",
        DNET_TUI_FPS="x",
        DNET_TUI_MOUSE="off",
    )
    assert (config.theme, config.ascii, config.readonly, config.mouse, config.fps) == ("dark", "yes", True, False, 5)
    assert problems == ['DNET_TUI_FPS: Expected a number from 1 to 30, not "x".']


@pytest.mark.parametrize(
    ("name", "value", "refused"),
    [
        ("DNET_TUI_READONLY", "y", True),
        ("DNET_TUI_READONLY", " TRUE ", True),
        ("DNET_TUI_READONLY", "n", False),
        ("DNET_TUI_READONLY", "", False),
        (
            "DNET_TUI_READONLY",
            "ja",
            'Changes are refused because of DNET_TUI_READONLY: Expected true or false, not "ja".',
        ),
        (
            "DNET_TUI_READ_ONLY",
            "1",
            "Changes are refused because of DNET_TUI_READ_ONLY: Unknown variable; use DNET_TUI_READONLY.",
        ),
        ("dnet_tui_readonly", "true", True),
        ("DNET_TUI_LOOK", "1", False),
    ],
)
def test_readonly_variable_is_parsed_or_fails_closed(
    tmp_path: Path, name: str, value: str, refused: bool | str
) -> None:
    assert load(tmp_path / "config.toml", {name: value})[0].effective_readonly(False) == refused


ADDRESSES = """
[contexts.default]
mark = "staging"
[contexts."ssh://ops@Mgr1/"]
mark = "production"
[contexts."tcp://10.0.0.5"]
readonly = true
[contexts."/run/eu.sock"]
label = "eu"
[contexts.prod]
label = "Prod"
"""


@pytest.mark.parametrize(
    ("host", "marks"),
    [
        ("ssh://ops@mgr1", ContextSettings(mark="production")),
        ("ssh://root@MGR1:22", ContextSettings(mark="production")),
        ("ssh://ops@mgr1:2222", ContextSettings(mark="staging")),
        ("tcp://10.0.0.5:2375/", ContextSettings(readonly=True)),
        ("10.0.0.5", ContextSettings(readonly=True)),
        ("unix:///run/eu.sock", ContextSettings(label="eu")),
        ("tcp://10.0.0.6:2375", ContextSettings(mark="staging")),
    ],
)
def test_engines_without_a_context_are_marked_by_their_address(
    tmp_path: Path, host: str, marks: ContextSettings
) -> None:
    # GIVEN entries by address WHEN -H or DOCKER_HOST names an engine THEN its entry applies, else that of default
    config, problems = read(tmp_path, ADDRESSES)
    assert problems == []
    assert config.marks(resolve(host, None, {}, tmp_path)) == marks
    assert config.marks(resolve(None, None, {"DOCKER_HOST": host}, tmp_path)) == marks


def test_a_context_has_the_guards_of_its_name_and_of_its_address(tmp_path: Path) -> None:
    # GIVEN entries for both a context and its address THEN both apply
    config, _ = read(tmp_path, ADDRESSES)
    spec = EndpointSpec("tcp://10.0.0.5:2375", "prod")
    assert config.marks(spec) == ContextSettings(readonly=True, label="Prod")
    assert config.marks(EndpointSpec("tcp://10.0.0.7:2375", "other")) == ContextSettings()
    # AND context names are case-insensitive
    assert config.marks(EndpointSpec("tcp://10.0.0.7:2375", "PROD")) == ContextSettings(label="Prod")


def test_a_socket_is_marked_by_each_of_its_paths(tmp_path: Path) -> None:
    # GIVEN a folder with two names, as /run and /var/run WHEN one is marked THEN the other is
    (tmp_path / "run").mkdir()
    (tmp_path / "var").symlink_to("run")
    config, _ = read(tmp_path, f'[contexts."{tmp_path}/var/d.sock"]\nreadonly = true')
    assert config.marks(EndpointSpec(f"unix://{tmp_path}/run/d.sock")).readonly


def test_invalid_address_fails_closed(tmp_path: Path) -> None:
    # GIVEN a mark for an invalid address WHEN loaded THEN changes are refused: it may mean this engine
    config, problems = read(tmp_path, '[contexts."tpc://10.0.0.5"]\nmark = "production"')
    assert problems[0].startswith(
        "config.toml, line 1: contexts.tpc://10.0.0.5: The entry specifies tpc://10.0.0.5, but "
    )
    assert config.readonly_reason


def test_the_sample_changes_nothing(tmp_path: Path) -> None:
    # GIVEN the sample of `dnet-tui config --sample`, copied whole WHEN loaded THEN all is as without a file
    text = SAMPLE.read_text(encoding="utf-8")
    assert read(tmp_path, text) == (Settings(), [])
    # AND a setting appended to it applies
    assert read(tmp_path, f"{text}readonly = true\n") == (Settings(readonly=True), [])


def test_the_sample_shows_every_setting(tmp_path: Path) -> None:
    # GIVEN the sample with all its settings uncommented WHEN loaded THEN nothing is wrong with it, its keys included
    config, problems = read(tmp_path, settings_of_sample())
    assert (problems, keymap_of(config)[1]) == ([], [])
    # AND those above the tables are the defaults, and none is missing
    table = tomllib.loads(settings_of_sample())
    names = {field.name for field in fields(Settings)} - {"readonly_reason", "context_urls", "swarm"}
    assert table.keys() == names
    assert (
        replace(
            config,
            contexts={},
            swarms={},
            keys={},
            nodes={},
            aliases={},
            managed_by={},
            columns={},
            commands={},
            alarms=Settings().alarms,
        )
        == Settings()
    )
    assert {name for node in table["nodes"].values() for name in node} == {one.name for one in fields(NodeMapping)}
    assert config.contexts["prod-eu"].mark == "production"


@pytest.mark.parametrize("heading", SECTIONS)
def test_the_sample_shows_the_declared_settings(heading: str) -> None:
    name, _, placeholder = heading.partition(".")
    table = tomllib.loads(settings_of_sample())[name]
    entries = [entry for entry in table.values() if isinstance(entry, dict)] if placeholder else [table]
    shown = {name for entry in entries for name, value in entry.items() if not isinstance(value, dict)}
    left_out = {"swarms.ID": {"readonly", "via_swarm"}, "alarms.RULE": {"tell"}}  # shown for a context; an old name
    assert shown == SECTIONS[heading][0].keys() - left_out.get(heading, set())


@pytest.mark.parametrize("name", [name for name, one in declared(Settings).items() if one.has_variable])
def test_a_declared_variable_is_read(tmp_path: Path, name: str) -> None:
    variable = f"DNET_TUI_{name.upper()}"
    assert read(tmp_path, "", **{variable: str(declared(Settings)[name].default)}) == (Settings(), [])
    assert read(tmp_path, "", **{variable: "\x01"})[1][0].startswith(f"{variable}: Expected")


def test_the_example_names_every_alarm_rule() -> None:
    text = (Path(__file__).parents[4] / "tui/config/config.example.toml").read_text(encoding="utf-8")
    listed = text.partition(":alarms lists them and their rules:")[2].partition(".\n")[0].replace("#", "")
    assert [name.strip() for name in listed.split(",")] == [rule.id for rule in RULES]


def test_examples_in_the_manual_are_valid(tmp_path: Path) -> None:
    text = (Path(__file__).parents[4] / "docs" / "configuration.md").read_text(encoding="utf-8")
    config, problems = read(tmp_path, "".join(re.findall(r"```toml\n(.*?)```", text, re.DOTALL)))
    assert (problems, keymap_of(config)[1]) == ([], [])
    assert config.swarms["k3w9q1x7mz0vbn2c5t8d4r6hs"].readonly


_VALUES = st.recursive(
    st.text(max_size=8) | st.integers() | st.booleans() | st.floats(allow_nan=False),
    lambda inner: st.lists(inner, max_size=3) | st.dictionaries(st.text(max_size=8), inner, max_size=3),
    max_leaves=8,
)


@given(
    st.dictionaries(
        st.sampled_from(
            [
                "theme",
                "color",
                "ascii",
                "mouse",
                "fps",
                "keymap",
                "keys",
                "contexts",
                "nodes",
                "aliases",
                "commands",
                "other",
            ]
        ),
        _VALUES,
        max_size=5,
    )
)
def test_arbitrary_tables_never_raise(table: dict[str, object]) -> None:
    # GIVEN any table that TOML may give WHEN read THEN there is always a configuration
    from tui.config.settings import _SettingsReader

    assert isinstance(_SettingsReader().config(table), Settings)


@pytest.mark.parametrize("where", ['[["services"]]', "[{}]"])
def test_a_nested_value_among_list_names_is_reported(tmp_path: Path, where: str) -> None:
    _, [problem] = read(tmp_path, f'[commands.scan]\nrun = ["true"]\nwhere = {where}\n')
    assert "Expected names of list views" in problem
