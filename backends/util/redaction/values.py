"""Hides a known secret wherever it recurs, such as the value of ``DB_PASSWORD`` among a command's arguments."""

from __future__ import annotations

import json
import re
from collections.abc import Collection, Iterable, Iterator, Sequence
from itertools import filterfalse
from urllib.parse import quote, unquote
from zlib import crc32

import msgspec

from backends.util.lazy_pattern import lazy_pattern
from backends.util.redaction.ordinary import COMMON, FIXED_MESSAGE, is_docker_word, is_setting
from backends.util.redaction.patterns import HIDDEN, is_secret_name, redacted_text

#: The label in which a deploy lists the fingerprints of secrets. Its name makes its own value a secret.
FINGERPRINTS_LABEL = "dnet-tui.secret-fingerprints"
MAX_FINGERPRINTS = 32
_FINGERPRINT = lazy_pattern(r"\bv1:([1-9]\d{0,6}):[0-9a-f]{8}\b")
#: How many characters at the start of a secret go into its fingerprint.
_FINGERPRINTED = 64
#: A shorter secret of only letters or only digits is hidden only as a whole word.
_MIN_WITHIN_WORD = 6
#: The variable or long option whose value follows.
_NAME_BEFORE = lazy_pattern(r"""(?<![\w.-])(?:([\w.-]++)=|(--[\w.-]++) )["']?\Z""")
#: Joins the arguments of a command, none of which can contain it.
_NEXT = "\0"
_GAP = r"""[\s\0'"]++"""
#: The argument, quoted text or word at a secret's place.
_AT_PLACE = r"""((?<=\0)[^\0]++|(?<=')[^\0']++|(?<=")[^\0"]++|[^\s\0'"]++)"""
#: Limits on the places of one object, and on the characters that describe a place.
_MAX_PLACES, _PLACE_LENGTH = 32, 60

#: The words of a command, or a single text, and the same after redaction by patterns.
Sample = tuple[Sequence[str], Sequence[str]]


class SecretValues(msgspec.Struct, frozen=True):
    """The known secrets of a Docker object or command."""

    values: tuple[str, ...] = ()
    """Each secret in each of its spellings, longest first."""
    fingerprints: frozenset[str] = frozenset()
    """Identify further secrets, such as those of the service's earlier deploys."""
    places: tuple[str, ...] = ()
    """Regular expressions for the words before a secret. An older container has an older secret in the same place."""

    def __repr__(self) -> str:
        return f"SecretValues({HIDDEN})"

    def __bool__(self) -> bool:
        return bool(self.values or self.fingerprints)

    def __or__(self, other: SecretValues) -> SecretValues:
        places = tuple(dict.fromkeys((*self.places, *other.places)))
        return SecretValues(_by_length({*self.values, *other.values}), self.fingerprints | other.fingerprints, places)

    @classmethod
    def of(cls, variables: Iterable[tuple[str, str]]) -> SecretValues:
        """Returns the values of secret variables, which are given as (name, value)."""
        return cls(_spellings(value for name, value in variables if not is_setting(name, value)))

    @classmethod
    def found_in(cls, samples: Sequence[Sample], public: Collection[str] = ()) -> SecretValues:
        """Collects what the patterns have hidden in ``samples``, except for the words in ``public``."""
        changed = [
            (text, shown[at], texts[at - 1] if at else "")
            for texts, shown in samples
            if texts != shown
            for at, text in enumerate(texts)
            if text != shown[at]
        ]
        if not changed:
            return NO_SECRETS
        labels = (text for text, _, _ in changed if text.startswith(f"{FINGERPRINTS_LABEL}="))
        fingerprints = frozenset(each for label in labels for each in fingerprints_in(label))
        visible = [_NEXT.join(shown) for _, shown in samples]
        found = {secret for each in changed for secret in _secrets_in(*each) if secret not in public}
        values = _spellings(found.union(*(_matching(text, fingerprints) for text in visible)))
        places = dict.fromkeys(place for text in visible for place in _places(text, values))
        return cls(values, fingerprints, tuple(places)[:_MAX_PLACES])

    def text(self, text: str) -> str:
        """Replaces the secrets in ``text`` with ``***``."""
        earlier = self.fingerprints and _matching(text, self.fingerprints)
        text = _replaced(text, _by_length({*self.values, *earlier}) if earlier else self.values, HIDDEN)
        for place in self.places:
            text = re.sub(f"({place}){_AT_PLACE}", _hidden_at_place, text)
        return text

    def message(self, text: str) -> str:
        """Replaces the secrets in a message from Docker with ``***``, but never Docker's own words."""
        if not self or FIXED_MESSAGE.fullmatch(text):
            return text
        readings = {text, once := _unescaped(text), _unescaped(once)}
        values = {*self.values, *_spellings(found for each in readings for found in _matching(each, self.fingerprints))}
        return SecretValues(_by_length(filterfalse(is_docker_word, values)), places=self.places).text(text)

    def words(self, words: Sequence[str]) -> list[str]:
        """Replaces the secrets in a command's arguments with ``***``."""
        result = self.text(_NEXT.join(words)).split(_NEXT)
        return result if len(result) == len(words) else [*map(self.text, words)]

    def assignment(self, text: str) -> str:
        """Replaces the secrets in the value of ``NAME=value`` with ``***``."""
        name, equals, value = text.partition("=")
        result = self.text(text)
        return result if result.startswith(name + equals) else f"{name}{equals}{self.text(value)}"


NO_SECRETS = SecretValues()


def fingerprint(secret: str) -> str:
    """Returns a secret's length and checksum, by which it can be found in a text."""
    return f"v1:{len(secret)}:{_checksum(secret[:_FINGERPRINTED]):08x}"


def fingerprints_in(label: str) -> list[str]:
    return [match[0] for match in _FINGERPRINT.finditer(label)][-MAX_FINGERPRINTS:]


def _checksum(text: str) -> int:
    return crc32(text.encode(errors="replace"))


def _matching(text: str, fingerprints: Collection[str]) -> set[str]:
    """Returns the parts of ``text`` that have one of the fingerprints."""
    checksums: dict[int, set[int]] = {}
    for _, size, checksum in (each.split(":") for each in fingerprints):
        checksums.setdefault(int(size), set()).add(int(checksum, 16))
    return {
        text[start : start + length]
        for length, wanted in checksums.items()
        for start in range(len(text) - length + 1)
        if _checksum(text[start : start + min(length, _FINGERPRINTED)]) in wanted
    }


def _hidden_parts(text: str, shown: str) -> Iterator[tuple[str, str]]:
    """Yields (preceding text, secret) for each ``***`` in ``shown``, which is the redacted form of ``text``."""
    if HIDDEN in shown:
        before, *between, last = shown.split(HIDDEN)
        rest = text[len(before) : len(text) - len(last)]
        for kept in filter(None, between):
            secret, _, rest = rest.partition(kept)
            yield before, secret
            before = kept
        yield before, rest


def _secrets_in(text: str, shown: str, previous_word: str) -> Iterator[str]:
    for before, secret in _hidden_parts(text, shown):
        # A value that is hidden entirely may be a URL, ``user:password`` or ``Basic TOKEN``.
        yield from (inner for _, inner in _hidden_parts(secret, redacted_text(secret, is_argument=True)))
        named = _NAME_BEFORE.search(before or f"{previous_word} ")
        name = named[1] or named[2] if named else ""
        if name != FINGERPRINTS_LABEL and not (is_secret_name(name) and is_setting(name, secret)):
            yield secret
            if login := re.fullmatch(r"(?:[\w.@-]++:(?!//)|(?:Basic|Token) )(\S++)", secret):
                yield login[1]
            elif (word := re.match(r"[^\s;&,]++(?=.)", secret)) and not word[0].isalpha() and "=" not in word[0][:-2]:
                yield word[0]  # in ``'PGPASSWORD=x psql'``, the patterns cannot tell where the secret ends


def _spellings(secrets: Iterable[str]) -> tuple[str, ...]:
    """Returns the secrets and their lines, also as they are written in a URL, JSON, Go and a shell's quotes."""
    spellings: set[str] = set()
    for secret in secrets:
        if not COMMON.fullmatch(secret):
            spellings |= {secret, quote(secret, "", errors="replace"), unquote(secret), json.dumps(secret)[1:-1]}
            spellings |= {_escaped(secret), _escaped(_escaped(secret))}
            spellings |= {secret.replace("'", escaped) for escaped in ("'\"'\"'", "'\\''")}
            spellings.update(map(str.strip, secret.splitlines()))
    return _by_length(text for text in spellings if not COMMON.fullmatch(text))


def _escaped(text: str) -> str:
    """Escapes quotes, backslashes and line breaks like Go's ``%q``, which Docker's errors apply up to twice."""
    return json.dumps(text, ensure_ascii=False)[1:-1]


def _unescaped(text: str) -> str:
    return re.sub(r'\\["\\bfnrt]', lambda match: json.loads(f'"{match[0]}"'), text)


def _by_length(values: Iterable[str]) -> tuple[str, ...]:
    return tuple(sorted(values, key=lambda value: (-len(value), value)))


def _replaced(text: str, values: Sequence[str], replacement: str) -> str:
    for value in filter(text.__contains__, values):
        if len(value) >= _MIN_WITHIN_WORD or not (value.isalpha() or value.isdigit()):
            text = text.replace(value, replacement)
        else:  # it may be attached to a short option
            text = re.sub(rf"(?:(?<![^\W_])|(?<=-\w)){re.escape(value)}(?![^\W_])", replacement, text)
    return text


def _places(text: str, values: Sequence[str]) -> Iterator[str]:
    """Yields a regular expression for the two words before each secret in ``text``."""
    for before in _replaced(text, values, "\1").split("\1")[:-1]:
        words = re.split(_GAP, before[-_PLACE_LENGTH:].rpartition(HIDDEN)[2])[-3:]
        if sum(map(len, words)) > 2:
            yield r"(?<!\w)" * (len(before) <= _PLACE_LENGTH and bool(words[0])) + _GAP.join(map(re.escape, words))


def _hidden_at_place(match: re.Match[str]) -> str:
    return match[0] if HIDDEN in match[2] or COMMON.fullmatch(match[2]) else f"{match[1]}{HIDDEN}"
