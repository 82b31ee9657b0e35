"""Commands that are shown or copied are built from argument lists, and quoted by ``backends.util.quoting`` alone."""

from __future__ import annotations

import ast
import re
from collections.abc import Iterator

import pytest

from tests.hygiene.test_rules import PACKAGES, ROOT, python_files

#: Modules that quote for a POSIX shell that dnet-tui starts itself, or to find places in a typed line.
OWN_QUOTING = {
    "backends/util/quoting.py",
    "backends/change/cli/words.py",
    "backends/operations/disk_usage.py",
    "backends/operations/port_forwards.py",
    "backends/nodes/debug_tools.py",
    "backends/operations/joining/machine.py",
    "backends/operations/joining/probers.py",
    "backends/nodes/host.py",
    "backends/nodes/local_machine.py",
    "backends/nodes/ssh/engine_access.py",
    "tui/headless/execute/exec_nodes.py",
    "tui/headless/plan.py",
}
#: Expressions that are quoted already.
QUOTED = re.compile(r"quoting\.|command_line\(|quoted_|plan\.redacted_command$")
#: Stands for an interpolated value that is not quoted.
VALUE = "\0"
_VERBS = "run|exec|cp|rm|rmi|logs|inspect|start|stop|restart|kill|unpause|port|login|pull|create|events|tag"
_NOUNS = f"service|network|node|swarm|stack|volume|image|container|secret|config|{VALUE}"
_PROGRAMS = (
    f"docker (?:{_VERBS}|(?:{_NOUNS}) (?!(?:is|has|needs|requires) )[a-z-]+|-H)"
    "|dnet-tui (?:-H|trace|exec|cp|do|forward|capture|flows|check)"
    "|ssh(?= -)|ssh-keygen|ssh-add|ssh-copy-id|scp|iptables|ip6tables|nft|ufw|firewall-cmd|nsenter"
    "|sysctl -w|ethtool|ip (?:link|route|neigh|addr)|bridge fdb|modprobe|systemctl|usermod|chmod|chown"
)
#: A program, then options with their values and one more word, up to a value.
COMMAND = re.compile(
    rf"(?<![\w-])(?:{_PROGRAMS})(?: -\S+(?: (?!on )[^\s{VALUE}-]+)?| (?:set|get|show|replace|del|add|\d+))* \S*{VALUE}"
)
#: A program, and later in the same line of source a value or the end of a string that goes on.
MENTION = re.compile(f"(?:{_PROGRAMS.replace(VALUE, '[{][^}]*[}]')})" + r"""[^\n]*(?:\{|"\s*(?:\+|f"))""")


def _text(node: ast.expr) -> str:
    """Returns the text of an f-string or of a sum of strings."""
    if isinstance(node, ast.Constant):
        return str(node.value)
    if isinstance(node, ast.JoinedStr):
        return "".join(map(_text, node.values))
    if isinstance(node, ast.BinOp) and isinstance(node.op, ast.Add):
        return _text(node.left) + _text(node.right)
    value = node.value if isinstance(node, ast.FormattedValue) else node
    return "quoted" if QUOTED.match(ast.unparse(value)) else VALUE


def unquoted(source: str) -> Iterator[int]:
    """Yields the lines on which a value is put into a command as it is."""
    if not MENTION.search(source):  # parsing every module is slow
        return
    for node in ast.walk(ast.parse(source)):
        if isinstance(node, ast.JoinedStr | ast.BinOp) and COMMAND.search(_text(node)):
            yield node.lineno


def sources() -> Iterator[tuple[str, str]]:
    for path in python_files(*PACKAGES):
        if not {"demo", "on_node"} & {*path.parts}:
            yield str(path.relative_to(ROOT)), path.read_text()


@pytest.mark.parametrize(
    ("source", "refused"),
    [
        ('f"docker service update --env-add NO_PROXY={others} web"', True),
        ('f"Try docker network rm {name} first."', True),
        ('"docker logs " + name', True),
        ('f"iptables -t nat -D {rule}"', True),
        ("f\"Try {command_line('docker network rm', name)} first.\"", False),
        ('f"docker service update removes the port {port}."', False),
    ],
)
def test_rule_distinguishes_commands_from_messages(source: str, refused: bool) -> None:
    assert bool(list(unquoted(source))) is refused


def test_no_value_is_put_into_a_command_unquoted() -> None:
    # Use command_line("docker service logs", name).
    checked = ((name, source) for name, source in sources() if name != "backends/nodes/debug_tools.py")  # runs its own
    assert [f"{name}:{line}" for name, source in checked for line in unquoted(source)] == []


def test_only_one_quoting_function_is_used() -> None:
    # Use quoting.join or quoting.quote: shlex leaves control characters as they are.
    own = re.compile(r"\bshlex\.(?:join|quote)\b[(,]|from shlex import")
    assert [name for name, source in sources() if own.search(source) and name not in OWN_QUOTING] == []
