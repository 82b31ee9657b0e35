"""Servers that the program reaches, but that reject it or that it does not trust."""

from __future__ import annotations

import re
from collections.abc import Sequence
from urllib.parse import unquote

from backends.diagnosis.fix import NO_FIX, Fix, FixEffect
from backends.diagnosis.why.case import Case, CauseRule
from backends.diagnosis.why.causes import ServiceCause as Cause
from backends.diagnosis.why.diagnosis import Explanation
from backends.diagnosis.why.rules import is_typo
from backends.diagnosis.why.stages.connections import as_word, last_error, replacing, updating
from backends.diagnosis.why.stages.listening import running_task
from backends.model import Service
from backends.model.spec import mapping
from backends.state.mentions import mentioned
from backends.state.relations import relations
from backends.util.wording import listing

UNTRUSTED = (
    r"signed by unknown authority|unable to get local issuer|self.signed certificate|PKIX path building failed"
    r"|unable to verify the first certificate|error setting certificate|failed to load system roots"
)
REJECTED = r"authentication failed|access denied for user|login failed for user|NOAUTH|WRONGPASS|ACCESS_REFUSED"
_UNKNOWN = r"""(?:unknown (?=database)|(?=\w+ \S+ does not exist))(database|role) ["']([\w.-]+)["']"""
_BUNDLES = ("/etc/ssl/certs/ca-certificates.crt", "/etc/pki/tls/certs/ca-bundle.crt", "/etc/ssl/cert.pem")
_FIRST_START = "A database applies its variables only to an empty data directory: make later changes in the database."


def passwords(service: Service) -> dict[str, str]:
    """Returns the passwords in a spec, by the variable or option that has them."""
    option = re.findall(r"(--requirepass)[ =]([^\s$\"']+)", " ".join((*service.command, *service.args)))
    matches = (re.match(r"(\w*PASS(?:WORD|WD)?)=(.+)|(\w+)=\S+://[^:/]*:(.+)@", pair) for pair in service.env)
    return dict(option) | {match[1] or match[3]: match[2] or unquote(match[4]) for match in matches if match}


def _rejected(case: Case, lines: Sequence[str]) -> Explanation | None:
    if (error := last_error(lines, REJECTED)) is None:
        return None
    ours, servers = passwords(case.service), mentioned(case.service, case.snapshot)
    if not servers and case.is_unhealthy:
        return None  # a server logs the logins that it rejects
    for mention in servers:
        server, theirs = mention.service, passwords(mention.service)
        related = [name for name in ours if name[:2] == mention.host.variable[:2]] or list(ours)
        if len(related) == 1 and theirs and set(ours.values()).isdisjoint(theirs.values()):
            name, source = related[0], min(theirs, key=lambda one: "ROOT" in one)
            message = f"{server.name} rejects its login: {name} does not match the server's {source}"
            fix = case.update("--env-add", f"{name}=VALUE", placeholders=("VALUE",))
            advice = f"Give {name} the password that {server.name} has in {source}."
            is_sure = error[1] and len(servers) == 1
            return Explanation(Cause.LOGIN_REJECTED, message, (), fix, advice, is_sure)
    message = f"{servers[0].service.name if len(servers) == 1 else 'a server'} rejects its login"
    if len(servers) == 1 and set(ours.values()) & set(passwords(servers[0].service).values()):
        message += ", although both specs have the same password; its data may hold an older one"
    advice = f"Give it the user and the password that the server expects. {_FIRST_START}"
    advice += " A secret that was created with echo ends with a newline." * bool(case.service.secrets)
    evidence = tuple(
        f"{service.name} has its credentials in {listing(sources)}"
        for service in (case.service, *(each.service for each in servers))
        if (sources := [*passwords(service), *(f"the secret {name}" for name, _ in service.secrets)])
    )
    return Explanation(Cause.LOGIN_REJECTED, message, evidence, advice=advice, quote=case.quote(error[0].string))


def _unknown_database(case: Case, lines: Sequence[str]) -> Explanation | None:
    if (error := last_error(lines, _UNKNOWN)) is None:
        return None
    kind, name, servers = error[0][1].lower(), error[0][2], mentioned(case.service, case.snapshot)
    if not servers and case.is_unhealthy:
        return None
    suffix, in_url = ("USER(?:NAME)?", "://") if kind == "role" else ("(?:DB|DATABASE)(?:_?NAME)?", r"\w/")
    create = _createdb(case, name) if error[0][0].startswith("database") else NO_FIX
    for server in (one.service for one in servers):
        for variable, value in mapping(server.env).items():
            if re.fullmatch(rf"\w+_{suffix}", variable) and value != name and re.fullmatch(r"[\w.-]+", value):
                flags = replacing(case, rf"({suffix}=|{in_url}){re.escape(name)}(?=$|[?@])", rf"\g<1>{value}")
                message = f"{server.name} has no {kind} {name}: its {variable} is {value}"
                fix, advice = updating(case, *flags), f"Use {value}, or create {name}."
                if not is_typo(name, value):  # it may hold another application's data
                    fix, advice = create, f"Create {name}. Or, if it is meant to use {value}: {fix or 'set that name'}"
                return Explanation(Cause.UNKNOWN_DATABASE, message, (), fix, advice, error[1])
    advice = f"Create {name}, or correct the name. {_FIRST_START}"
    return Explanation(Cause.UNKNOWN_DATABASE, f"its database server has no {kind} {name}", (), create, advice)


def _createdb(case: Case, name: str) -> Fix:
    """The name is from the log, so a spec must have it too."""
    services = (one.service for one in mentioned(case.service, case.snapshot))
    servers = [one for one in services if re.search(r"(?:postgres|postgis|pgvector|timescaledb)(?:[:@]|$)", one.image)]
    if len(servers) != 1 or not (task := running_task(case, server := servers[0])):
        return NO_FIX
    if name.startswith("-") or not re.search(as_word(re.escape(name)), " ".join((*case.service.env, *server.env))):
        return NO_FIX
    user = mapping(server.env).get("POSTGRES_USER") or "postgres"
    fix = Fix.of(FixEffect.DATABASE, "docker exec", task.container_id[:12], "createdb", "-U", user, name)
    warning = f"The new database is empty. If it existed before, check that {server.name} still has its volume."
    return fix.on(relations(case.snapshot).node_names.get(task.node_id, "")).warned(warning)


def _untrusted(case: Case, lines: Sequence[str]) -> Explanation | None:
    if (error := last_error(lines, UNTRUSTED)) is None:
        return None
    files = [case.file(path) for path in _BUNDLES]
    has_own_store = re.search("(?i)PKIX|self.signed|first certificate", error[0].string)
    if not has_own_store and all(file and not file.exists for file in files):
        message = "it cannot verify a TLS certificate: the image has no CA certificates"
        fix = case.update("--mount-add", f"type=bind,source={_BUNDLES[0]},target={_BUNDLES[0]},readonly")
        fix = fix.warned(f"Each node must have this file. On Red Hat systems, the source is {_BUNDLES[1]}.")
        advice = "Install the package ca-certificates in the image."
        return Explanation(Cause.NO_CA_BUNDLE, message, (f"{_BUNDLES[0]} is missing",), fix, advice, error[1])
    message = "it does not trust the authority that signed a server's TLS certificate"
    advice = (
        "Add the authority's certificate as a config, and name its path in SSL_CERT_FILE (Node.js: NODE_EXTRA_CA_CERTS;"
        " Java: its trust store). For a public authority, install ca-certificates in the image."
    )
    return Explanation(Cause.UNTRUSTED_CERTIFICATE, message, advice=advice)


def explain_login(case: Case, lines: Sequence[str]) -> Explanation | None:
    """Explains the refusal with which ``lines`` end."""
    found = (rule(case, lines) for rule in (_rejected, _unknown_database, _untrusted))
    return max(filter(None, found), key=lambda one: one.confirmed, default=None)


RULES: tuple[CauseRule, ...] = (lambda case: explain_login(case, case.log),)
