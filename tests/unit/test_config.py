"""The configuration file and its variables."""

from __future__ import annotations

import re
import tomllib
from dataclasses import fields, replace
from pathlib import Path

import pytest
from hypothesis import given
from hypothesis import strategies as st

from backends.contexts import EndpointSpec, resolve
from backends.state.alarms import RULES
from tui.config import ContextSettings, NodeSettings, Settings, keymap_of, load
from tui.headless.config import SAMPLE


def settings_of_sample() -> str:
    """The sample without the ``#`` in front of its settings."""
    return re.sub(r"^#(?=\S)", "", SAMPLE.read_text(encoding="utf-8"), flags=re.MULTILINE)


def read(tmp_path: Path, text: str, **environ: str) -> tuple[Settings, list[str]]:
    path = tmp_path / "config.toml"
    path.write_text(text)
    config, problems = load(path, environ)
    return config, [str(problem).replace(f"{tmp_path}/", "") for problem in problems]


def test_no_file_is_all_defaults(tmp_path: Path) -> None:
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
        nodes={"worker-1": NodeSettings(host="10.0.0.21", user="ops", port=2222, jump="ops@gate:22,[fe80::1]:2200")},
    )


@pytest.mark.parametrize(
    ("text", "problem"),
    [
        (
            'theme = "drak"',
            'line 2: theme: It takes one of "auto", "dark", "light", "ansi", not "drak". Did you mean dark?',
        ),
        ("theme = 1", 'line 2: theme: It takes one of "auto", "dark", "light", "ansi", not 1.'),
        ('ascii = "maybe"', 'line 2: ascii: It takes true, false or "auto", not "maybe".'),
        ("mouse = 1", "line 2: mouse: It takes true or false, not 1."),
        ("fps = 100", "line 2: fps: It takes a number from 1 to 30, not 100."),
        ("fps = true", "line 2: fps: It takes a number from 1 to 30, not true."),
        ("keys = 1", "line 2: keys: It is a table: write [keys]."),
        (
            "[keys]\nlogs = 1",
            'line 3: keys.logs: It takes a key or a list of keys, such as "x" or ["x", "^x"].',
        ),
        (
            '[keys]\nlogs = "foo"',
            "line 3: keys.logs: 'foo' is no key; write one like x, ^l, F2 or esc.",
        ),
        ("contexts = 1", "line 2: contexts: It is a table: write [contexts.NAME]."),
        ("[contexts]\na = 1", "line 3: contexts.a: It is a table: write [contexts.a]."),
        (
            '[contexts.a]\nmark = "prod"',
            'line 3: contexts.a.mark: It takes one of "", "production", "staging", not "prod".'
            " Did you mean production?",
        ),
        (
            "[contexts.a]\nmarks = 1",
            "line 3: contexts.a.marks: There is no such setting; it is written mark, in [contexts.NAME].",
        ),
        (
            '[contexts.a]\nlabel = "a\\nb"',
            'line 3: contexts.a.label: It takes a text on one line, not "a\nb".',
        ),
        (
            '[nodes.a]\nhost = "-oProxyCommand=x"',
            'line 3: nodes.a.host: It takes one word, not "-oProxyCommand=x".',
        ),
        ('[nodes.a]\nuser = "a b"', 'line 3: nodes.a.user: It takes one word, not "a b".'),
        ("[nodes.a]\nport = 0", "line 3: nodes.a.port: It takes a number from 1 to 65535, not 0."),
        (
            '[nodes.a]\njump = "gate:x"',
            'line 3: nodes.a.jump: It takes hosts like "user@gate:2222", several with commas, not "gate:x".',
        ),
    ],
)
def test_what_is_wrong_says_what_would_be_right(tmp_path: Path, text: str, problem: str) -> None:
    # GIVEN a file with one mistake and one setting that is right
    config, problems = read(tmp_path, f"readonly = true\n{text}")
    # WHEN loaded THEN the sentence names file and key, the default is used there, and the rest holds
    assert problems == [f"config.toml, {problem}"]
    assert config.readonly
    assert (config.theme, config.ascii, config.mouse, config.fps, config.keys) == ("auto", "auto", True, 10, {})


def test_an_unknown_setting_names_those_that_are(tmp_path: Path) -> None:
    # GIVEN a setting that is none WHEN loaded THEN the nearest is named
    _, problems = read(tmp_path, 'themes = "dark"')
    assert problems[0].startswith("config.toml, line 1: themes: There is no such setting; there are theme, color, ")
    assert problems[0].endswith("Did you mean theme?")


NO_VALUE = (
    "It is not TOML: Invalid value; texts stand in quotes, yes and no are true and false. The whole file is ignored."
)
NOT_READONLY = "There is no such setting; it is written readonly, above all tables or in [contexts.NAME]."
NOT_MARK = "There is no such setting; it is written mark, in [contexts.NAME]."
#: Misspelled guards, each with the place that the error names.
MEANT = [
    (
        "readonly = yes",
        f"line 1: {NO_VALUE}",
    ),
    ('theme = "dark\nreadonly = true', "line 1: It is not TOML: A quote is not closed. The whole file is ignored."),
    (
        "readonly = “true”",
        "line 1: It is not TOML: Invalid value; texts stand in quotes, yes and no are true and false"
        " (there is a left double quotation mark in it). The whole file is ignored.",
    ),
    ('x = """\nreadonly = true\n', "line 3: It is not TOML: Unterminated string. The whole file is ignored."),
    ('\nreadonly = "true"', 'line 2: readonly: It takes true or false, not "true".'),
    ("readonly = 1", "line 1: readonly: It takes true or false, not 1."),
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
    ('[contexts.a]\nreadonly = "yes"', 'line 2: contexts.a.readonly: It takes true or false, not "yes".'),
    (
        '[contexts.a]\nmark = "Production"',
        'line 2: contexts.a.mark: It takes one of "", "production", "staging", not "Production".'
        " Did you mean production?",
    ),
    ("[contexts.a]\nmark = true", 'line 2: contexts.a.mark: It takes one of "", "production", "staging", not true.'),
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
    ("[contexts]\nreadonly = true", "line 2: contexts.readonly: It is a table: write [contexts.NAME]."),
    ('[contexts]\ndefault = "read-only"', "line 2: contexts.default: It is a table: write [contexts.default]."),
    ('[contexts."*"]\nmark = "staging"', "line 1: contexts.*: No docker context can have this name."),
    (
        '[contexts."unix:/run/a.sock"]\nreadonly = true',
        "line 1: contexts.unix:/run/a.sock: It needs :// behind the scheme.",
    ),
    ('[[contexts]]\nname = "a"\nmark = "production"', "line 1: contexts: It is a table: write [contexts.NAME]."),
]


@pytest.mark.parametrize(("text", "where"), MEANT)
def test_a_guard_that_is_not_understood_is_closed(tmp_path: Path, text: str, where: str) -> None:
    # GIVEN a file in which somebody guarded an engine, with a mistake
    config, problems = read(tmp_path, text)
    # WHEN loaded THEN changes are refused, and the sentence names file and line
    assert problems == [f"config.toml, {where}"]
    assert config.effective_readonly(False) == f"Changes are refused because of {tmp_path}/config.toml, {where}"


@pytest.mark.parametrize("table", ["context", "Contexts", "profiles"])
def test_a_guard_in_a_table_that_is_none_is_closed(tmp_path: Path, table: str) -> None:
    # GIVEN a mark in a table of another name WHEN loaded THEN changes are refused
    config, problems = read(tmp_path, f'[{table}.prod]\nmark = "production"')
    assert problems[0].startswith(f"config.toml, line 1: {table}: There is no such setting; there are theme, ")
    assert config.misread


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
def test_other_faults_only_warn(tmp_path: Path, text: str) -> None:
    # GIVEN a fault that has nothing to do with guards WHEN loaded THEN it is said, and changes are made
    config, problems = read(tmp_path, text)
    assert problems
    assert config.effective_readonly(False) is False


def test_a_byte_order_mark_is_accepted(tmp_path: Path) -> None:
    # GIVEN a file as an editor of Windows saves it WHEN loaded THEN it holds
    path = tmp_path / "config.toml"
    path.write_bytes('\ufeffreadonly = true\r\n[contexts.a]\r\nmark = "staging"\r\n'.encode())
    config, problems = load(path, {})
    assert (config.readonly, config.contexts["a"].mark, problems) == (True, "staging", ())


def test_what_is_no_toml_is_said(tmp_path: Path) -> None:
    # GIVEN a file that is no TOML WHEN loaded THEN all defaults, and nothing is changed
    config, problems = read(tmp_path, "theme = \nx")
    assert config == Settings(misread=config.misread)
    assert problems == [f"config.toml, line 1: {NO_VALUE}"]


@pytest.mark.parametrize(
    ("data", "line"),
    [("readonly = true\n".encode("utf-16"), 1), ('readonly = true\nx = "b\xfcro"\n'.encode("latin-1"), 2)],
)
def test_another_encoding_is_said(tmp_path: Path, data: bytes, line: int) -> None:
    # GIVEN a file in UTF-16, or in an old code page WHEN loaded THEN the sentence names the line, and guards are closed
    path = tmp_path / "config.toml"
    path.write_bytes(data)
    config, problems = load(path, {})
    assert str(problems[0]) == f"{path}, line {line}: It is not UTF-8; save it as UTF-8."
    assert config.misread


def test_what_cannot_be_read_closes_the_guards(tmp_path: Path) -> None:
    # GIVEN a folder where the file should be, a link to nothing, and a name that was given for no file
    link, none = tmp_path / "link.toml", tmp_path / "none.toml"
    link.symlink_to(tmp_path / "gone.toml")
    for path, environ, text in (
        (tmp_path, {}, "cannot be read"),
        (link, {}, "a link to a file that does not exist"),
        (none, {"DNET_TUI_CONFIG": str(none)}, f"There is no file {none}."),
    ):
        # WHEN loaded THEN a sentence says so, and nothing is changed
        config, problems = load(path, environ)
        assert text in problems[0].text
        assert config.misread


def test_alarms_are_set_by_rule(tmp_path: Path) -> None:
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
    config, problems = read(tmp_path, text)
    rules = {rule.id: rule for rule in config.alarms.rules}
    # THEN these differ, what is wrong has its default, and all other rules have theirs
    assert (rules["replicas"].wait, rules["replicas"].channels, rules["replicas"].off) == (
        120.0,
        ("command",),
        ("test_*",),
    )
    assert rules["leader"].is_off
    assert (rules["node-down"].wait, rules["node-down"].channels) == (10.0, ("bell",))
    assert rules["quorum"] in RULES
    assert problems == [
        'config.toml, line 11: alarms.node-down.for: It takes a time such as "30s", "5m" or "1h", not "soon".'
    ]
    assert not config.misread


@pytest.mark.parametrize(
    ("text", "problem"),
    [
        ('[alarms.replica]\nfor = "5s"', "alarms.replica: There is no such setting; there are command, replicas, "),
        (
            '[alarms.quorum]\ntell = "bell"',
            'It takes a list of "bell", "message", "terminal", "command", not "bell".',
        ),
        ('[alarms.memory]\nfor = "5s"', "alarms.memory.for: There is no such setting; there are tell, off"),
        ('[alarms.quorum]\ntell = ["mail"]', 'not "mail".'),
        ('[alarms.quorum]\ntell = ["command"]', "It needs a program above, in [alarms]: command = "),
        ("[alarms.quorum]\noff = 1", "off: It takes true, or a list of names such as "),
        ('[alarms]\ncommand = "rm x"', "command: It takes a program and its arguments, such as "),
        ("alarms = true", "alarms: It is a table: write [alarms]."),
    ],
)
def test_a_mistake_in_an_alarm_is_one_sentence(tmp_path: Path, text: str, problem: str) -> None:
    config, problems = read(tmp_path, text)
    assert problem in "".join(problems)
    # THEN everything rings as if it was not there
    assert (len(problems), config.alarms.rules) == (1, RULES)


def test_variables_outrank_the_file(tmp_path: Path) -> None:
    # GIVEN a file and variables WHEN loaded THEN the variables hold where they are right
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
    assert problems == ['DNET_TUI_FPS: It takes a number from 1 to 30, not "x".']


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
            'Changes are refused because of DNET_TUI_READONLY: It takes true or false, not "ja".',
        ),
        (
            "DNET_TUI_READ_ONLY",
            "1",
            "Changes are refused because of DNET_TUI_READ_ONLY: There is no such variable; it is written"
            " DNET_TUI_READONLY.",
        ),
        ("dnet_tui_readonly", "true", True),
        ("DNET_TUI_LOOK", "1", False),
    ],
)
def test_the_variable_guards_as_well(tmp_path: Path, name: str, value: str, refused: bool | str) -> None:
    # GIVEN a variable WHEN loaded THEN it is understood, or closed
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
    # GIVEN entries by address WHEN an engine is named by -H or DOCKER_HOST THEN its own holds, else that of default
    config, problems = read(tmp_path, ADDRESSES)
    assert problems == []
    assert config.marks(resolve(host, None, {}, tmp_path)) == marks
    assert config.marks(resolve(None, None, {"DOCKER_HOST": host}, tmp_path)) == marks


def test_a_context_has_the_guards_of_its_name_and_of_its_address(tmp_path: Path) -> None:
    # GIVEN a context with an entry, whose engine has one as well WHEN asked THEN both hold
    config, _ = read(tmp_path, ADDRESSES)
    spec = EndpointSpec("tcp://10.0.0.5:2375", "prod")
    assert config.marks(spec) == ContextSettings(readonly=True, label="Prod")
    assert config.marks(EndpointSpec("tcp://10.0.0.7:2375", "other")) == ContextSettings()
    # AND a name in other letters is no way around them
    assert config.marks(EndpointSpec("tcp://10.0.0.7:2375", "PROD")) == ContextSettings(label="Prod")


def test_a_socket_is_marked_by_each_of_its_paths(tmp_path: Path) -> None:
    # GIVEN a folder with two names, as /run and /var/run WHEN one is marked THEN the other is
    (tmp_path / "run").mkdir()
    (tmp_path / "var").symlink_to("run")
    config, _ = read(tmp_path, f'[contexts."{tmp_path}/var/d.sock"]\nreadonly = true')
    assert config.marks(EndpointSpec(f"unix://{tmp_path}/run/d.sock")).readonly


def test_an_address_that_is_none_is_closed(tmp_path: Path) -> None:
    # GIVEN a mark for an address that makes no sense WHEN loaded THEN changes are refused: it may be this engine
    config, problems = read(tmp_path, '[contexts."tpc://10.0.0.5"]\nmark = "production"')
    assert problems[0].startswith("config.toml, line 1: contexts.tpc://10.0.0.5: The entry names tpc://10.0.0.5, and ")
    assert config.misread


def test_the_sample_changes_nothing(tmp_path: Path) -> None:
    # GIVEN the sample of `dnet-tui config --sample`, copied whole WHEN loaded THEN all is as without a file
    text = SAMPLE.read_text(encoding="utf-8")
    assert read(tmp_path, text) == (Settings(), [])
    # AND a setting that is written behind it holds
    assert read(tmp_path, f"{text}readonly = true\n") == (Settings(readonly=True), [])


def test_the_sample_shows_every_setting(tmp_path: Path) -> None:
    # GIVEN the sample with all its settings uncommented WHEN loaded THEN nothing is wrong with it, its keys included
    config, problems = read(tmp_path, settings_of_sample())
    assert (problems, keymap_of(config)[1]) == ([], [])
    # AND those above the tables are the defaults, and none is missing
    table = tomllib.loads(settings_of_sample())
    names = {field.name for field in fields(Settings)} - {"misread"}
    assert table.keys() == names
    assert (
        replace(config, contexts={}, keys={}, nodes={}, aliases={}, columns={}, commands={}, alarms=Settings().alarms)
        == Settings()
    )
    assert {name for node in table["nodes"].values() for name in node} == {one.name for one in fields(NodeSettings)}
    assert config.contexts["prod-eu"].mark == "production"


def test_the_example_names_every_alarm_rule() -> None:
    text = (Path(__file__).parents[2] / "tui" / "config.example.toml").read_text(encoding="utf-8")
    listed = text.partition(":alarms lists them and their rules:")[2].partition(".\n")[0].replace("#", "")
    assert [name.strip() for name in listed.split(",")] == [rule.id for rule in RULES]


def test_the_example_of_the_manual_is_right(tmp_path: Path) -> None:
    text = (Path(__file__).parents[2] / "docs" / "configuration.md").read_text(encoding="utf-8")
    config, problems = read(tmp_path, text.partition("```toml\n")[2].partition("```")[0])
    assert (problems, keymap_of(config)[1]) == ([], [])
    assert config.contexts["prod"].readonly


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
def test_no_table_raises(table: dict[str, object]) -> None:
    # GIVEN any table that TOML may give WHEN read THEN there is always a configuration
    from tui.config import _SettingsReader

    assert isinstance(_SettingsReader().config(table), Settings)
