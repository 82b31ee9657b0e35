"""Searches a reverse proxy's log for errors that explain why a URL fails."""

from __future__ import annotations

import re
import time

from msgspec import structs

from backends.diagnosis.faults.causes import FaultCause
from backends.diagnosis.faults.fault import NetworkFault
from backends.diagnosis.fix import NO_FIX
from backends.diagnosis.proxy.model import TRAEFIK, ProxyRoute, ReverseProxy
from backends.diagnosis.proxy.traefik import refresh_seconds
from backends.diagnosis.proxy.traefik_labels import normalized
from backends.diagnosis.trace.url.evidence import UrlEvidence
from backends.state.placement import matches
from backends.util.wording import listing

_SOCKET = "/var/run/docker.sock"
_PROVIDER_ERROR = re.compile("Provider (connection )?error|Failed to get Swarm services")
_ABOUT_A_ROUTE = re.compile(r'routerName\W|\bcontainer(=|":)')
_FILE_ERROR = re.compile(
    r"(?i)unable to (append|parse) certificate|default certificate|providerName\W+file|file\.Provider"
)


def _error_in(line: str) -> str:
    """Extracts the error message from a Traefik log line, in text or JSON format; empty if there is none."""
    match = re.search(r'(?:error|msg)(?:=|":)"((?:[^"\\]|\\.)*)"', line) or re.search(r"\bERR (.+?) \w+=", line)
    return match[1].replace('\\"', "") if match else ""


def _mentions(route: ProxyRoute) -> tuple[re.Pattern[str], re.Pattern[str]]:
    """Returns two regexes that find Traefik's log lines about ``route``: by router name, and by container name."""
    owner = route.owner.name
    router = re.compile(rf"routerName\W{{1,3}}([\w-]+-)?{re.escape(route.name)}@")
    # Traefik appends the ID of the task or container to the name.
    return router, re.compile(rf"\bcontainer\W{{1,3}}({re.escape(owner)}|{normalized(owner)})-[a-z0-9]+(?![\w-])")


def last_errors(evidence: UrlEvidence) -> list[str]:
    """Returns the last two errors in a reverse proxy's log that may concern the URL under test.

    Errors about the proxy's other routes are skipped.
    """
    own = _mentions(evidence.route) if evidence.route is not None else ()
    lines = (
        one for one in evidence.log if not own or not _ABOUT_A_ROUTE.search(one) or any(p.search(one) for p in own)
    )
    return list(lines)[-2:]


def provider_fault(evidence: UrlEvidence, proxy: ReverseProxy) -> NetworkFault | None:
    """Reports a problem if the proxy's log says that it cannot list the swarm's services through the Docker API."""
    errors = [one for one in evidence.log if _PROVIDER_ERROR.search(one)]
    if not errors:
        return None
    fix, why, hint, line = NO_FIX, "", "", errors[-1]
    service = evidence.snapshot.services.get(proxy.workload.key.id)
    if "not a swarm manager" in line:
        workers = [
            one for one in (service.constraints if service else ()) if one.replace(" ", "").startswith("node.role")
        ]
        removed = [word for one in workers for word in ("--constraint-rm", one)]
        fix, why = proxy.workload.update(*removed, "--constraint-add", "node.role==manager"), ": it runs on a worker"
        kept = tuple(one for one in (service.constraints if service else ()) if one not in workers)
        managers = (
            one for one in evidence.snapshot.nodes.values() if one.role == "manager" and one.availability == "active"
        )
        if service is not None and not any(
            matches(structs.replace(service, constraints=kept), one) for one in managers
        ):
            fix, hint = NO_FIX, f"move it to a manager; no active one meets its constraints: {listing(kept) or 'none'}"
    elif "client version" in line:
        why = ": it is too old for this engine's API, and needs an upgrade"
    elif (
        _SOCKET in line
        and service is not None
        and not any(one.target.endswith("docker.sock") for one in service.mounts)
    ):
        mount = f"type=bind,source={_SOCKET},target={_SOCKET},readonly"
        fix, why = proxy.workload.update("--mount-add", mount), ": Docker's socket is not mounted"
    if not why and stale_note(evidence):
        return None  # the error may be over
    message = f"{proxy.name} cannot read the swarm's services{why}."
    return evidence.fault(FaultCause.NO_ROUTER, message, line, hint, fix=fix)


def logged_fault(evidence: UrlEvidence, route: ProxyRoute) -> NetworkFault | None:
    """Reports a problem if a reverse proxy's log says that the proxy rejected the labels that define ``route``.

    If the route's service has just changed, the change may have fixed an error about its Traefik router. Such an error
    is then reported only if it names something that the route still uses, such as a middleware.
    """
    owner = route.owner.name
    if route.proxy.kind != TRAEFIK:
        return _caddy_fault(evidence, route)
    router, container = _mentions(route)
    for line in reversed([one for one in evidence.log if router.search(one) or container.search(one)]):
        error = _error_in(line)
        if error and container.search(line):
            message = f"{route.proxy.name} rejects the labels of {owner}: {error}."
            return evidence.fault(FaultCause.INVALID_LABELS, message, line)
        named = route.options.get("tls.options"), route.service_options.get("loadbalancer.serverstransport")
        is_current = any(name in error.split() for name in (*route.middlewares, route.upstream, *named))
        if error and "certificate" not in error.lower() and (is_current or not stale_note(evidence)):
            message = f"{route.proxy.name} rejects the router {route.name} on {owner}: {error}."
            return evidence.fault(FaultCause.INVALID_LABELS, message, line)
    return None


def _caddy_fault(evidence: UrlEvidence, route: ProxyRoute) -> NetworkFault | None:
    host = re.escape(evidence.url.host)
    for line in reversed(evidence.log):
        # The removed block follows the error, and starts with the site's addresses.
        if removed := re.search(rf"Removing invalid block: (.*?)\\n[^\\]*(?<![\w.-]){host}(?![\w.-])", line):
            error = re.sub(r"Caddyfile:\d+(: | - )", "", removed[1]).replace('\\"', "")
            message = f"{route.proxy.name} rejects the site {evidence.url.host}: {error}."
            return evidence.fault(FaultCause.INVALID_LABELS, message, f"its labels are on {route.owner.name}")
        if "service caddyfile" in line and f'"service":"{route.owner.name}"' in line.replace('": "', '":"'):
            error = _error_in(line.replace('": "', '":"').rpartition('"service":')[2])
            message = f"{route.proxy.name} rejects the labels of {route.owner.name}: {error}."
            return evidence.fault(FaultCause.INVALID_LABELS, message, line)
    return None


def stale_note(evidence: UrlEvidence) -> str:
    """Returns a note if the service behind the tested URL changed so recently that Traefik may not know yet.

    Returns an empty string if Traefik has had time to poll Docker since the change.
    """
    route, proxy = evidence.route, evidence.proxy
    service = evidence.snapshot.services.get(route.owner.key.id) if route is not None else None
    if service is None or proxy is None or proxy.kind != TRAEFIK:
        return ""
    tasks = (one.since or 0.0 for one in evidence.snapshot.tasks.values() if one.service_id == service.id)
    age, interval = time.time() - max((service.updated or 0.0, *tasks)), refresh_seconds(proxy)
    if age > interval + 5:
        return ""
    return f"{service.name} changed {max(age, 0):.0f} s ago and Traefik polls every {interval} s, so trace again"


def middleware_fault(evidence: UrlEvidence, route: ProxyRoute) -> NetworkFault | None:
    """Reports the last error that Traefik logged about one of the route's middlewares, if any."""
    for line in reversed(evidence.log):
        name, error = re.search(r"middlewareName\W{1,3}([\w.-]+)", line), _error_in(line)
        if name and error and name[1] in (one.partition("@")[0] for one in route.middlewares):
            message = f"{route.proxy.name} responds with 500, because its middleware {name[1]} fails: {error}."
            return evidence.fault(FaultCause.HTTP_ERROR, message, line, status=500)
    return None


def certificate_errors(evidence: UrlEvidence, resolver: str) -> list[str]:
    """Returns up to two certificate errors from the proxy's log.

    One is the latest error about obtaining a certificate for the URL's host. The other is the latest about loading a
    certificate file.
    """
    lines = (*evidence.startup_log, *evidence.log)
    about_host = [one for one in lines if evidence.url.host in one and re.search("(?i)acme|certificate", one)]
    skipped = [one for one in lines if resolver and resolver in one and "is skipped" in one]
    unreadable = [one for one in lines if _FILE_ERROR.search(one)]
    return list(dict.fromkeys((*(skipped or about_host)[-1:], *unreadable[-1:])))
