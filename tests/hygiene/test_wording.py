"""Keeps the project in standard English: no words of its former dialect, unique class names, working links."""

import ast
import re
from collections import defaultdict
from pathlib import Path

import pytest

ROOT = Path(__file__).parents[2]
PRODUCT = sorted(path for package in ("backends", "tui") for path in (ROOT / package).rglob("*.py"))
PAGES = sorted([*ROOT.glob("*.md"), *ROOT.glob("docs/**/*.md")])
TOOLS = sorted(path for folder in ("tests", "scripts", "screenshots") for path in (ROOT / folder).rglob("*.py"))

#: Pattern → the term to use instead.
BANNED = {
    "mend(s|ed|ing)?": "fix",
    "rang": "fired",
    "judg(e|es|ed|ing)": "check, evaluate",
    "entrances?": "access method",
    "patience": "timeout",
    "deaf": "unresponsive",
    "crew": "pool",
    "doors?": "sender, endpoint",
    "desks?": "harness, controller",
    "packet filters?": "firewall",
    "hardware address(es)?": "MAC address",
    "virtual address(es)?": "virtual IP",
    "first picture": "first paint",
    "last words": "last log lines",
    "row 0": "header",
    "swarm links?": "relay service",
}
_BANNED = re.compile(rf"\b({'|'.join(BANNED)})\b")
#: Released JSON fields, IDs and stored texts, which must keep their names. They are only allowed in quotes.
_RELEASED = re.compile(
    r"""["`](Swarm link(: \w*)?|swarm_link|mend|mend_on|join\.mend|(join\.)?mend-(\d|\{number\})|rang)["`]"""
)


def banned_words(line):
    """Returns the banned words of a line, including those inside snake_case and CamelCase names."""
    words = re.sub(r"(?<=[a-z])(?=[A-Z])|_", " ", _RELEASED.sub("", line)).lower()
    return [match.group() for match in _BANNED.finditer(words)]


@pytest.mark.parametrize(
    ("line", "expected"),
    [
        ("copy the mend", ["mend"]),
        ("_PATIENCE = FirstPicture()", ["patience", "first picture"]),
        ('record["mend_on"]', []),
        ("recommend a range", []),
    ],
)
def test_banned_words_are_detected(line, expected):
    assert banned_words(line) == expected


def test_no_file_uses_a_banned_word():
    hits = [
        f"{path.relative_to(ROOT)}:{number}: {word}"
        for path in (*PRODUCT, *TOOLS, *PAGES)
        if path != Path(__file__) and banned_words(f"{path.stem}\n{path.read_text()}")  # quicker than line by line
        for number, line in enumerate([path.stem, *path.read_text().splitlines()])
        for word in banned_words(line)
    ]
    assert hits == [], f"use the usual terms: {BANNED}"


def test_class_names_are_unique():
    # Nested classes are qualified by their owner, like Textual's ``Button.Pressed``.
    modules = defaultdict(list)
    for path in PRODUCT:
        for name in re.findall(r"^class _*(\w+)", path.read_text(), re.M):
            modules[name].append(str(path.relative_to(ROOT)))
    assert len(modules) > 500
    assert {name: paths for name, paths in modules.items() if len(paths) > 1} == {}


_SCOPES = (ast.FunctionDef, ast.AsyncFunctionDef, ast.Lambda, ast.ListComp, ast.SetComp, ast.DictComp, ast.GeneratorExp)


def vague_variables(source):
    """Returns the first line and the name of each ``one``, ``found`` or ``made`` that is used on over two lines."""
    lines = defaultdict(list)

    def visit(node, owners):
        if isinstance(node, _SCOPES):
            owners = owners | dict.fromkeys(bound_names(node), node)
        name = node.id if isinstance(node, ast.Name) else node.arg if isinstance(node, ast.arg) else None
        if name in ("one", "found", "made") and name in owners:
            lines[owners[name], name].append(node.lineno)
        for child in ast.iter_child_nodes(node):
            visit(child, owners)

    visit(ast.parse(source), {})
    return [(min(numbers), name) for (_, name), numbers in lines.items() if max(numbers) - min(numbers) >= 2]


def bound_names(scope):
    for child in ast.iter_child_nodes(scope):
        if isinstance(child, ast.arg):
            yield child.arg
        elif isinstance(child, ast.Name) and isinstance(child.ctx, ast.Store):
            yield child.id
        elif not isinstance(child, _SCOPES):
            yield from bound_names(child)


def test_vague_variables_are_detected():
    assert vague_variables("def f():\n    found = []\n    g()\n    return found") == [(2, "found")]
    assert vague_variables("def f():\n    g(one for one in a)\n    g()\n    g(one for one in b)") == []


def test_variables_with_a_long_scope_have_a_noun():
    sources = {path.relative_to(ROOT): path.read_text() for path in PRODUCT}
    candidates = {path: text for path, text in sources.items() if re.search(r"\b(one|found|made)\b", text)}
    assert [f"{path}:{line}: {name}" for path, text in candidates.items() for line, name in vague_variables(text)] == []


def anchors(page):
    headings = re.findall(r"^#+ (.+)$", page.read_text(), re.M)
    return {re.sub(r"[^\w -]", "", heading.lower()).replace(" ", "-") for heading in headings}


@pytest.mark.parametrize("page", PAGES, ids=lambda page: page.name)
def test_links_and_pictures_exist(page):
    broken = []
    for link in re.findall(r"\]\(([^):\s]+)\)", page.read_text()):
        file, _, anchor = link.partition("#")
        target = page.parent / file if file else page
        if not target.exists() or (anchor and anchor not in anchors(target)):
            broken.append(link)
    assert broken == []
