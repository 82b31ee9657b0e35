"""Hides secrets in everything that is shown or stored: screen, journal, log, reports and drafts.

``redacted_text`` finds them; the other functions add what the structure around a text says. All take linear time: a
pattern is anchored, bounded, or consumes what it has read.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator, Mapping
from typing import Any

#: Stands in place of a secret.
HIDDEN = "***"

#: Makes a name secret wherever it stands.
_SECRET_PART = re.compile(r"pass(?:word|wd|phrase|code)|secret(?!ar)|credential|authori[sz]ation|webhook")
#: The words of a name: ``DB_PASS``, ``apiKey``, ``APIKey``.
_WORD_OF_NAME = re.compile(r"[A-Z]?[a-z]++|[A-Z]+(?![a-z])")
#: A secret word, or the end of a compound: ``apikey``, ``authtoken``, ``keydata``.
_SECRET_WORD = re.compile(
    r"(?:passw?|pwd|token|key|auth|private|signature|cookie|session|salt|dsn|conn|connection(?!s$)|authentication"
    r"|^(?:pw|psk|jwt|sig|creds))"
    r"(?:s|id|data|value|str|string|hash|hex|base|pem|json|code|header|pair|ring|store|url|uri)?$"
)
#: Ordinary words that end like such a compound.
_ORDINARY_WORD = re.compile(
    r"(?:(?:mon|don|tur|hoc|joc|whis|hot|lac|mic)key|(?:by|com|encom|sur|tres|over|under|low|high|multi)pass"
    r"|basalt|(?:pos|ob)session|keycode)s?"
)
#: Kernel parameters and the subjects of constraints: ``net.core.somaxconn``, ``node.labels.key``.
_PUBLIC_PREFIXES = ("net.", "kernel.", "node.labels.", "engine.labels.")
#: Options with a secret name that no secret follows.
_PUBLIC_OPTION = re.compile(r"^--(?:no|with|skip|secret)-(?!key)|-(?:stdin|file|path|dir|timeout|connections)$")
#: Names that count before a colon. Sentences have colons too, so ``secret: not found`` is not among them.
_FIELD_NAME = re.compile(
    r"(?:password|passwd|passphrase|authorization|cookie|apikey|[_.-](?:pass|pwd|token|secret|key))$", re.IGNORECASE
)
#: Short options that take a password, by program. Those of ``_ATTACHED`` take it without a space: ``-psecret``.
_ATTACHED = ("mysql", "mysqladmin", "mysqldump", "mariadb", "mariadb-admin", "mariadb-dump")
_SHORT_OPTIONS = {
    **dict.fromkeys(("redis-cli", "valkey-cli"), ("-a",)),
    **dict.fromkeys(("mongo", "mongosh", "mongodump", "sshpass"), ("-p",)),
    **dict.fromkeys(("sqlcmd", "mosquitto_pub", "mosquitto_sub"), ("-P",)),
    "curl": ("-u", "--user", "-U", "--proxy-user"),
}
#: Programs whose ``login`` takes ``-p``, and their commands after which ``login`` is a name and ``-p`` a port.
_LOGIN_CLIENTS = ("docker", "podman", "nerdctl", "buildah", "skopeo", "helm", "oras", "crane", "az", "cf", "oc")
_OTHER_COMMANDS = ("run", "create", "update", "exec", "build", "compose", "service")
#: One option of ``docker service create`` with its value, if it takes one. The first other word is the image.
_SERVICE_CREATE = re.compile(r"\bservice\s++create\b")
_SHELL_WORD = r"""(?:'[^']*+'?|"(?:[^"\\]|\\.)*+"?|\\.|[^\s'"\\;&|])++"""
_SERVICE_OPTION = re.compile(
    r"(?:\s|\\\n)++(?P<option>"
    r"(?:-[dqt]++|--(?:detach|quiet|tty|init|read-only|no-healthcheck|no-resolve-image|with-registry-auth))(?!\S)"
    rf"|(?:--\w[\w-]*+|-\w)(?:\s|\\\n)++{_SHELL_WORD}|--?\w{_SHELL_WORD})",
    re.DOTALL,
)
#: Words that follow an option in a sentence: ``--token is required``.
_PROSE = frozenset({"is", "and", "or", "needs", "requires", "must", "cannot"})
#: A path to a secret is not one.
_SECRETS_FOLDER = re.compile(r"/run/secrets/[\w.-]+")

_NAME = re.compile(r"[\w.-]+")
_ASSIGNMENT = re.compile(r"=| ++= *+")
_QUOTED_KEY = re.compile(r"""\\*+["']\s*+(?::|=>?)\s*+""")
_COLON = re.compile(r":[ \t]++")
#: Between an option and its value, in a command line or in a JSON list.
_SPACE = re.compile(r"""(?:\\*+["'],\s*+|["']?(?:\s|\\\n)++)(?!--)""")
_SCHEME = re.compile(r"(?:Bearer|Basic|Token) ++", re.IGNORECASE)
#: A quoted value; one that is never closed takes the rest of the text.
_QUOTED = re.compile(
    r"""(?P<quote>\\++["'])(?P<escaped>.*?)(?:(?P=quote)|\Z)"""
    r"""|"(?P<double>(?:[^"\\]|\\.?)*+)"?|'(?P<single>(?:'"'"'|'\\''|[^'])*+)'?|\[(?P<list>[^\]]*+)\]?""",
    re.DOTALL,
)
#: An unquoted value ends at white space, at a closing quote, or where the next ``name=`` begins.
_UNQUOTED = re.compile(
    r"""(?:(?!\\?["'](?:[\s,;)\]}]|\.?\Z)|[,;&](?:[\w.-]{1,64}=|\s|\Z))(?:"[^"]{0,256}+"|'[^']{0,256}+'|\\ |\S))++"""
)
#: The start of a quoted argument, up to a name in it: ``'--env=``, ``"o=user=u,``.
_QUOTED_START = re.compile(r"""(?<![^\s=\[,])["'](?P<lead>[^\s"']*+)\Z""")
_BARE_START = re.compile(r"""[^\s"']*+""")
_OPTION_WITH_EQUALS = re.compile(r"-[\w-]++=")
#: Characters before a name in which the start of its argument is looked for.
_LOOK_BACK = 256
#: A field within one argument, by the quote that ends the argument. It may have spaces.
_FIELD = {quote: re.compile(rf"(?:(?![,;&] ?[\w.-][\w. -]{{0,64}}=| -)[^\n{quote}])*+") for quote in ("", "'", '"')}
_REST_OF_LINE = re.compile(r"[^\n]*+")
_WORD_WITH_AT = re.compile(r"(?<!\S)[^\s@]*+@\S*+")
_USER = re.compile(r"[^/:]*+:")
_BARE_LOGIN = re.compile(r"""(?<![^="'(])(?!mailto:)([\w.-]++:)[^\s"',]{1,256}(?=@(?!sha\d{3}:)[\w\[])""")
#: Secrets that are known by their form; the first group stays.
_BY_FORM = (
    re.compile(r"()SWM(?:TKN|KEY)-[\w-]++"),
    re.compile(r"(-----BEGIN [A-Z ]{0,20}PRIVATE KEY(?: BLOCK)?-----).+?(?=-----END |\Z)", re.DOTALL),
    re.compile(r"(\bBearer )[\w.~+/=-]++"),
)

#: Fields of the Engine API that are secret as a whole, that hold a command, and whose keys are chosen by users.
_SECRET_FIELDS = frozenset({"Data", "JoinToken", "UnlockKey", "SigningCAKey"})
_COMMAND_FIELDS = frozenset({"Args", "Command", "Cmd", "Entrypoint", "Test", "Env"})
_MAP_FIELDS = frozenset({"Labels", "Annotations", "Options", "DriverOpts", "Config"})


def is_secret_name(name: str) -> bool:
    """Checks whether values of this name are secret."""
    if name.startswith(_PUBLIC_PREFIXES):
        return False
    words = map(str.lower, _WORD_OF_NAME.findall(name))
    return bool(_SECRET_PART.search(name.lower())) or any(
        _SECRET_WORD.search(word) and not _ORDINARY_WORD.fullmatch(word) for word in words
    )


def redacted_text(text: str, *, is_argument: bool = False) -> str:
    """Replaces secrets by ``***``: values of secret names (``a=b``, ``"a": "b"``, ``--a b``), passwords in addresses,
    join tokens and private keys. With ``is_argument`` the text is one argument, so a space need not end a value."""
    for pattern in _BY_FORM:
        text = pattern.sub(rf"\1{HIDDEN}", text)
    if "@" in text:
        text = _WORD_WITH_AT.sub(_without_login, text)
    parts, position = [], 0
    for start, end in _secret_spans(text, is_argument):
        parts += [text[position:start], HIDDEN]
        position = end
    return "".join((*parts, text[position:]))


def redacted_value(name: str, value: str) -> str:
    """Redacts the value of a variable, label or option: all of it if the name is secret."""
    if value and is_secret_name(name) and not _SECRETS_FOLDER.fullmatch(value):
        return HIDDEN
    return redacted_text(value, is_argument=True)


def redacted_word(word: str) -> str:
    """Redacts one argument. The value of ``NAME=value`` and ``--option=NAME=value`` reaches to its end."""
    option = _OPTION_WITH_EQUALS.match(word)
    for start in (0, option.end()) if option else (0,):
        name, equals, value = word[start:].partition("=")
        if equals and is_secret_name(name) and not re.search(r"""[\s,"'?@]""", name):
            return f"{word[:start]}{name}={redacted_value(name, value)}"
    return redacted_text(word, is_argument=True)


def redacted_words(words: Iterable[str]) -> list[str]:
    """Redacts an argument list, including the word that follows ``--password`` and the like."""
    options, result, hide = _Options(), [], False
    for word in words:
        if hide and not word.startswith("--"):
            result.append(HIDDEN)
            hide = False
            continue
        result.append(f"{option}{HIDDEN}" if (option := options.attached(word)) else redacted_word(word))
        hide = bool(_NAME.fullmatch(word)) and options.takes_secret(word)
        options.note(word)
    return result


def redacted_body(body: Any, field: str = "") -> Any:
    """Redacts JSON of the Engine API; ``field`` is the key that it stands under."""
    if field in _SECRET_FIELDS and body:
        return HIDDEN
    if isinstance(body, Mapping):
        return {
            key: redacted_value(key, value)
            if field in _MAP_FIELDS and isinstance(value, str)
            else redacted_body(value, key)
            for key, value in body.items()
        }
    if isinstance(body, list | tuple):
        if field in _COMMAND_FIELDS and all(isinstance(word, str) for word in body):
            return redacted_words(body)
        return [redacted_body(member) for member in body]
    return redacted_text(body) if isinstance(body, str) else body


class _Options:
    """Knows which options take a secret, given the programs that a command has named so far."""

    def __init__(self) -> None:
        self._short: set[str] = set()
        self._attached: set[str] = set()
        self._may_log_in = False

    def note(self, word: str) -> None:
        program = word.rpartition("/")[2]
        self._short.update(_SHORT_OPTIONS.get(program, ()))
        if program in _ATTACHED:
            self._attached.add("-p")
        if word == "login" and self._may_log_in:
            self._short.add("-p")
        self._may_log_in = program in _LOGIN_CLIENTS or (self._may_log_in and word not in _OTHER_COMMANDS)

    def attached(self, word: str) -> str:
        """Returns the option that a word begins with, if a secret is attached to it: ``-psecret``, ``--user=a:b``."""
        for option in (*self._short, *self._attached):
            prefix = f"{option}=" if option.startswith("--") else option
            if word.startswith(prefix) and word[len(prefix) : len(prefix) + 1].strip():
                return prefix
        return ""

    def takes_secret(self, word: str) -> bool:
        return word in self._short or (word[0] == "-" and is_secret_name(word) and not _PUBLIC_OPTION.search(word))


def _service_options(text: str) -> Iterator[int]:
    """Yields where the options of ``service create`` begin. Those after the image are the container's."""
    position = 0
    while command := _SERVICE_CREATE.search(text, position):
        position = command.end()
        while option := _SERVICE_OPTION.match(text, position):
            yield option.start("option")
            position = option.end()


def _secret_spans(text: str, is_argument: bool) -> Iterator[tuple[int, int]]:
    """Yields start and end of the values of secret names."""
    options, position, of_service = _Options(), 0, set(_service_options(text))
    first_word = _BARE_START.match(text) if is_argument else None
    while name := _NAME.search(text, position):
        position = name.end()
        if name[0] == "--secret" and name.start() in of_service:  # names a secret of the swarm
            continue
        start, end = _value_of(name, options, first_word is not None and position < first_word.end())
        if start < end:
            position = end
            if text[start:end].rstrip(".") != HIDDEN and not _SECRETS_FOLDER.fullmatch(text, start, end):
                yield start, end
        options.note(f"/{name[0]}" if text.endswith("/", 0, name.start()) else name[0])


def _value_of(name: re.Match[str], options: _Options, begins_argument: bool) -> tuple[int, int]:
    """Returns the span of the secret that a name introduces; an empty one if there is none."""
    text, word, (start, end) = name.string, name[0], name.span()
    before = text[start - 1 : start]
    option = options.attached(text[start : end + 2]) if word[0] == "-" else ""
    if option and not (option == word and _SPACE.match(text, end)):
        return _value_at(text, start + len(option))
    if is_secret_name(word):
        if separator := _ASSIGNMENT.match(text, end):
            return _assigned_value(text, start, separator.end(), begins_argument)
        if separator := _QUOTED_KEY.match(text, end):
            return (0, 0) if text.startswith("{", separator.end()) else _value_at(text, separator.end())
        if (separator := _COLON.match(text, end)) and _FIELD_NAME.search(word):
            if before in ("'", '"'):
                return separator.end(), _value_at(text, start - 1)[1]
            value = (_SCHEME.match(text, separator.end()) or separator).end()
            begins_line = text[max(start - 2, 0) : start] in ("", "  ") or before == "\n"
            if begins_line and not text.startswith(HIDDEN, value):  # YAML, or a header
                return (_REST_OF_LINE.match(text, value) or separator).span()
            return _value_at(text, value)
    if options.takes_secret(word) and (separator := _SPACE.match(text, end)):
        first, last = _value_at(text, separator.end())
        return (0, 0) if text[first:last] in _PROSE else (first, last)
    return 0, 0


def _assigned_value(text: str, name: int, start: int, begins_argument: bool) -> tuple[int, int]:
    """Returns the span of the value at ``start``, given the argument that the name at ``name`` stands in."""
    if text[start : start + 1] in "'\"":
        return _value_at(text, start)
    if text.endswith(("'", '"'), 0, name):  # 'NAME=a b': the quote before the name ends the value
        return start, _value_at(text, name - 1)[1]
    opening = _QUOTED_START.search(text, max(name - _LOOK_BACK, 0), name)
    if opening and _OPTION_WITH_EQUALS.fullmatch(opening["lead"]):  # '--env=NAME=a b'
        return start, _value_at(text, opening.start())[1]
    first, end = _value_at(text, start)
    if first == start and text.startswith(" ", end) and (opening or begins_argument):  # 'user=u,password=a b,vers=3'
        rest = _FIELD[opening[0][0] if opening else ""].match(text, end)
        end = rest.end() if rest else end
    return first, end


def _value_at(text: str, start: int) -> tuple[int, int]:
    """Returns the span of the value that begins at ``start``, without its quotes."""
    if quoted := _QUOTED.match(text, start):
        rest = _UNQUOTED.match(text, quoted.end())
        if rest is None or rest[0][0] in ",;&)]}.":
            return quoted.span(quoted.lastgroup or 0)
        return start, rest.end()
    value = _UNQUOTED.match(text, start)
    return value.span() if value else (0, 0)


def _without_login(word: re.Match[str]) -> str:
    """Hides the passwords in a word with ``@``. They may contain ``/`` and ``@``, so the last ``@`` ends them."""
    parts = word[0].split("://")
    for index, part in enumerate(parts[1:], 1):
        login, at, host = part.partition("@sha256:")[0].rpartition("@")
        user = _USER.match(login)
        if user:
            parts[index] = f"{user[0]}{HIDDEN}{part[len(login) :]}"
        elif at and host and "/" not in login and parts[index - 1].endswith(("http", "https")):  # a token as the user
            parts[index] = f"{HIDDEN}{part[len(login) :]}"
    parts[0] = _BARE_LOGIN.sub(rf"\1{HIDDEN}", parts[0])
    return "://".join(parts)
