"""Nothing decides by the wording of one of our own messages: the producer passes a field instead."""

import ast
import re
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.hygiene.test_rules import PACKAGES, ROOT

#: The folders, modules and definitions that match text, by what they read.
ALLOWED = {
    "errors and output of the docker CLI and Compose, and our exact copies of Go's number errors": """
        change/compose/load change/compose/variables change/compose/stack_meaning
        change/stack/compose_ change/stack/compile.py:intercept change/service/ports.py:_long_number
        forms/validation.py:_short""",
    "messages of the engine": """
        engine/responses model/wire/ change/run/progress change/run/one_off.py operations/files/writing
        timeline/deploys.py:_status_steps timeline/nodes.py:_add_current_state state/placement.py:_cluster_volumes
        pages/layers logs/feed data/uses.py:_has_started""",
    "the kernel, firewalls and tools on a node": """
        on_node/ diagnosis/firewall/ trace/suspects.py:length_filtered ip_routes_text nodes/volumes/container
        files/swarm_files joining/ports ssh/engine_access trace/pair.py:Pair volumes/copier.py:Copier""",
    "logs, and the labels of proxies": """
        timeline/host_logs timeline/log_messages timeline/failures url/gather url/logged url/scheme
        state/exits why/stages/ why/log/""",
    "exceptions of Python and of libraries": """
        util/errors ssh/attempt ssh/keys transport/tls url/http stack/limits config/settings.py:_parse""",
    "command lines and their syntax, and what the user supplies": """
        cli/words actions/line/ actions/copy_line util/time_input swarm/compile.py:_pem tables/journal.py:_change
        headless/do.py:_show_secrets headless/completion backends/demo/""",
    "any text, to hide secrets": "util/redaction/ recording/redacting",
    "stored files": "run/journal.py:_migrated stack/revisions.py:_migrated recording/lock",
    "our own text, only to shorten it to one row": "screens/helper_consent text/names.py",
}
_MESSAGE = re.compile(
    r"(^|_)(message|hint|note|title|reason|label|summary|suggestion|problem|cause|warning|detail|what|why|origin|fix"
    r"|verdict|advice|evidence)$"
)
#: Names for text that another program wrote, and for result codes.
_FOREIGN = re.compile(r"(^|_)(original|errors?|stderr|stdout|output|rejection|result)$")
_TEXT_METHODS = {"startswith", "endswith", "removeprefix", "removesuffix", "replace", "find", "index", "count"}
_TEXT_METHODS |= {"split", "rsplit", "partition", "rpartition"}
_PATTERN_METHODS = {"search", "match", "fullmatch", "findall", "finditer", "sub"}
_PHRASE = re.compile(r"[A-Za-z]{2} | \(?[A-Za-z]{2}")


def _literals(node: ast.AST, constants: dict[str, ast.expr]) -> list[str]:
    match node:
        case ast.Constant(str(text)):
            return [text]
        case ast.JoinedStr(parts) | ast.Tuple(parts) | ast.Set(parts) | ast.List(parts):
            return [text for part in parts for text in _literals(part, constants)]
        case ast.Call(ast.Attribute(attr="compile") | ast.Name("lazy_pattern"), [pattern, *_]):
            return _literals(pattern, constants)
        case ast.Name(name) if name in constants:
            return _literals(constants[name], {})
    return []


def _name(node: ast.AST) -> str:
    """Returns the name of the variable or field that a text comes from."""
    match node:
        case ast.Name(name) | ast.Attribute(attr=name):
            return name
        case ast.Call(ast.Name("str"), [ast.Name("error" | "refused" | "failure" | "problem")]):
            return "message"
        case ast.Call(ast.Attribute(inner)) | ast.Subscript(inner, ast.Slice()) | ast.BinOp(inner):
            return _name(inner)
    return ""


def _reads_wording(node: ast.AST, constants: dict[str, ast.expr]) -> bool:
    match node:
        case ast.Compare(subject, [ast.Eq() | ast.NotEq()], [other]) | ast.Compare(
            subject, [ast.In() | ast.NotIn()], [ast.Tuple() | ast.Set() as other]
        ):
            # A named constant survives rewording, and one or two words are usually the name of a state.
            words = max((len(re.findall("[a-z]{2,}(?: |$)", text)) for text in _literals(other, {})), default=0)
            name = _name(subject)
            is_message = _MESSAGE.search(name) and name not in ("what", "origin", "detail")  # these also hold IDs
            return words > (0 if is_message else 2) and not _FOREIGN.search(name)
        case ast.Compare(needle, [ast.In() | ast.NotIn()], [subject]):
            pass
        case ast.Call(ast.Attribute(ast.Name("re"), method), [needle, *rest]) if method in _PATTERN_METHODS:
            subject = rest[method == "sub"]
        case ast.Call(ast.Attribute(needle, method), [_, *_] as rest) if method in _PATTERN_METHODS:
            subject = rest[method == "sub"]
        case ast.Call(ast.Attribute(subject, method), [needle, *_]) if method in _TEXT_METHODS:
            if _MESSAGE.search(_name(subject)) and "partition" in method and " " in "".join(_literals(needle, {})):
                return True
        case _:
            return False
    wording = re.compile("[A-Za-z]{2}") if _MESSAGE.search(_name(subject)) else _PHRASE
    return not _FOREIGN.search(_name(subject)) and any(map(wording.search, _literals(needle, constants)))


def _readers(source: str) -> Iterator[tuple[str, str]]:
    """Yields (top-level name, expression) for each match against a phrase, or against a word of a message."""
    body = ast.parse(source).body
    constants = {ast.unparse(each.targets[0]): each.value for each in body if isinstance(each, ast.Assign)}
    for definition in body:
        for node in ast.walk(definition):
            if isinstance(node, ast.Compare | ast.Call) and _reads_wording(node, constants):
                yield getattr(definition, "name", ""), ast.unparse(node)


def readers_in(root: Path) -> list[str]:
    paths = sorted(path for package in PACKAGES for path in (root / package).rglob("*.py"))
    return [f"{path.relative_to(root)}:{name} {code}" for path in paths for name, code in _readers(path.read_text())]


def test_only_the_listed_places_match_text() -> None:
    readers = readers_in(ROOT)
    allowed = {
        place: [each for each in readers if f"/{place}" in f"/{each.split()[0]}"]
        for place in " ".join(ALLOWED.values()).split()
    }

    assert sorted(set(readers).difference(*allowed.values())) == []
    assert [place for place, found in allowed.items() if not found] == [], "no longer needed"


@pytest.mark.parametrize(
    ("source", "is_flagged"),
    [
        ('undo.note.startswith("none")', True),
        ('"ip_vs" in fault.message', True),
        ('f"port {port}" in fault.message.lower()', True),
        ('" waits for " in change.status', True),
        ('str(result).startswith("no replica of")', True),
        ('finding.message.partition("; ")', True),
        ('image == "pulls the image"', True),
        ('value.label == "replicas"', True),
        ('"stopped" in str(error)', True),
        ('_OFFER = re.compile("run (.*)")\n_OFFER.search(error.suggestion)', True),
        ('_UNKNOWN = "Its progress is unknown: "\ntext.startswith(_UNKNOWN)', True),
        ('"out of sequence" in error.original', False),
        ("name in outcome.message", False),
        ('task.state == "running"', False),
        ('link.problem.removesuffix(".")', False),
    ],
)
def test_what_is_flagged(source: str, is_flagged: bool) -> None:
    assert any(_readers(source)) == is_flagged
