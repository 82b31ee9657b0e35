"""Recognizes ordinary values, which are hidden after a secret name but stay readable where they recur."""

from __future__ import annotations

import re

from backends.util.lazy_pattern import lazy_pattern
from backends.util.redaction.patterns import is_secret_name

#: Values that would match by chance: short ones, numbers, durations, paths, variables, switches and product names.
COMMON = lazy_pattern(
    r".{0,3}|\d{1,5}[a-z]{0,2}|\W++|-----[A-Z ]++-*+|(?-i:(?>(?:/[a-z_.-]++\d?)+)/?|\$\{?[A-Z_]++\}?)|/run/secrets/.*"
    r"|true|false|none|null|(?:en|dis)abled?|required?|optional|default|auto|always|never|strict|basic|bearer|trust"
    r"|file|local(?:host)?|https?|admin|root|user|guest|test|example|pass(?:word)?|secret|token|cookie|database"
    r"|postgres(?:ql)?|pgsql|mysql|mariadb|sqlite|mongo(?:db)?|redis|rabbitmq|docker|ldap|oidc|oauth2?",
    re.IGNORECASE,
)
#: Names that denote a credential. The others, such as ``SORT_KEY`` and ``AUTH_ENV``, often do not.
_STRONG_NAME = lazy_pattern(
    r"pass|pw|secret|token|cred|authori[sz]ation|webhook|psk|jwt|salt"
    r"|(?:api|app|access|auth|private|master|root|admin|crypt(?:ion)?|signing|license|shared|redis(?:cli)?)[_.-]?"
    r"(?:key|auth)"
)
#: Ends of names that describe a secret without holding it. Those of ``_WEAK_SUFFIX`` do not apply to a strong name.
_SUFFIX = lazy_pattern(r"[_.-](?:file|path|dir|name|type|algorithm|timeout|ttl|lifetime|length|size)s?$")
_WEAK_SUFFIX = lazy_pattern(
    r"[_.-](?:user(?:name)?|host|domain|port|ur[li]|address|endpoint|issuer|realm|mode|method|driver|provider|backend"
    r"|prefix|version|enabled|rule|service|entrypoint|middleware|certresolver)(?:e?s)?$"
)
_WORD = r"(?:[A-Z]?[a-z]{1,13}|[A-Z]{1,13})"
_HOST = lazy_pattern(r"\*?\.?(?:[a-z\d-]{1,24}\.){1,8}(?:[a-z]{2,11}|\d{1,3})(?::\d{1,5})?")
#: A part of a path, URL or identifier that is not random.
_READABLE = lazy_pattern(rf"{_WORD}\d{{0,3}}|\d{{1,9}}[a-z]{{0,2}}")
#: Messages of Docker that quote no free text.
FIXED_MESSAGE = lazy_pattern(
    r"task: non-zero exit \(\d+\)[a-z: ]*|No such (?:image|container): \S+|no suitable node .*"
)
#: The words by which Docker's other messages are understood.
_VOCABULARY = (
    "accepted access address allocated already assigned attachment available bind canceled cancelled completed config "
    "connection constraints container context could created daemon deadline denied device directory dockerexec does "
    "driver early enabled endpoint error exceeded executable exists exited failed failure find finished format found "
    "from gateway health image insufficient invalid join killed left manifest memory missing mounting moved "
    "namespaces network node non-overlapping non-zero orphaned overlaps path paused pending permission platform "
    "plugin pool port preparing process progress pull ready refused rejected removed resources rollback running "
    "runtime sandbox scheduling service shim shutdown signal sleep source space started starting status subnet such "
    "suitable task termination timeout unable unauthorized unhealthy unknown unsupported update user volume vxlan "
)


def is_setting(name: str, value: str) -> bool:
    """Returns whether a hidden value is a mere setting, as in ``AUTH_ENV=production`` or ``SECRET_NAME=shop_db``."""
    lower = name.lower()
    is_weak, has_weak_suffix = not _STRONG_NAME.search(lower), _WEAK_SUFFIX.search(lower)
    if has_weak_suffix and lower.startswith("traefik.") and ".routers." in lower:  # a router may have any name
        return True
    if is_weak and (_HOST.fullmatch(value) or (re.fullmatch(_WORD, value) and is_secret_name(name))):
        return True
    describes = _SUFFIX.search(lower) or (is_weak and has_weak_suffix)
    return bool(describes) and all(map(_READABLE.fullmatch, re.findall(r"[^\W_]+", value)))


def describes_secret(name: str) -> bool:
    """Returns whether the end of a name says that it holds no secret, as in ``AUTH_ENV`` or ``SESSION_DOMAIN``."""
    lower = name.lower()
    return not _STRONG_NAME.search(lower) and bool(lower.endswith("_env") or _WEAK_SUFFIX.search(lower))


def is_docker_word(text: str) -> bool:
    """Returns whether ``text`` is a word of Docker's messages, or a part of one."""
    return text.lower() in _VOCABULARY
