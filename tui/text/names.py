"""Shortens the names of Docker objects so that they stay recognizable, and distinct from each other."""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Container, Iterable, Mapping, Sequence
from functools import lru_cache
from itertools import accumulate, count, groupby, pairwise

from backends.util.lazy_pattern import lazy_pattern
from backends.util.sequences import common_prefix_length
from tui.text.clean import clean
from tui.text.fit import ELLIPSIS, cut_text, fit, head, width
from tui.text.span import Line, plain

#: A task's ID after its slot, or a digest after a tag. The groups are the text to keep.
_RANDOM = lazy_pattern(r"(\.\w+)\.[a-z0-9]{25}\b|(\.\d+)\.(?!\d+\b)[a-z0-9]{4,12}(?!\S)|(:[\w.-]+)@sha256:\w+")
#: These split a name into an owner (path or stack), a base (repository or service) and an instance (tag or slot).
_IMAGE = lazy_pattern(r"(.*/(?=.)|)([^:@]*)(.*)")
_OBJECT = lazy_pattern(r"([^_]+_(?=.)|)(.*?)((?:[.:]\d.*|[-_]\d+)?[,;]?)")
_HOST = lazy_pattern(r"[a-zA-Z][^._/:]*(\.[^._/:]+)*\.[a-z]{2,}")
_LIST = lazy_pattern(r"(\S+(?:, \S+)*)(?: and (?:(\d{1,9}) more|(\S+)))?")
_WORD = lazy_pattern(r"[^\W_]+")
_ORDINARY = lazy_pattern(r"\W*[a-zA-Z']{1,14}\W*")
#: Cells in which a part of a name is still recognizable, as in ``…prod…_``.
_LEGIBLE = 7


def shorten_names(names: Iterable[str], cells: int, taken: Container[str] = ()) -> dict[str, str]:
    """Maps each name to sanitized text of at most ``cells`` columns. A name that fits is unchanged.

    Task IDs and digests go first, then the registry, stack or domain, then the repository or service, and last the tag
    or slot. Each part keeps the word that sets it apart. In text with spaces, the longest names are shortened.

    Names that would still look alike, or like one in ``taken``, are numbered, as in ``web…#2``. The results are thus
    distinct if ``cells`` is at least 2 more than the digits in the number of names: 7 cells for 99,999 names.
    """
    return _shorten(frozenset(names), cells, taken) if taken else dict(_shorten_cached(frozenset(names), cells))


def _shorten(names: frozenset[str], cells: int, taken: Container[str] = ()) -> dict[str, str]:
    texts = {name: clean(name) for name in sorted(names)}
    short = {name: name for name, text in texts.items() if text == name and width(text) <= cells}
    used = set(short)
    for attempt in (_without_random, _by_parts, _by_difference):
        if len(short) == len(texts):
            break
        proposed = dict(zip(texts, attempt(list(texts.values()), cells), strict=True))
        uses = Counter(proposed.values())
        for name, text in proposed.items():
            if name not in short and uses[text] == 1 and text not in used and text not in taken:
                short[name] = text
                used.add(text)
    numbers = count(1)
    for name in texts:
        while name not in short:
            mark = f"#{next(numbers)}"
            numbered = cut_text(proposed[name] + ELLIPSIS * cells, cells - len(mark)).rstrip(ELLIPSIS) + ELLIPSIS + mark
            if numbered not in used and numbered not in taken:
                short[name] = head(numbered, cells)
    return short


#: Cached, because a page asks for the same names in every frame.
_shorten_cached = lru_cache(maxsize=128)(_shorten)


def shorten_name(name: str, cells: int, among: Iterable[str] = ()) -> str:
    """Shortens one name so that it cannot be mistaken for any of ``among``."""
    return text if width(text := clean(name)) <= cells else shorten_names((name, *among), cells)[name]


def width_without_domains(names: Iterable[str]) -> int:
    """Returns the cells that ``names`` need if a host name keeps its domain only where that sets it apart."""
    short = {name: name[: name.index(".") + 1] if _HOST.fullmatch(name) else name for name in set(names)}
    return max(map(width, short.values() if len(set(short.values())) == len(short) else short), default=0)


def fit_names(names: Iterable[str], cells: int) -> dict[str, str]:
    """Like ``shorten_names``, but pads each text to ``cells`` columns."""
    return {name: fit(text, cells) for name, text in shorten_names(names, cells).items()}


def shorten_line(row: Line, cells: int) -> Line:
    """Shortens the names in a styled line, such as a title. Only if that is not enough, it is cut."""
    return styled_like(row, shorten_name(plain(row), cells))


def styled_like(row: Line, short: str) -> Line:
    """Returns ``short``, the shortened text of ``row``, in the styles of ``row``."""
    whole = "".join([clean(text) for text, _ in row])
    if whole == short:
        return row
    styles = [style for text, style in row for _ in clean(text)]
    chars: list[tuple[str, str]] = []
    at = 0
    for piece in re.split(f"([ {ELLIPSIS}])", short):
        start = whole.find(piece, at)
        at = max(at, start)
        chars += [(char, styles[min(index, len(styles) - 1)]) for index, char in enumerate(piece, at)]
        at += len(piece) if start >= 0 else 0
    return tuple(("".join(char for char, _ in run), style) for style, run in groupby(chars, lambda pair: pair[1]))


def share_width(sizes: Sequence[int], cells: int) -> list[int]:
    """Reduces the largest of ``sizes`` until their sum is at most ``cells``."""
    shares = list(sizes)
    for done, at in enumerate(sorted(range(len(sizes)), key=sizes.__getitem__)):
        shares[at] = min(sizes[at], max(0, cells) // (len(sizes) - done))
        cells -= shares[at]
    return shares


def _without_random(texts: Sequence[str], cells: int) -> list[str]:
    return _by_parts([text if width(text) <= cells else _RANDOM.sub(r"\1\2\3", text) for text in texts], cells)


def _by_difference(texts: Sequence[str], cells: int) -> list[str]:
    forks = _forks(texts)
    return [_abbreviate(text, cells, forks[text]) for text in texts]


def _by_parts(texts: Sequence[str], cells: int) -> list[str]:
    texts = [_first_names(text, cells) if width(text) > cells else text for text in texts]
    rows = [list(zip(text.split(" "), _word_widths(text, cells), strict=True)) for text in texts]
    parts = _split_all(dict(sorted((pair for row in rows for pair in row), reverse=True)))
    forks = [_forks(column) for column in zip(*parts.values(), strict=True)]
    namesakes = Counter(base for _, base in {split[:2] for split in parts.values()})

    def owner_room(word: str, room: int) -> int:
        _, base, instance = parts[word]
        return max(room - width(base + instance), min(_LEGIBLE, room // 2) if namesakes[base] > 1 else 1)

    # A stack is abbreviated in one way: for the tightest name that leaves it legible.
    rooms = [(owner_room(word, room), parts[word][0]) for row in rows for word, room in row if width(word) > room]
    agreed = {owner: room for room, owner in sorted(rooms, reverse=True) if room >= min(_LEGIBLE, cells // 2)}

    def shorten(word: str, room: int) -> str:
        if width(word) <= room:
            return word
        owner, base, instance = parts[word]
        if _HOST.fullmatch(word) and forks[1].get(word, 0) <= (dot := word.index(".")):
            return _abbreviate(word[:dot], room - 1, forks[1].get(word, 0)).rstrip(ELLIPSIS) + ELLIPSIS
        spare = owner_room(word, room)
        if width(owner) > spare:
            if owner.endswith("/") and namesakes[base] == 1:
                ends = (ELLIPSIS + owner[at:] for at, char in enumerate(owner) if char == "/")
                owner = next((end for end in ends if width(end) <= spare), "")
            elif 4 < (size := agreed.get(owner, spare)) <= spare:
                # With no other stack to compare it with, its last word most likely sets it apart: shop-staging.
                fork = forks[0][owner] if forks[0].keys() - {"", owner} else max(map(owner[:-1].rfind, "-_")) + 1
                owner = _abbreviate(owner[:-1], size - 1, fork, 3 if size > 9 else 0) + owner[-1]
            else:
                owner = ELLIPSIS
        room -= width(owner)
        least = min(4, room // 2) if instance.startswith(":") else room * 2 // 3
        base = _abbreviate(base, max(room - width(instance), least), forks[1][base])
        instance = _abbreviate(instance, room - width(base), forks[2][instance])
        return (owner + base + instance).replace(ELLIPSIS * 2, ELLIPSIS)

    joined = (" ".join(shorten(*one) for one in row) for row in rows)
    return [cut_text(text, cells, "l" if " › " in text else "r") for text in joined]


def _word_widths(text: str, cells: int) -> list[int]:
    """Shares ``cells`` among the names in ``text``. Ordinary words stay whole and names legible, even if too wide."""
    words, is_list = text.split(" "), _LIST.fullmatch(re.sub(r" \+\d+$", "", text).strip())
    sizes = [0 if not is_list and _ORDINARY.fullmatch(word) else width(word) for word in words]
    least = 2 if len(text.split()) == 1 else _LEGIBLE if sizes.count(0) - words.count("") < 3 else 2 * _LEGIBLE
    shares = share_width(sizes, cells - width(text) + sum(sizes))
    return [max(share, least) if size else width(word) for word, size, share in zip(words, sizes, shares, strict=True)]


def _first_names(text: str, cells: int) -> str:
    """Reduces a list such as ``a, b and c`` to the names that stay legible, and counts the rest: ``a +2``."""
    if (match := _LIST.fullmatch(text)) is None:
        return text
    names = [*match[1].split(", "), *filter(None, [match[3]])]
    shown = max(1, sum(end < cells for end in accumulate(min(width(name), 3 * _LEGIBLE) + 2 for name in names)))
    rest = len(names) - shown + int(match[2] or 0)
    return ", ".join(names[:shown]) + (f" +{rest}" if rest else "")


def _split_all(rooms: Mapping[str, int]) -> dict[str, tuple[str, ...]]:
    """Splits each name. Both stacks and services may contain underscores, so the other names decide where."""
    parts = {name: _split(name) for name in rooms}
    stems = {owner + base for owner, base, _ in parts.values() if owner.endswith("_")}
    cuts = {stem: [(stem[: at.end()], stem[at.end() :]) for at in re.finditer("_(?=.)", stem)] for stem in stems}
    stacks = {owner for options in cuts.values() for owner, _ in options[-1:]}
    owners = Counter(owner for options in cuts.values() for owner, _ in options)
    bases = Counter(base for options in cuts.values() for _, base in options)
    for name, (first, rest, instance) in parts.items():
        options = cuts.get(first + rest, [])
        for (owner, base), later in pairwise(options):
            in_several_stacks = bases[base] > 1 and owners[owner] > owners[later[0]]
            is_enough = bases[options[-1][1]] == 1 and width(base + instance) < rooms[name]
            if owner in stacks or in_several_stacks or is_enough:
                break
            parts[name] = *later, instance
    return parts


def _split(name: str) -> tuple[str, ...]:
    match = (_IMAGE if re.search("[/:@]", name) and not re.fullmatch(r"[^/]+_[^/]+", name) else _OBJECT).fullmatch(name)
    assert match is not None
    return match.groups()


def _forks(texts: Iterable[str]) -> dict[str, int]:
    """Returns the index at which each text departs from the most similar other one."""
    forks = dict.fromkeys(sorted(set(texts)), 0)
    for first, second in pairwise(forks):
        forks[second] = common_prefix_length(first, second)
        forks[first] = max(forks[first], forks[second])
    return forks


def _abbreviate(text: str, cells: int, fork: int, lead: int = 0) -> str:
    """Cuts ``text`` to ``cells`` columns, keeping the word at index ``fork`` and the first ``lead`` columns."""
    if width(text) <= cells or cells < 4:
        return cut_text(text, cells)
    fork = min(fork, len(text) - 1)
    start, end = next((word.span() for word in _WORD.finditer(text) if word.end() > fork), (fork, len(text)))
    if width(text[start : fork + 1]) > cells - 2 - lead:
        start, end = max(0, fork - cells // 4), fork + 1
    if not start or width(text[:end]) < cells:
        return cut_text(text, cells)
    rest = cut_text(text[start:], min(cells - 1 - lead, width(text[start:end]) + 1))
    front = head(text[:start], cells - 1 - width(rest))
    return (front if len(front) > 2 else "") + ELLIPSIS + rest
