"""Labels that Traefik serves or drops. Both dnet-tui and, if it is installed, the real Traefik must agree."""

from __future__ import annotations

import contextlib
import http.client
import json
import socket
import subprocess
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

import pytest

from backends.diagnosis.proxy.matching import chosen_route, no_route
from backends.diagnosis.proxy.rules import RoutedRequest
from backends.diagnosis.proxy.settings import ProxyFiles
from tests.lab.engine_api import TIMEOUT, wait_for
from tests.lab.traefik import program
from tests.unit.backends.diagnosis.proxy.test_routes import routes, service, traefik

#: One case a line, with ``; `` between its labels. ``%`` is the case's name, and ``-`` as a value removes a label.
SERVED = r"""
enable=true
R.rule=Host(`%.test`) || Host(`%.test:8080`)
R.rule=Host(`%.test`) || Host(`https://%.test`)
R.rule=Host(`%.test`) || HostRegexp(`{sub:[a-z]+}.%.test`)
R.rule=Host(`%.test`) && (Path(`/`) || Path(`/{id}`))
R.rule=Host(`%.test`) && !PathPrefix(`/{id}`)
R.rule=Host(`%.test`, `%.test:80`); R.rulesyntax=v2
R.rule=host(`%.test`) && PATHPREFIX(`/`) && Pathprefix(`/`)
R.rule=Host(`%.test`) && ClientIP(`127.0.0.1/8`)
R.rule=HostRegexp(`(?i)^%\.test$`)
R.entrypoints=webPlain,nosuch
R.entrypoints=
R.priority=-1
R.tls=false
R.tls=no
R.service=%@swarm
R.service=noop@internal
R.observability.metrics=false
R.rulesyntax=v4
S.serverstransport=default@internal
S.server.port=-; S.server.url=http://127.0.0.1:PORT
S.sticky=true
S.sticky.cookie=true; S.sticky.cookie.name=a
S.strategy=p2c
S.healthcheck.path=/; S.healthcheck.interval=10; S.healthcheck.timeout=1m0.5s
S.passhostheader=False
tcp.routers.%.rule=HostSNI(`%.db`); tcp.routers.%.tls=true; tcp.services.%.loadbalancer.server.port=1
tcp.middlewares.%.inflightconn.amount=1
http.middlewares.%.chain.middlewares=nosuch
http.middlewares.%.ipallowlist.sourcerange=office
M.chain.middlewares=%b,%b; http.middlewares.%b.compress=true
M.headers.customrequestheaders.X-A=
M.headers.framedeny=true; M.headers.sslredirect=false
M.ipwhitelist.sourcerange=127.0.0.1, ::1/128
M.basicauth.users=a:b,c:d
M.ratelimit.average=100; M.ratelimit.period=1m
M.errors.status=500-599; M.errors.service=%
M.compress=false; M.retry.attempts=2
M.stripprefix.prefixes[0]=/a
M.redirectregex.regex=^nosuch(?P<a>.*); M.redirectregex.replacement=/
port=80
R.parentrefs=a
http.routers.%b=a
http.serverstransports.%.insecureskipverify=true
http.services.%.weighted.services[0].name=a
R.tls=false; R.tls.certresolver=le
R.middlewares=
S.healthcheck=true; S.healthcheck.path=/
S.strategy=leasttime
S.strategy=hrw
M.headers.stsseconds=0
M.headers.customresponseheaders.X-A=false
M.contenttype=true
R.rule=Host(`%.test`) || PathRegexp(`(?i)[(*]+?\(\P{L}(?:a|b)*`)
""".strip().splitlines()
DROPPED = r"""
R.rule=Host(`%.test:80`)
R.rule=Host(`%.test`) && Path(`/{id}`)
R.rule=Host(`%.test`) || Host(`bücher.test`)
R.rule=Host(`%.test`) || HostRegexp(`bücher`)
R.rule=Host(`%.test`) || HostRegexp(`*.%.test`)
R.rule=Host(`%.test`) || PathRegexp(`(a`)
R.rule=Host(`%.test`) || PathRegexp(`[a`)
R.rule=Host(`%.test`) || Path(`api`)
R.rule=Host(`%.test`) || ClientIP(`office`)
R.rule=Host(`%.test`) || Header(`a`, ``)
R.rule=Host(`%.test`) && pathPrefix(`/`)
R.rule=HostRegexp("%\.test")
R.entrypoints=WebPlain
R.entrypoints=webplain
R.priority=
R.priority=0x10
M.ipallowlist.sourcerange=127.0.0.1,
M.ipallowlist.sourcerange=127.0.0.0/255.0.0.0
M.headers.sslredirect=false
M.redirectscheme.scheme=https; M.redirectscheme.permanent=
R.rule=Host(`%.test`) || Query(`a`, ``)
R.rule=Host(`%.test`) || PathRegexp(`/**`)
R.entrypoints=traefik
R.priority=9223372036854775807
R.service=%@file
R.service=nosuch@internal
R.service=ping@internal
R.service=prometheus@internal
R.service=dashboard@internal
R.middlewares=auth@file
R.middlewares=auth@internal
R.middlewares=%@Swarm; http.middlewares.%.compress=true
R.middlewares=%,; http.middlewares.%.compress=true
R.observability.metrics=no
R.rule.host=a
http.routers.%.b.rule=Host(`b`)
S.serverstransport=nosuch
S.serverstransport=insecure@file
S.serverstransport=%; http.serverstransports.%.insecureskipverify=true
S.server.url=http://127.0.0.1:PORT
S.server.port=-; S.server.url=http://127.0.0.1:PORT; S.server.scheme=http
S.server.port=-; S.server.url=
S.server.weight=heavy
S.strategy=leastconn
S.passhostheader=yes
S.healthcheck=true
S.healthcheck.interval=1d
S.healthcheck.url=/
S.sticky.cookie.secure=yes
S.sticky.cookiename=a
http.services.%.middlewares=nosuch
tcp.routers.%.rule=HostSNI(`%.db`); tcp.routers.%.tls=true
tcp.services.%.loadbalancer.server.tls=true
tcp.services.%.loadbalancer.server.port=1; tcp.routers.%.colour=red
udp.routers.%.entrypoints=dns
M.chain.middlewares=nosuch
M.chain.middlewares=%
M.chain.middlewares=%b; http.middlewares.%b.chain.middlewares=auth@file
M.compress=true; M.retry.attempts=2
M.compress=false
M.gzip=true
M.ipallowlist.sourcerange[0]=127.0.0.1
enable.other=1
M.retry=true
M.retry.attempts=0
M.headers.colour=red
M.headers.framedeny=yes
M.headers.framedeny=false
M.headers.customrequestheaders=X-A:b
M.ipallowlist.sourcerange=office
M.ipallowlist.ipstrategy.depth=1
M.basicauth.users=admin
M.digestauth.users=a:b
M.ratelimit.period=minute
M.buffering.maxrequestbodybytes=10MB
M.errors.status=500; M.errors.service=nosuch
M.errors.status=5xx; M.errors.service=%
M.redirectregex.regex=(?!a); M.redirectregex.replacement=/
M.replacepathregex.regex=(a
M.stripprefixregex.regex=*a
M.redirectscheme.permanent=true
M.addprefix.prefix=
M.plugin.nosuch.enabled=true
""".strip().splitlines()
CASES = dict.fromkeys(SERVED, True) | dict.fromkeys(DROPPED, False)
_PREFIXES = {"R.": "http.routers.%.", "S.": "http.services.%.loadbalancer.", "M.": "http.middlewares.%."}


def labels(case: str, name: str = "web", port: int = 80) -> dict[str, str]:
    usual = "R.rule=Host(`%.test`); S.server.port=PORT; " + ("R.middlewares=%; " if case.startswith("M.") else "")
    lines = (f"traefik.{_PREFIXES.get(one[:2], one[:2])}{one[2:]}" for one in (usual + case).split("; "))
    pairs = dict(one.replace("%", name).replace("PORT", str(port)).split("=", 1) for one in lines)
    return {key: value for key, value in pairs.items() if value != "-"}


@pytest.mark.parametrize("case", CASES)
def test_our_verdict(case: str) -> None:
    proxy = traefik("--providers.swarm", "--entryPoints.webPlain.address=:80", image="traefik:v3.7.1")
    found = routes(proxy, service("web", labels=labels(case)))
    assert (not found[0].problems) is CASES[case], found[0].problems
    assert (chosen_route(found, RoutedRequest("web.test", "/", port=80)) is not None) is CASES[case]


def test_a_request_for_the_useless_part_of_a_rule_is_explained() -> None:
    web = service("web", labels=labels("R.rule=Host(`a.test`) || Host(`b.test:8080`)"))
    (route,) = routes(traefik("--providers.swarm"), web)
    fault = no_route(route.proxy, [route], RoutedRequest("b.test", "/", port=80))
    assert route.places == [("a.test", "")]
    assert "has a part that never matches" in fault.message
    assert "Host(`a.test`) || Host(`b.test`)" in str(fault.fix)


@pytest.mark.parametrize(("source", "name"), [("file", "Web"), ("environment", "web")])
def test_the_fix_spells_an_entry_point_as_the_static_configuration_does(source: str, name: str) -> None:
    env = ("TRAEFIK_PROVIDERS_SWARM=true", "TRAEFIK_ENTRYPOINTS_WEB_ADDRESS=:81") if source == "environment" else ()
    static = "{providers: {swarm: {}}, entryPoints: {Web: {address: ':81'}}}"
    files = {"proxy": ProxyFiles(static=("/traefik.yml", static))}
    (route,) = routes(traefik(env=env), service("web", labels=labels("R.entrypoints=WEB")), files=files)
    assert str(route.problems[0].fault.fix).endswith(f".entrypoints={name} web")


class Swarm(BaseHTTPRequestHandler):
    """As much of Docker's API as Traefik reads, with a service for each case. It is also their backend."""

    def do_GET(self) -> None:
        port, network = self.server.server_address[1], {"ID": "n", "Id": "n", "Name": "n"}
        attachments = [{"Network": network, "Addresses": ["127.0.0.1/8"]}]
        body: object = {"ApiVersion": "1.44"}
        match self.path.partition("?")[0].rpartition("/")[2]:
            case "networks":
                body = [network]
            case "tasks":
                body = [{"ID": "t", "Slot": 1, "Status": {"State": "running"}, "NetworksAttachments": attachments}]
            case "services":
                specs = ({"Name": f"c{at}", "Labels": labels(one, f"c{at}", port)} for at, one in enumerate(CASES))
                body = [{"ID": one["Name"], "Spec": one} for one in specs]
        self.send_response(200)
        self.send_header("Api-Version", "1.44")
        self.end_headers()
        with contextlib.suppress(OSError):  # Traefik has been stopped
            self.wfile.write(json.dumps(body).encode())

    def log_message(self, *args: object) -> None:
        pass


@pytest.mark.skipif(program() is None, reason="needs Traefik: sh tests/lab/packages.sh")
def test_the_real_traefiks_verdicts(tmp_path: Path) -> None:
    def is_served(at: int) -> bool:
        connection = http.client.HTTPConnection("127.0.0.1", port, TIMEOUT)
        with contextlib.closing(connection), contextlib.suppress(ConnectionRefusedError):
            connection.request("GET", "/", headers={"Host": f"c{at}.test"})
            return connection.getresponse().status != 404
        return False

    with ThreadingHTTPServer(("127.0.0.1", 0), Swarm) as swarm, socket.socket() as reserved:
        threading.Thread(target=swarm.serve_forever, daemon=True).start()
        reserved.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        reserved.bind(("127.0.0.1", 0))
        port = reserved.getsockname()[1]
        arguments = (
            "--global.checkNewVersion=false",
            f"--providers.swarm.endpoint=tcp://127.0.0.1:{swarm.server_address[1]}",
            f"--entryPoints.webPlain.address=127.0.0.1:{port}",
        )
        with subprocess.Popen([program(), *arguments], cwd=tmp_path, env={}) as process:
            try:
                wait_for(lambda: is_served(0), "Traefik's routes", TIMEOUT)
                assert [case for at, case in enumerate(CASES) if is_served(at) != CASES[case]] == []
            finally:
                process.kill()
                swarm.shutdown()
