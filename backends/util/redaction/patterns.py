"""Recognizes secrets in a text or an argument list by their name, syntax or format.

All functions must run in linear time. So every regular expression is anchored, has a bounded length, or consumes the
input that it scans. A repeated group is made atomic with ``(?>...)``.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable, Iterator, Sequence

from backends.util.lazy_pattern import lazy_pattern

#: Replaces a secret.
HIDDEN = "***"

#: A name that contains one of these is secret.
_SECRET_PART = lazy_pattern(r"pass(?:word|wd|phrase|code)|secret(?!ar)|credential|authori[sz]ation|webhook")
#: The words of a name: ``DB_PASS``, ``apiKey``, ``APIKey``.
_WORD_OF_NAME = lazy_pattern(r"[A-Z]?[a-z]++|[A-Z]+(?![a-z])")
#: A secret word, or the end of a compound: ``apikey``, ``authtoken``, ``keydata``.
_SECRET_WORD = lazy_pattern(
    r"(?:passw?|pwd|token|key|auth|private|signature|cookie|session|salt|dsn|conn|connection(?!s$)|authentication"
    r"|^(?:pw|psk|jwt|sig|creds))"
    r"(?:s|id|data|value|str|string|hash|hex|base|pem|json|code|header|pair|ring|store|url|uri)?$"
)
#: Ordinary words that end like such a compound.
_ORDINARY_WORD = lazy_pattern(
    r"(?:(?:mon|don|tur|hoc|joc|whis|hot|lac|mic)key|(?:by|com|encom|sur|tres|over|under|low|high|multi)pass"
    r"|basalt|(?:pos|ob)session|keycode)s?"
)
#: Prefixes of sysctls and placement constraints, which are never secret: ``net.core.somaxconn``, ``node.labels.key``.
_PUBLIC_PREFIXES = ("net.", "kernel.", "node.labels.", "engine.labels.")
#: Options that have a secret-looking name but no secret value.
_PUBLIC_OPTION = lazy_pattern(r"^--(?:no|with|skip|secret)-(?!key)|-(?:stdin|file|path|dir|timeout|connections)$")
#: Names that are secret before a colon. Prose has colons too, so ``secret: not found`` must not match.
_FIELD_NAME = lazy_pattern(
    r"(?:password|passwd|passphrase|authorization|cookie|apikey|[_.-](?:pass|pwd?|token|secret|key|auth))$"
    r"|(?-i:(?:^|\.)[A-Z0-9_]++|[a-z](?:Pass|Token|Secret|Key))$",
    re.IGNORECASE,
)
#: Additional names that are secret when they are the key of an indented line or of an object literal.
_YAML_KEYS = frozenset({"pass", "pwd", "token", "secret", "key", "psk", "salt", "credentials"})
#: Short options that take a password, by program. Those of ``_ATTACHED`` take it without a space: ``-psecret``.
_ATTACHED = lazy_pattern(r"mysql(?:admin|dump|check|import|show|pump|binlog|sh|_upgrade)?|mariadb(?:-[a-z]++)?|7za?")
_SHORT_OPTIONS = {
    program: options.split()
    for options, programs in {
        "-a": "redis-cli valkey-cli keydb-cli redis-benchmark",
        "-p": "mongo mongosh mongodump mongorestore mongoexport mongoimport mongostat mongotop mongofiles sshpass cqlsh"
        " rabbitmqadmin cypher-shell couchbase-cli cbq beeline",
        "-P": "sqlcmd bcp tsql mosquitto_pub mosquitto_sub mosquitto_rr mosquitto_ctrl ipmitool",
        "-w": "ldapsearch ldapwhoami ldapadd ldapmodify ldapdelete ldapcompare ldapmodrdn",
        "-w -s -a": "ldappasswd",
        "-s": "slappasswd",
        "-p -t": "influx",
        "-c -A -X": "snmpget snmpwalk snmpstatus",
        "-U --user": "smbclient rpcclient smbget",
        "-u --user -U --proxy-user --oauth2-bearer -b": "curl",
        "-u --user": "lftp etcdctl",
    }.items()
    for program in programs.split()
}
#: Go-style long options with a single dash, which must not be mistaken for ``-p`` with an attached password.
_WHOLE_OPTION = lazy_pattern(r"""-(?:password(?=[\s="']|\Z)|port\b|precision\b)""")
#: Options of curl that take no value, so that another may follow in the same word: ``-fsu``.
_CURL_SWITCHES = lazy_pattern(r"-[0-46BGIJLNORSZafgijklnpqsv]++(?=[uUb])")
#: Programs whose short options use the same letters but take no password. Such a program starts a new command.
_OTHER_PROGRAMS = lazy_pattern(
    r"mkdir|cp|ssh|scp|sftp|rsync|nc|netstat|ss|ps|grep|tar|ls|wc|head|cut|sort|test|sh|bash|docker|psql|pg_isready"
)
_SEPARATORS = (";", "&", "|", "\n")
#: Options whose value is not a program, although it is often named after one.
_NAME_OPTIONS = ("--name", "--network", "--hostname")
#: Values of docker's ``-p``.
_PORT_MAPPING = lazy_pattern(
    r"(?:[\d.]{7,15}:)?[\d-]{1,11}:[\d-]{1,11}(?:/\w{3,4})?|(?:published|target|mode)=[\w=,-]++"
)
#: Command-line words that are followed by a positional password.
_ARGUMENT = r"[^\s;&|]{1,256}+ ++"
_HASH_OPTIONS = r"(?>(?:-\w{1,8}+ ++|(?:(?<=C )|(?<=-r ))\d++ ++){0,4})"
_BEFORE_ARGUMENT = (
    rf"\b(?:(?:add_user|change_password|authenticate_user) ++{_ARGUMENT}"
    rf"|mc ++(?:alias ++set|config ++host ++add) ++(?:{_ARGUMENT}){{3}}"
    rf"|htpasswd ++-(?=\w{{0,8}}b)(?=\w{{0,8}}n)\w++ ++{_HASH_OPTIONS}{_ARGUMENT}"
    rf"|(?:htpasswd|mosquitto_passwd) ++(?:-c ++)?-(?=\w{{0,8}}b)\w++ ++{_HASH_OPTIONS}(?:{_ARGUMENT}){{2}}"
    rf"|(?:mysqladmin|mariadb-admin) ++(?:{_ARGUMENT}){{0,6}}password ++"
    rf"|(?:redis|valkey)-cli ++(?:{_ARGUMENT}){{0,6}}?(?i:auth) ++"
    rf"|machine ++{_ARGUMENT}login ++{_ARGUMENT}password ++)"
)
#: Maximum number of words that ``_BEFORE_ARGUMENT`` can span.
_MAX_WORDS_BEFORE = 8
#: Programs whose ``login`` subcommand takes a password with ``-p``. After one of ``_OTHER_COMMANDS``, however,
#: ``login`` is just a name and ``-p`` publishes a port.
_LOGIN_CLIENTS = ("docker", "podman", "nerdctl", "buildah", "skopeo", "helm", "oras", "crane", "az", "cf", "oc")
_OTHER_COMMANDS = ("run", "create", "update", "exec", "build", "compose", "service")
#: One option of ``docker service create`` with its value, if it takes one. The first other word is the image.
_SERVICE_CREATE = lazy_pattern(r"\bservice\s++create\b")
_SHELL_WORD = r"""(?>(?:'[^']*+'?|"(?>(?:[^"\\]|\\.)*)"?|\\.|[^\s'"\\;&|])+)"""
_SERVICE_OPTION = lazy_pattern(
    r"(?>(?:\s|\\\n)+)(?P<option>"
    r"(?:-[dqt]++|--(?:detach|quiet|tty|init|read-only|no-healthcheck|no-resolve-image|with-registry-auth))(?!\S)"
    rf"|(?:--\w[\w-]*+|-\w)(?>(?:\s|\\\n)+){_SHELL_WORD}|--?\w{_SHELL_WORD})",
    re.DOTALL,
)
#: What precedes the option ``--ca-key`` of ``docker swarm ca``, which takes the path of a file.
_BEFORE_CA_KEY = lazy_pattern(r"\bswarm ++ca ++[^;&|\n]*+\Z")
#: Words that follow an option in a sentence: ``--token is required``.
_PROSE = frozenset({"is", "and", "or", "needs", "requires", "must", "cannot"})
#: The path of a secret file is not itself secret.
_SECRETS_FOLDER = lazy_pattern(r"/run/secrets/[\w.-]+")
#: A path and the system's error for it: ``/run/secrets/db-password: No such file or directory``.
_FILE_ERROR = lazy_pattern(
    r"""\\?["']?: (?:no such file or directory|permission denied|read-only file system|operation not permitted"""
    r"""|(?:is|not) a directory|file exists|device or resource busy|no space left on device|eacces|enoent|eperm)"""
    r"""(?=["')\\.,]|\s*+\Z| \(|\n)""",
    re.IGNORECASE,
)

_NAME = lazy_pattern(r"[\w.-]+")
_ASSIGNMENT = lazy_pattern(r"""[ \t]*+(?:=>|:=|\|\|=)[ \t]*+|=(?:[ \t]++(?=["']))?|[ \t]++=[ \t]*+""")
#: A quote, also as a shell writes it within quotes.
_QUOTE = r"""(?:'"'"'|'\\''|\\*+["'])"""
#: After a quoted name: ``": ``, ``'] = ``, and the ``" value=`` of XML and ``", "value": `` of JSON.
_QUOTED_KEY = lazy_pattern(
    rf"{_QUOTE}(?:,?\s++|,)(?:value|{_QUOTE}value{_QUOTE})[:=]\s*+|{_QUOTE}\]?\s*+(?::|=>?|\|\|=)\s*+"
)
#: XML of the form ``key="Name" value="…"``. ``Name`` determines whether the value is secret, not the word ``key``.
_KEY_ATTRIBUTE = lazy_pattern(rf"key={_QUOTE}[\w.:-]++{_QUOTE}\s++value=", re.IGNORECASE)
#: Around the first argument of a call: ``define('NAME', 'value')``.
_CALL_START = lazy_pattern(rf"\( ?{_QUOTE}\Z")
_NEXT_ARGUMENT = lazy_pattern(rf"{_QUOTE},\s*+(?={_QUOTE})")
#: After the name of an XML element, or a name that a ``value`` element follows.
_XML_TEXT = lazy_pattern(
    r"(?:</\w++>\s*+<value|(?: [^<>]{0,256}+)?)>(?:<!\[CDATA\[(?P<data>.*?)(?:\]\]>|\Z)|(?P<text>[^<]*+)(?=</))",
    re.DOTALL,
)
#: Before the first word of a line; ``item`` is the dash of a YAML list.
_LINE_START = lazy_pattern(r"[ \t]*+(?P<item>- ++)?")
#: Configuration file directives that are followed by a space and a password.
_DIRECTIVES = ("requirepass", "masterauth", "auth_pass", "rootpw", "bindpw")
_COLON = lazy_pattern(r":[ \t]++")
_LINE_BREAKS = lazy_pattern(r"(?>(?:[ \r]*+\n)+)")
#: A YAML value below its key: a block scalar, or indented lines that are not a mapping.
_BELOW_KEY = lazy_pattern(
    r":[ \t]*+(?:[!&]\S{1,64}+ *+)?(?P<block>[|>][\d+-]{0,2}+[ \t]*+)?(?:#[^\n]{0,256}+)?"
    r"(?>(?:[ \r]*+\n)+)(?P<indent> ++)"
    r"(?(block)|(?!(?:- )?[\w.-]++:\s))"
)
#: HTTP headers, which need no space after the colon.
_HEADER = lazy_pattern(
    r"(?:x-[\w-]++|private-token|api-?key):(?![\s/])|[\w-]*authorization:(?=[a-z]++ )", re.IGNORECASE
)
#: Between an option and its value, in a command line or in a JSON list.
_SPACE = lazy_pattern(r"""(?:\\*+["'],\s*+|["']?(?>(?:\s|\\\n)+))(?!--)""")
_SCHEME = lazy_pattern(r"(?:Bearer|Basic|Token|ApiKey|Splunk|Negotiate|NTLM) ++", re.IGNORECASE)
#: A quoted value; one that is never closed takes the rest of the text.
_QUOTED = lazy_pattern(
    r"""(?P<quote>"{3}|'{3}|\\++["']|'"'"'|'\\'')(?P<escaped>.*?)(?:(?P=quote)|\Z)"""
    r"""|"(?P<double>(?>(?:[^"\\]|\\.?)*))"?|'(?P<single>(?>(?:'"'"'|'\\''|[^'])*))'?|\[(?P<list>[^\]]*+)\]?""",
    re.DOTALL,
)
#: An unquoted value ends at white space, at a closing quote, or where the next ``name=`` begins.
_UNQUOTED = lazy_pattern(
    r"""(?>(?:(?!\\?["'](?:[\s,;)\]}]|\.?\Z)|[,;&](?:[\w.-]{1,64}=|\s|\Z))(?:"[^"]{0,256}+"|'[^']{0,256}+'|\\ |\S))+)"""
)
#: The start of a quoted argument, up to a name in it: ``'--env=``, ``"o=user=u,``.
_QUOTED_START = lazy_pattern(r"""(?<![^\s=\[,])["'](?P<lead>[^\s"']*+)\Z""")
_BARE_START = lazy_pattern(r"""[^\s"']*+""")
_OPTION_WITH_EQUALS = lazy_pattern(r"-[\w-]++=")
#: How many characters to search backwards from a name for the start of the argument that contains it.
_LOOK_BACK = 256
#: Matches the rest of a field within an argument, including spaces. Keyed by the quote that ends the argument.
_FIELD = {
    quote: lazy_pattern(rf"(?>(?:(?![,;&] ?[\w.-][\w. -]{{0,64}}=| -)[^\n{quote}])*)") for quote in ("", "'", '"')
}
_WORD_WITH_AT = lazy_pattern(r"(?<!\S)[^\s@]*+@\S*+")
_USER = lazy_pattern(r"[^/:]*+:")
_URL_SCHEME = lazy_pattern(r"[a-z\d+]{0,32}\Z", re.IGNORECASE)
#: Schemes whose URLs name an account before the ``@``. In all others, such as ``https`` and ``discord``, it is a token.
_ACCOUNT_SCHEME = lazy_pattern(
    r"ssh|scp|s?ftps?|rsync|git|svn|smb|cifs|nfs|tcp|postgres(?:ql)?|pgsql|mysql2?|mariadb|mongodb|mssql|sqlserver"
    r"|oracle|cockroach(?:db)?|clickhouse|amqps?|ldaps?|imaps?|smtps?|sips?|xmpp|docker|oci",
    re.IGNORECASE,
)
#: What no user name contains: a long run of letters with digits or capitals among them, or a UUID.
_RANDOM = lazy_pattern(r"(?=[a-zA-Z]{0,32}(?:\d|[a-z][A-Z]))[a-zA-Z\d]{20}|[\da-f]{8}(?:-[\da-f]{4}){3}")
#: Prefixes of the access tokens of GitHub, GitLab and Slack.
_TOKEN_PREFIX = lazy_pattern(r"gh[opsur]_|github_pat_|gl(?:pat|dt|ptt|cbt)-|xox[abp]-")
#: Passwords that only say that the user name is the secret.
_NO_PASSWORD = ("", "x", "X", "x-oauth-basic", "api_token")
#: Mount options: in an engine's error, up to the system's reason, and in a quoted field of ``--mount``.
_MOUNT_DATA = lazy_pattern(
    r"""(?<=, data: ).+?(?=: [a-z]{2,16}+[ /][a-z /-]{2,48}+(?:[.;"')(\\]|$)|$)"""
    r"""|(?<="volume-opt=o=)(?>(?:[^"\n]|"")+)""",
    re.MULTILINE,
)
#: A password among mount options. It may contain any character, so only the next ``,name=`` ends it.
_MOUNT_PASSWORD = lazy_pattern(
    r"((?<![^,])(?:(?:pass(?:word|wd)?2?|secret)=|user(?:name)?=[^,%]++%))(?>(?:(?!,[a-z][a-z\d_]{1,31}=).)+)"
)
#: ``user:password@host`` without a scheme; Go's MySQL driver also takes ``@(host)`` and ``@/database``.
_BARE_LOGIN = lazy_pattern(
    r"""(?<![^="'(,])(?!mailto:|jdbc:)((?://)?[\w.-]++:)[^\s"']{1,256}(?=@(?!sha\d{3}:)[\w\[(/$])"""
    r"""|(?<=:)((?:thin|oci):[\w.-]++/)[^\s']{1,256}(?=@)"""
)
#: The rules of a Redis user, up to a ``>password``: in an ACL file, after ``--user`` or ``ACL SETUSER``.
_ACL_RULES = r"""(?i:\b(?:set)?user)["']?,? ++[^\s>]{1,256}+ ++["']?on["']?,? ++(?>(?:[^\s>;|]{1,256}+ ++){0,5})"""
_BEFORE_ACL_PASSWORD = lazy_pattern(rf"{_ACL_RULES}(?>(?:>\S++ ++)*)\Z")
#: Secrets recognised by their format; the first group is kept.
_BY_FORMAT = (
    lazy_pattern(r"()SWM(?:TKN|KEY)-[\w-]++"),
    lazy_pattern(r"(-----BEGIN [A-Z ]{0,20}PRIVATE KEY(?: BLOCK)?-----).+?(?=-----END |\Z)", re.DOTALL),
    lazy_pattern(rf"""({_ACL_RULES}["'\\]?>)[^\s"']++(?>(?: ++>[^\s"']++)*)"""),
    lazy_pattern(
        r"()(?:\$\$?(?:apr1|2[abxy]|argon2(?:id|i|d))\$|(?<=:)\$[156y]\$|\{S?SHA\})[\w$./+=]{16,}+"
    ),  # password hashes
    lazy_pattern(r"""((?<![^\s,="'])user(?:name)?=[\w./\\@-]++%)(?!\*{3})[^\s,"']++"""),  # CIFS: user%password
    lazy_pattern(r"(\bBearer )[\w.~+/=-]++"),
    lazy_pattern(r"(\b(?:sqlplus|expdp|impdp) ++(?:-\w++ ++){0,4}[\w.-]++/)[^\s@']++"),
    lazy_pattern(r"""((?<![^\s"'=])pass:)[^\s"']++"""),
    lazy_pattern(r"(/hooks\.slack\.com/services/|/discord\.com/api/webhooks/)[\w/-]++"),
    lazy_pattern(
        r"""(\becho ++(?:-n ++)?["']?)[^|\n]{1,256}?(?=["']? *\| *"""
        r"""(?:chpasswd|[^|\n]{0,256}--password-stdin))"""
    ),
)
#: Text that precedes a password: command words, SQL, and MongoDB's ``db.auth``.
_BEFORE_SECRET = lazy_pattern(
    rf"{_BEFORE_ARGUMENT}"
    rf"|(?i:\bidentified ++(?:with ++\w++ ++)?by ++|\b(?:with|encrypted|login) ++password ++)(?={_QUOTE})"
    rf"|\bPASSWORD[ (](?={_QUOTE})|\.auth\([^,()]{{1,256}}+, ?(?={_QUOTE})"
)

#: A single word or path that no pattern can match.
_PLAIN = lazy_pattern(r"(?!.*(?:SWM|\.com/))[\w./][\w.]*+(?>(?:(?:/(?!-)|(?<!/)-)[\w.]*+)*)")


def is_secret_name(name: str) -> bool:
    """Returns whether a name, such as ``DB_PASSWORD``, suggests that its value is a secret."""
    if name.startswith(_PUBLIC_PREFIXES):
        return False
    words = map(str.lower, _WORD_OF_NAME.findall(name))
    return bool(_SECRET_PART.search(name.lower())) or any(
        _SECRET_WORD.search(word) and not _ORDINARY_WORD.fullmatch(word) for word in words
    )


def redacted_text(text: str, *, is_argument: bool = False) -> str:
    """Replaces the secrets in ``text`` with ``***``.

    Hides passwords in URLs, join tokens and private keys. Also hides values whose name suggests a secret, as in
    ``password=x``, ``"password": "x"`` or ``--password x``.

    Pass ``is_argument`` if ``text`` is a single command-line argument. A space then does not end a secret value.
    """
    if not text or _PLAIN.fullmatch(text):
        return text
    text = _without_formats(text)
    text = _hidden(text, _positional_spans(text))
    return _hidden(text, _secret_spans(text, is_argument))


def redacted_error(text: str) -> str:
    """Replaces the secrets that an error message quotes, such as mount options and URLs, with ``***``.

    Unlike ``redacted_text``, it never takes a word of the message for a value, as in ``get api_key: no such volume``
    or ``expected KEY=VALUE``. So code can still match the result.
    """
    text = _without_formats(text)
    spans = _secret_spans(text, is_argument=False) if "=" in text else ()
    assigned = (span for span in spans if text.endswith(("=", "='", '="', '=\\"'), 0, span[0]))
    return _hidden(text, (span for span in assigned if not text.startswith(("VALUE", "value"), span[0])))


def _without_formats(text: str) -> str:
    """Hides the secrets that their own format gives away, whatever their name."""
    text = _MOUNT_DATA.sub(lambda options: _without_mount_passwords(options[0]), text)
    for pattern in _BY_FORMAT:
        text = pattern.sub(rf"\1{HIDDEN}", text)
    return _WORD_WITH_AT.sub(_without_login, text) if "@" in text else text


def _without_mount_passwords(options: str) -> str:
    return _MOUNT_PASSWORD.sub(rf"\1{HIDDEN}", options)


def redacted_value(name: str, value: str) -> str:
    """Redacts the value of a variable, label or option. The entire value is hidden if ``name`` indicates a secret."""
    if value and is_secret_name(name) and not _SECRETS_FOLDER.fullmatch(value):
        return HIDDEN
    return redacted_text(_without_mount_passwords(value) if name == "o" else value, is_argument=True)


def redacted_argument(word: str) -> str:
    """Redacts secrets in one command-line argument.

    In ``PASSWORD=a b`` or ``--env=PASSWORD=a b``, everything after ``PASSWORD=`` counts as the secret, including
    spaces.
    """
    option = _OPTION_WITH_EQUALS.match(word)
    for start in (0, option.end()) if option else (0,):
        name, equals, value = word[start:].partition("=")
        if equals and (name == "o" or is_secret_name(name)) and not re.search(r"""[\s,"'?@<>]""", name):
            return f"{word[:start]}{name}={redacted_value(name, value)}"
    return redacted_text(word, is_argument=True)


def redacted_arguments(arguments: Iterable[str], program: Sequence[str] = ()) -> list[str]:
    """Replaces the secrets in a list of command-line arguments with ``***``, such as the word after ``--password``.

    ``program`` is the command that receives the arguments. It is needed because short options differ between programs:
    ``-a`` takes a password for ``redis-cli``, but not for ``ls``.
    """
    options, result, hide = _Options(), list[str](), False
    for word in (*program, *arguments):
        before = "".join(f"{earlier[-_LOOK_BACK:]} " for earlier in result[-_MAX_WORDS_BEFORE:])
        hide = hide or any(match.end() == len(before) for match in _BEFORE_SECRET.finditer(before))
        if hide and not word.startswith("--") and not _is_port_mapping(result[-1], word):
            result.append(HIDDEN)
            hide = False
            continue
        is_acl_password = word.startswith(">") and len(word) > 1 and _BEFORE_ACL_PASSWORD.search(before)
        option = ">" if is_acl_password else options.attached(word)
        is_secret = option and not _is_port_mapping(option, word[len(option) :])
        result.append(f"{option}{HIDDEN}" if is_secret else redacted_argument(word))
        hide = bool(_NAME.fullmatch(word)) and options.takes_secret(word)
        options.note(word, before.rstrip(" ").endswith(_SEPARATORS))
    return result[len(program) :]


def _is_port_mapping(option: str, value: str) -> bool:
    return option == "-p" and bool(_PORT_MAPPING.fullmatch(value))


def _hidden(text: str, spans: Iterable[tuple[int, int]]) -> str:
    parts, position = [], 0
    for start, end in spans:
        parts += [text[position:start], HIDDEN]
        position = end
    return "".join((*parts, text[position:]))


class _Options:
    """Tracks which options take a password while a command line is scanned word by word.

    This depends on the program: ``-a``, for example, takes a password after ``redis-cli``.
    """

    def __init__(self) -> None:
        self._short: set[str] = set()
        self._attached: set[str] = set()
        self._may_log_in = False
        self._program = self._previous = ""

    def note(self, word: str, starts_command: bool) -> None:
        program = "" if self._previous in _NAME_OPTIONS else word.rpartition("/")[2]
        self._previous = word
        if (starts_command or self._program == "sshpass") and _OTHER_PROGRAMS.fullmatch(program):
            self._short, self._attached, self._program = set(), set(), ""
        if program in _SHORT_OPTIONS:
            self._short.update(_SHORT_OPTIONS[program])
            self._program = program
        if _ATTACHED.fullmatch(program):
            self._attached.add("-p")
        if word == "login" and self._may_log_in:
            self._short.add("-p")
        self._may_log_in = program in _LOGIN_CLIENTS or (self._may_log_in and word not in _OTHER_COMMANDS)

    def attached(self, word: str) -> str:
        """Returns the option at the start of a command-line argument, if a password is attached to that option.

        For example, ``-pHunter2`` gives ``-p``. An argument without an attached password gives ``""``.
        """
        if _WHOLE_OPTION.match(word):
            return ""
        alone = self._without_switches(word)
        for option in (*self._short, *self._attached):
            prefix = f"{option}=" if option.startswith("--") else option
            if alone.startswith(prefix) and alone[len(prefix) : len(prefix) + 1].strip():
                return word[: len(word) - len(alone) + len(prefix)]
        return ""

    def takes_secret(self, word: str) -> bool:
        return self._without_switches(word) in self._short or (
            word[0] == "-" and is_secret_name(word) and not _PUBLIC_OPTION.search(word)
        )

    def _without_switches(self, word: str) -> str:
        switches = _CURL_SWITCHES.match(word) if "--proxy-user" in self._short else None
        return f"-{word[switches.end() :]}" if switches else word


def _positional_spans(text: str) -> Iterator[tuple[int, int]]:
    """Yields the (start, end) offsets of passwords that follow a keyword, as in SQL's ``IDENTIFIED BY 'password'``."""
    position = 0
    while before := _BEFORE_SECRET.search(text, position):
        start, end = _value_at(text, before.end())
        position = max(end, before.end())
        if start < end:
            yield start, end


def _service_options(text: str) -> Iterator[int]:
    """Yields the offset in ``text`` of each option of a ``docker service create`` command, up to the image name."""
    position = 0
    while command := _SERVICE_CREATE.search(text, position):
        position = command.end()
        while option := _SERVICE_OPTION.match(text, position):
            yield option.start("option")
            position = option.end()


def _secret_spans(text: str, is_argument: bool) -> Iterator[tuple[int, int]]:
    """Yields the (start, end) offsets of each value whose name suggests a secret, as in ``DB_PASSWORD=abc``."""
    options, position, of_service = _Options(), 0, set(_service_options(text))
    first_word = _BARE_START.match(text) if is_argument else None
    while name := _NAME.search(text, position):
        position = name.end()
        if name[0] == "--secret" and name.start() in of_service:  # names a secret of the swarm
            continue
        if name[0] == "--ca-key" and _BEFORE_CA_KEY.search(text, max(name.start() - _LOOK_BACK, 0), name.start()):
            continue
        start, end = _value_of(name, options, first_word is not None and position < first_word.end())
        if start < end:
            position = end
            if text[start:end].rstrip(".:") != HIDDEN and not _SECRETS_FOLDER.fullmatch(text, start, end):
                yield start, end
        before = text[max(name.start() - 8, 0) : name.start()]
        options.note(f"/{name[0]}" if before.endswith("/") else name[0], before.rstrip(" ").endswith(_SEPARATORS))


def _value_of(name: re.Match[str], options: _Options, starts_argument: bool) -> tuple[int, int]:
    """Returns the (start, end) offsets of the secret after an option or variable, such as ``x`` in ``--password x``.

    ``name`` is the regex match of the option or variable. Returns an empty range if no secret follows.
    """
    text, word, (start, end) = name.string, name[0], name.span()
    option = options.attached(text[start : end + 2]) if word[0] == "-" else ""
    if option and not (option == word and _SPACE.match(text, end)):
        first, last = _value_at(text, start + len(option))
        return (0, 0) if _is_port_mapping(option, text[first:last]) else (first, last)
    if is_secret_name(word) and (span := _named_value(name, starts_argument)):
        return span
    if options.takes_secret(word) and (separator := _SPACE.match(text, end)):
        first, last = _value_at(text, separator.end())
        return (0, 0) if text[first:last] in _PROSE or _is_port_mapping(word, text[first:last]) else (first, last)
    return 0, 0


def _named_value(name: re.Match[str], starts_argument: bool) -> tuple[int, int] | None:
    """Returns the (start, end) offsets of the value after a secret's name, such as ``x`` in ``PASSWORD=x``.

    ``name`` is the regex match of the name. Understands shell, HTTP header and configuration file syntax. Returns
    ``None`` if no value follows.
    """
    text, word, (start, end) = name.string, name[0], name.span()
    if _KEY_ATTRIBUTE.match(text, start) or (text.endswith("/", 0, start) and _FILE_ERROR.match(text, end)):
        return None
    before, look_back = text[start - 1 : start], max(start - _LOOK_BACK, 0)
    line = _LINE_START.fullmatch(text, max(text.rfind("\n", look_back, start) + 1, look_back), start)
    if separator := _ASSIGNMENT.match(text, end):
        value = separator.end()
        if line and (line["item"] or separator[0] != "=") and not text.startswith(("'", '"', "\\", HIDDEN), value):
            return _rest_of_line(text, value)  # an item in YAML, or INI
        if line and start and text.startswith(" ", value):
            return _rest_of_line(text, value + 1)
        return _assigned_value(text, start, value, starts_argument)
    if separator := _QUOTED_KEY.match(text, end):
        return (0, 0) if text.startswith("{", separator.end()) else _value_at(text, separator.end())
    if (separator := _NEXT_ARGUMENT.match(text, end)) and _CALL_START.search(text, max(start - 8, 0), start):
        return _value_at(text, separator.end())
    if before in ("<", ">") and (element := _XML_TEXT.match(text, end)):
        return element.span(element.lastgroup or 0)
    is_key = (line and line[0]) or (text.endswith(("{", "{ ", ", "), 0, start) and text.startswith((": '", ': "'), end))
    is_field = _FIELD_NAME.search(word) or (is_key and word in _YAML_KEYS)
    below = _BELOW_KEY.match(text, end) if is_field or word in _YAML_KEYS else None
    if below and len(below["indent"]) > (len(line[0]) if line else 0):
        return _indented_lines(text, below.end(), below["indent"])
    if separator := (is_field and _COLON.match(text, end)) or _HEADER.match(text, start):
        if before in ("'", '"'):
            return separator.end(), _value_at(text, start - 1)[1]
        value = (_SCHEME.match(text, separator.end()) or separator).end()
        if (line or text.endswith("  ", 0, start)) and not text.startswith(HIDDEN, value):  # YAML, or a header
            return _rest_of_line(text, value)
        return _value_at(text, value)
    if text.endswith("variable '", 0, start) and text.startswith(" ", end):  # docker's env file error message
        return end + 1, _value_at(text, start - 1)[1]
    if word in _DIRECTIVES and text.startswith(" ", end):
        first, last = _value_at(text, end + 1)
        return None if text[first:last] in _PROSE else (first, last)
    return None


def _rest_of_line(text: str, start: int) -> tuple[int, int]:
    end = text.find("\n", start)
    return start, len(text) if end < 0 else end


def _indented_lines(text: str, start: int, indent: str) -> tuple[int, int]:
    if text.startswith(HIDDEN, start):
        return start, start + len(HIDDEN)
    end = _rest_of_line(text, start)[1]
    while (breaks := _LINE_BREAKS.match(text, end)) and text.startswith(indent, breaks.end()):
        end = _rest_of_line(text, breaks.end())[1]
    return start, end


def _assigned_value(text: str, name: int, start: int, starts_argument: bool) -> tuple[int, int]:
    """Returns the (start, end) offsets of the value in a ``NAME=value`` assignment, respecting surrounding quotes.

    ``name`` and ``start`` are the offsets in ``text`` at which the name and the value begin.
    """
    if text[start : start + 1] in "'\"":
        return _value_at(text, start)
    if text.endswith(("'", '"'), 0, name):  # 'NAME=a b': the quote before the name ends the value
        return start, _value_at(text, name - 1)[1]
    opening = _QUOTED_START.search(text, max(name - _LOOK_BACK, 0), name)
    if opening and _OPTION_WITH_EQUALS.fullmatch(opening["lead"]):  # '--env=NAME=a b'
        return start, _value_at(text, opening.start())[1]
    first, end = _value_at(text, start)
    if first == start and text.startswith(" ", end) and (opening or starts_argument):  # 'user=u,password=a b,vers=3'
        rest = _FIELD[opening[0][0] if opening else ""].match(text, end)
        end = rest.end() if rest else end
    return first, end


def _value_at(text: str, start: int) -> tuple[int, int]:
    """Returns the (start, end) offsets of the value that begins at ``start``, excluding any enclosing quotes."""
    if quoted := _QUOTED.match(text, start):
        rest = _UNQUOTED.match(text, quoted.end())
        if rest is None or rest[0][0] in ",;&)]}.":
            return quoted.span(quoted.lastgroup or 0)
        return start, rest.end()
    value = _UNQUOTED.match(text, start)
    return value.span() if value else (0, 0)


def _without_login(word: re.Match[str]) -> str:
    """Redacts the password or token in a URL or other word of the form ``user:password@host``."""
    parts = word[0].split("://")
    schemes = [scheme[0] if (scheme := _URL_SCHEME.search(part[-32:])) else "" for part in parts]
    parts[1:] = map(_without_user_part, parts[1:], schemes, strict=False)
    parts[0] = _BARE_LOGIN.sub(rf"\1\2{HIDDEN}", parts[0])
    return "://".join(parts)


def _without_user_part(rest: str, scheme: str) -> str:
    """Redacts what follows a URL's ``://``. A password may contain ``/`` and ``@``, so it ends at the last ``@``."""
    login, at, _ = rest.partition("@sha256:")[0].rpartition("@")
    names_account = "http" not in scheme.lower() and any(map(_ACCOUNT_SCHEME.fullmatch, scheme.split("+")))
    if user := _USER.match(login):
        stands_alone = login[user.end() :] in _NO_PASSWORD and user[0] != ":" and not names_account
        shown = f"{HIDDEN}:" if stands_alone or _is_token(user[0]) else user[0]
        return f"{shown}{HIDDEN}{rest[len(login) :]}"
    authority = login.partition("/")[0]
    if authority != login and "@" in authority:  # the last ``@`` is in the path
        login = authority.rpartition("@")[0]
    elif authority != login:  # a host and a path, unless it is a token in Base64
        return f"{HIDDEN}{rest[len(login) :]}" if "." not in login and _is_token(authority) else rest
    is_secret = at and login and (_is_token(login) or not names_account)
    return f"{HIDDEN}{rest[len(login) :]}" if is_secret else rest


def _is_token(user: str) -> bool:
    return bool(_TOKEN_PREFIX.match(user) or _RANDOM.search(user))


def line_redactor() -> Callable[[str], str]:
    """Returns ``redacted_text`` for the lines of a stream, in which a private key spans several."""
    in_key = False

    def redact(line: str) -> str:
        nonlocal in_key
        is_inside = in_key and "-----END " not in line
        in_key = is_inside or ("PRIVATE KEY" in line and "-----BEGIN " in line and "-----END " not in line)
        return HIDDEN if is_inside else redacted_text(line)

    return redact
