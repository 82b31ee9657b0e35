"""The fields and value types that Traefik 2 and 3 accept in labels."""

from __future__ import annotations

import re
from collections.abc import Sequence
from functools import cache

_BALANCER, _MIDDLEWARE = "http.services.*.loadbalancer", "http.middlewares.*"
#: The fields that may follow each prefix of a label's key, in which ``*`` is any name. A field holds text, unless it is
#: a prefix itself or has a type: one of ``_VALUES``, ``section``, ``switch`` (a section that may be just ``true``), or
#: ``any``. What follows other prefixes is not checked.
_FIELDS = {
    "": "enable:bool http tcp udp tls:any docker swarm",
    "docker": "network lbswarm:bool allownonrunning:bool",
    "swarm": "network lbswarm:bool",
    "http": "routers:section services:section middlewares:section serverstransports:any",
    "tcp": "routers:section services:section middlewares:section serverstransports:any",
    "udp": "routers:section services:section",
    "tcp.routers.*": "rule rulesyntax entrypoints middlewares service priority:int tls:switch",
    "tcp.routers.*.tls": "certresolver options domains:any passthrough:bool",
    "udp.routers.*": "entrypoints service",
    "http.routers.*": (
        "rule rulesyntax entrypoints middlewares service priority:int tls:switch observability parentrefs:any"
    ),
    "http.routers.*.tls": "certresolver options domains:any",
    "http.routers.*.observability": "accesslogs:bool metrics:bool tracing:bool traceverbosity",
    "http.services.*": "loadbalancer weighted:any mirroring:any failover:any highestrandomweight:any middlewares",
    _BALANCER: (
        "server sticky:switch healthcheck passivehealthcheck:section passhostheader:bool responseforwarding "
        "serverstransport strategy"
    ),
    f"{_BALANCER}.server": "port scheme url weight:int preservepath:bool",
    f"{_BALANCER}.responseforwarding": "flushinterval:duration",
    f"{_BALANCER}.sticky": "cookie:switch",
    f"{_BALANCER}.sticky.cookie": "name path domain samesite secure:bool httponly:bool maxage:int",
    f"{_BALANCER}.healthcheck": (
        "scheme mode path method hostname status:int port:int followredirects:bool headers:section "
        "interval:duration unhealthyinterval:duration timeout:duration"
    ),
    _MIDDLEWARE: (
        "addprefix basicauth buffering chain circuitbreaker compress:switch contenttype:switch digestauth "
        "encodedcharacters:section errors forwardauth grpcweb:section headers inflightreq ipallowlist ipwhitelist "
        "passtlsclientcert:section plugin:section ratelimit redirectregex redirectscheme replacepath replacepathregex "
        "retry stripprefix stripprefixregex"
    ),
    f"{_MIDDLEWARE}.addprefix": "prefix",
    f"{_MIDDLEWARE}.basicauth": "users usersfile realm headerfield removeheader:bool",
    f"{_MIDDLEWARE}.buffering": (
        "maxrequestbodybytes:int maxresponsebodybytes:int memrequestbodybytes:int memresponsebodybytes:int "
        "retryexpression"
    ),
    f"{_MIDDLEWARE}.chain": "middlewares",
    f"{_MIDDLEWARE}.circuitbreaker": (
        "expression responsecode:int checkperiod:duration fallbackduration:duration recoveryduration:duration"
    ),
    f"{_MIDDLEWARE}.compress": (
        "defaultencoding encodings excludedcontenttypes includedcontenttypes minresponsebodybytes:int"
    ),
    f"{_MIDDLEWARE}.digestauth": "users usersfile realm headerfield removeheader:bool",
    f"{_MIDDLEWARE}.errors": "status service query errorrequestheaders statusrewrites:section",
    f"{_MIDDLEWARE}.forwardauth": (
        "address addauthcookiestoresponse authrequestheaders authresponseheaders authresponseheadersregex "
        "authsigninurl headerfield tls:section maxbodysize:int maxresponsebodysize:int forwardbody:bool "
        "preservelocationheader:bool preserverequestmethod:bool trustforwardheader:bool"
    ),
    f"{_MIDDLEWARE}.headers": (
        "accesscontrolallowcredentials:bool accesscontrolallowheaders accesscontrolallowmethods "
        "accesscontrolalloworiginlist accesscontrolalloworiginlistregex accesscontrolexposeheaders "
        "accesscontrolmaxage:int addvaryheader:bool allowedhosts browserxssfilter:bool contentsecuritypolicy "
        "contentsecuritypolicyreportonly contenttypenosniff:bool custombrowserxssvalue customframeoptionsvalue "
        "customrequestheaders:section customresponseheaders:section featurepolicy forcestsheader:bool framedeny:bool "
        "hostsproxyheaders isdevelopment:bool permissionspolicy publickey referrerpolicy sslforcehost:bool sslhost "
        "sslproxyheaders:section sslredirect:bool ssltemporaryredirect:bool stsincludesubdomains:bool "
        "stspreload:bool stsseconds:int"
    ),
    f"{_MIDDLEWARE}.inflightreq": "amount:int sourcecriterion:section",
    f"{_MIDDLEWARE}.ipallowlist": "sourcerange ipstrategy:switch rejectstatuscode:int",
    f"{_MIDDLEWARE}.ipwhitelist": "sourcerange ipstrategy:switch",
    f"{_MIDDLEWARE}.ratelimit": "average:int burst:int period:duration sourcecriterion:section redis:section",
    f"{_MIDDLEWARE}.redirectregex": "regex replacement permanent:bool",
    f"{_MIDDLEWARE}.redirectscheme": "scheme port permanent:bool",
    f"{_MIDDLEWARE}.replacepath": "path",
    f"{_MIDDLEWARE}.replacepathregex": "regex replacement",
    f"{_MIDDLEWARE}.retry": (
        "status attempts:int maxrequestbodybytes:int initialinterval:duration timeout:duration "
        "disableretryonnetworkerror:bool retrynonidempotentmethod:bool"
    ),
    f"{_MIDDLEWARE}.stripprefix": "prefixes forceslash:bool",
    f"{_MIDDLEWARE}.stripprefixregex": "regex",
}
#: The pattern and the description of each type of value.
_VALUES = {
    "bool": ("[01tTfF]|true|True|TRUE|false|False|FALSE", "true or false"),
    "int": (r"[+-]?\d+", "a whole number"),
    "duration": (r"[+-]?(\d+|((\d+(\.\d*)?|\.\d+)([nu\u00b5\u03bcm]?s|m|h))+)", "a duration such as 10s"),
}


def fields_after(parts: Sequence[str]) -> dict[str, str]:
    """Returns the type of each field that may follow the dot-separated ``parts`` of a key; empty if it is not known."""
    path = ".".join("*" if at == 2 else one.lower() for at, one in enumerate(parts))
    return _fields(path) if path in _FIELDS else {}


@cache
def _fields(path: str) -> dict[str, str]:
    pairs = (one.partition(":")[::2] for one in _FIELDS[path].split())
    return {name: kind or ("section" if f"{path}.{name}".lstrip(".") in _FIELDS else "text") for name, kind in pairs}


def type_of(parts: Sequence[str]) -> str:
    return fields_after(parts[:-1]).get(parts[-1].lower(), "any") if parts else "section"


def expectation(kind: str, value: str) -> str:
    """Describes the values of a type, if ``value`` is not one of them."""
    return _VALUES[kind][1] if kind in _VALUES and not re.fullmatch(_VALUES[kind][0], value, re.ASCII) else ""
