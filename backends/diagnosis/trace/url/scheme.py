"""Diagnoses TLS problems between a reverse proxy and its backend."""

from __future__ import annotations

from backends.diagnosis.faults.causes import FaultCause
from backends.diagnosis.faults.fault import NetworkFault
from backends.diagnosis.fix import NO_FIX, Fix
from backends.diagnosis.proxy.model import TRAEFIK, ProxyRoute
from backends.diagnosis.proxy.settings import is_true
from backends.diagnosis.trace.url.evidence import UrlEvidence
from backends.model.access.names import is_address
from backends.util.wording import listing

_HINT = "use a port with plain HTTP, or a serversTransport with the certificate's serverName and rootCAs"


def scheme_fault(evidence: UrlEvidence, *, is_gateway_error: bool) -> NetworkFault | None:
    """Returns the TLS problem between a reverse proxy and its backend, or ``None`` if no problem is found.

    Two problems are detected: only one side uses TLS, or Traefik rejects the backend's certificate.

    ``is_gateway_error`` is true if the request failed because the proxy got no response from the backend, as with a
    502.
    """
    assert evidence.backend is not None
    front, name, route, direct = evidence.front_name, evidence.backend.name, evidence.route, evidence.backend_response
    verifies = _verifies(route) if route is not None else None
    if evidence.backend_uses_tls:
        message = f"{front} sends plain HTTP to port {evidence.backend_port} of {name}, which expects TLS."
        if route is None:
            return evidence.fault(FaultCause.WRONG_PORT, message)
        fix = _set_scheme(route, "https") if verifies is False else NO_FIX
        return evidence.fault(FaultCause.PORT_LABEL, message, _HINT if verifies else "", fix=fix)
    if route is None or direct is None or evidence.response is None or not is_gateway_error:
        return None
    if direct.failed == "tls" and direct.error != "timed out" and "alert" not in direct.error:
        message, fix = f"{front} connects to {name} with TLS, but {name} does not use TLS.", _set_scheme(route, "http")
        return evidence.fault(FaultCause.PORT_LABEL, message, f"TLS handshake: {direct.error}", fix=fix)
    # Unless Traefik was seen to connect, its 500 may be that of a middleware.
    has_connected = not route.middlewares or (evidence.dialled is not None and evidence.dialled.result == "open")
    is_own_error = has_connected and evidence.response.status == 500 and 0 < direct.status < 500
    if verifies and is_own_error and direct.certificate and not any(map(is_address, direct.certificate.names)):
        message = f"{front} cannot verify the certificate of {name}, which does not list the task's IP address."
        return evidence.fault(
            FaultCause.CERTIFICATE, message, f"it is for {listing(direct.certificate.names) or 'no name'}", _HINT
        )
    return None


def _verifies(route: ProxyRoute) -> bool | None:
    """Returns whether Traefik requires a backend's certificate to be valid for the backend's IP address.

    Returns ``None`` if that cannot be determined.
    """
    settings = route.proxy.settings
    if route.proxy.kind != TRAEFIK or settings is None or "loadbalancer.serverstransport" in route.service_options:
        return None
    return not is_true(settings.get("serverstransport.insecureskipverify", ""))


def _set_scheme(route: ProxyRoute, scheme: str) -> Fix:
    label = route.port_label[0]
    if route.backend is None or not label.endswith(".port"):
        return NO_FIX
    return route.backend.relabel({f"{label.removesuffix('port')}scheme": scheme})
