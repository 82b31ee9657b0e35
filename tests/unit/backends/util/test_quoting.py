"""A real shell reads back exactly the arguments that were quoted, whatever they contain."""

from __future__ import annotations

import random
import subprocess
from pathlib import Path

from backends.change.cli.words import line_words
from backends.diagnosis.firewall.fixes import delete_command
from backends.diagnosis.firewall.ruleset import Chain, FirewallRule
from backends.util import quoting

PIECES = [*" '\"\\$`;&|<>()*?[]{}~#!=\n\r\t\x03\x15\x1b\x7fä", "$(touch x)", "; touch x;", "\x1b[201~", "a", "41", "$'"]


def arguments(script: str, folder: Path) -> list[str]:
    """Runs a script in which ``show`` prints its arguments; checks that nothing else has run."""
    prelude = 'show() { printf "%s\\0" "$@"; }\n'
    output = subprocess.run(["bash", "-c", prelude + script], cwd=folder, capture_output=True, check=True).stdout
    assert not list(folder.iterdir())
    return output.decode().split("\0")[:-1]


def test_a_shell_and_the_command_line_read_back_any_word(tmp_path: Path) -> None:
    rng = random.Random(0)
    words = ["".join(rng.choices(PIECES, k=rng.randrange(6))) for _ in range(400)]
    line = quoting.command_line("show", *words)
    assert all(character.isprintable() or character == "\n" for character in line)
    assert arguments(line, tmp_path) == words
    parsed = line_words(line)
    assert isinstance(parsed, tuple)
    assert [word.text for word in parsed[1:]] == words


def test_a_command_over_ssh_survives_both_shells(tmp_path: Path) -> None:
    line = quoting.over_ssh(["ops@a;b"], quoting.command_line("show", "$(touch x)", "a b"))
    assert arguments(f'ssh() {{ show "$1"; shift; eval "$*"; }}; {line}', tmp_path) == ["ops@a;b", "$(touch x)", "a b"]


def test_any_word_survives_ssh_and_plain_ones_stay_readable(tmp_path: Path) -> None:
    lines = [quoting.over_ssh(["w1"], quoting.command_line("show", f"a {piece}")) for piece in PIECES]
    script = "\n".join(['ssh() { shift; eval "$*"; }', *lines])
    assert arguments(script, tmp_path) == [f"a {piece}" for piece in PIECES]
    assert quoting.over_ssh(["w1"], "join --token '<token>'") == """ssh w1 "join --token '<token>'\""""


def test_the_comment_of_a_firewall_rule_is_not_run(tmp_path: Path) -> None:
    rule = FirewallRule(r'! -i br+ -m comment --comment "it\'s $(touch x) \"a\"" -j DROP')
    line = str(delete_command(Chain("iptables", "ip", "nat", "A;B", {}), rule))
    assert arguments(f"show {line}", tmp_path) == [
        *("iptables", "-t", "nat", "-D", "A;B", "!", "-i", "br+"),
        *("-m", "comment", "--comment", 'it\'s $(touch x) "a"', "-j", "DROP"),
    ]


def test_a_home_folder_is_left_to_the_shell() -> None:
    assert quoting.quote_path("~/my keys/id") == "~/'my keys/id'"
    assert quoting.quote_path("/a;b") == "'/a;b'"
