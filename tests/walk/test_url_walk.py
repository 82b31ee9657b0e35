"""Tracing URLs through real Traefik: each fault is injected, diagnosed, and fixed with the suggested command.

``DNET_LAB_TRAEFIK2`` is the path of another Traefik 2 than the one that the lab fetches.
"""

from __future__ import annotations

import json
import os
import re
import time
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from typing import NamedTuple

import pytest

from tests.certificates import Authority
from tests.evidence.plugin import diagnose
from tests.lab import engines, traefik
from tests.lab import lab as labs
from tests.lab.engine_api import TIMEOUT, wait_for
from tests.lab.fixtures import require_lab
from tests.lab.images import BOX
from tests.lab.lab import Lab
from tests.lab.relay import slow
from tests.lab.spec import LabSpec
from tests.lab.traefik import mounted
from tests.walk.url_lab import (
    NODES,
    assert_fix_works,
    create,
    details_of,
    dnet_json,
    hops_of,
    point,
    remove_proxy,
    run_fix,
    status,
    wait_running,
)

pytestmark = pytest.mark.lab
ENABLE = "-l traefik.enable=true"
RULE = "-l 'traefik.http.routers.NAME.rule=Host(`NAME.lab.test`)'"
PORT = "-l traefik.http.services.NAME.loadbalancer.server.port=80"
PUBLIC = "--network=public"
HEALTHY = f"{PUBLIC} {ENABLE} {RULE} {PORT}"
ROUTER = "-l traefik.http.routers.NAME"
CATCH_ALL = "HostRegexp(`^[a-z]+[.]lab[.]test$`)"
ON_MANAGER = f"{PUBLIC} --constraint=node.role==manager {traefik.SOCKET}"
#: A web server with TLS, from this machine's programs and a certificate of the fixture.
TLS_SERVER = ("/openssl", "s_server", "-www", "-accept", "443", "-cert", "/run/secrets/site0.pem")


class Site(NamedTuple):
    """The options of a service with a fault. ``NAME`` stands for the service's name."""

    options: str
    cause: str
    scheme: str = "http"


SITES = {
    "wrongport": Site(HEALTHY.replace("port=80", "port=8080"), "port-label"),
}
MORE_SITES = {
    "misplaced": Site(HEALTHY.replace("-l ", "--container-label "), "misplaced-labels"),
    "apart": Site(HEALTHY.replace(PUBLIC, "--network=back"), "proxy-network"),
    "noport": Site(f"{PUBLIC} {ENABLE} {RULE}", "port-label"),
    "textport": Site(HEALTHY.replace("port=80", "port=8080:80"), "port-label"),
    "scheme": Site(f"{HEALTHY} {PORT.replace('port=80', 'scheme=https')}", "port-label"),
    "othernet": Site(f"{HEALTHY} --network=back -l traefik.docker.network=back", "proxy-network"),
    "nonet": Site(HEALTHY.replace(PUBLIC, ""), "proxy-network"),
    "notenabled": Site(f"{PUBLIC} {RULE} {PORT}", "no-router"),
    "disabled": Site(HEALTHY.replace("=true", "=false"), "no-router"),
    "hosttypo": Site(HEALTHY.replace("`NAME.lab", "`hostypo.lab"), "no-router"),
    "notls": Site(HEALTHY, "no-router", "https"),
    "onlyweb": Site(f"{HEALTHY} {ROUTER}.entrypoints=web {ROUTER}.tls=true", "no-router", "https"),
    "quotes": Site(
        f"""{PUBLIC} {ENABLE} {PORT} "{ROUTER.replace(" ", "")}.rule=Host('NAME.lab.test')" """, "invalid-labels"
    ),
    "oldrule": Site(HEALTHY.replace("`)", "`,`www.NAME.lab.test`)"), "invalid-labels"),
    "oldregexp": Site(HEALTHY.replace("Host(`NAME.", "HostRegexp(`{name:NAME}."), "invalid-labels"),
    "keytypo": Site(HEALTHY.replace("loadbalancer", "loadbalance"), "invalid-labels"),
    "capital": Site(HEALTHY.replace("traefik.enable", "Traefik.enable"), "invalid-labels"),
    "yes": Site(HEALTHY.replace("=true", "=yes"), "invalid-labels"),
    "unknownkey": Site(f"{HEALTHY} {ROUTER}.colour=red", "invalid-labels"),
    "entrypoint": Site(f"{HEALTHY} {ROUTER}.entrypoints=http", "invalid-labels"),
    "service": Site(f"{HEALTHY} {ROUTER}.service=gone", "invalid-labels"),
    "provider": Site(
        f"{HEALTHY} {ROUTER}.middlewares=zip@docker -l traefik.http.middlewares.zip.compress=true", "invalid-labels"
    ),
    "both": Site(f"{HEALTHY} -l traefik.docker.network=public -l traefik.swarm.lbswarm=false", "invalid-labels"),
    "bothhosts": Site(HEALTHY.replace("`)", "`) && Host(`www.NAME.lab.test`)"), "invalid-labels"),
    "quoted": Site(HEALTHY.replace("rule=", 'rule="').replace("`)", '`)"'), "invalid-labels"),
    "versionone": Site(
        f"{PUBLIC} {ENABLE} -l traefik.frontend.rule=Host:NAME.lab.test -l traefik.port=80", "invalid-labels"
    ),
    "dnsrr": Site(f"{HEALTHY} --endpoint-mode=dnsrr -l traefik.swarm.lbswarm=true", "invalid-labels"),
    "twoports": Site(f"{HEALTHY} -l traefik.http.services.metrics.loadbalancer.server.port=81", "invalid-labels"),
    "middleware": Site(
        f"{HEALTHY} {ROUTER}.middlewares=compres -l traefik.http.middlewares.compress.compress=true", "invalid-labels"
    ),
    "onlysecure": Site(f"{HEALTHY} {ROUTER}.entrypoints=websecure", "no-router", "https"),
    "plainentry": Site(f"{HEALTHY} {ROUTER}.entrypoints=websecure", "no-router"),
    "compound": Site(HEALTHY.replace("`NAME.lab.test`)", "`compond.lab.test`) && PathPrefix(`/`)"), "no-router"),
    "tlsone": Site(f"{HEALTHY} {ROUTER}.entrypoints=websecure {ROUTER}.tls=1", "no-router", "https"),
    "lbswarm": Site(f"{HEALTHY} -l traefik.swarm.lbswarm=off", "invalid-labels"),
    "scaled": Site(f"{HEALTHY} --replicas=0", "no-running-task"),
}


@pytest.fixture(scope="module")
def edge() -> Iterator[Lab]:
    """Traefik on the manager. ``shop`` works, and so would ``old.test`` if its certificate had not expired."""
    require_lab()
    if traefik.program() is None:
        pytest.skip("Traefik has not been fetched: run tests/lab/fetch_engines.sh with micromamba installed")
    with labs.borrowed(LabSpec(f"url-{os.getpid()}", NODES, sample=False, nat=True)) as lab:
        authority = Authority()
        traefik.start(lab, authority, [authority.issue("*.lab.test"), authority.issue("old.test", days=-3)])
        lab.manager.docker("network", "create", "-d", "overlay", "back")
        secure = "-l 'traefik.http.routers.secure.rule=Host(`shop.lab.test`) || Host(`old.test`)'"
        create(
            lab,
            "shop",
            f"{HEALTHY.replace('loadbalancer', 'loadBalancer')} {secure} -l traefik.http.routers.secure.tls=true",
        )
        for name, site in SITES.items():
            create(lab, name, site.options)
        point(lab, "old.test")
        point(lab, "nobody.lab.test")
        wait_for(lambda: status(lab, "shop") == "200", "Traefik to route", TIMEOUT)
        yield lab


@contextmanager
def second_traefik(
    lab: Lab, *settings: str, options: str = ON_MANAGER, polls: bool = True, image: Sequence[str] = ()
) -> Iterator[None]:
    """Runs the Traefik ``other`` on port 8100."""
    command = ("service", "create", "-d", "--no-resolve-image", "--name=other", "-p8100:80", "--stop-signal=KILL")
    swarm = traefik.ARGUMENTS[:3] if polls else ()
    lab.manager.docker(*command, *options.split(), *(image or traefik.image_options(lab)), *swarm, *settings)
    try:
        wait_running(lab, "other")
        wait_for(lambda: status(lab, "nobody", port=8100) == "404", "it to listen", TIMEOUT)
        if polls:
            wait_routed(lab)
        yield
    finally:
        remove_proxy(lab, "other")


def wait_routed(lab: Lab, *names: str) -> None:
    """Waits until services run and Traefik has read them: it has then also read a service that is changed later."""
    for name in names:
        wait_running(lab, name)
    host = f"poll{time.monotonic_ns()}"
    point(lab, f"{host}.lab.test")
    lab.manager.docker(
        "service", "update", "-d", f"--label-add=traefik.http.routers.poll.rule=Host(`{host}.lab.test`)", "shop"
    )
    wait_for(lambda: status(lab, host) == "200", "Traefik to poll", TIMEOUT)
    time.sleep(1.2 if lab.manager.docker("service", "ls", "-qfname=other").strip() else 0)  # it polls on its own


def test_healthy_url_is_followed_to_its_task(edge: Lab) -> None:
    # WHEN a URL that works is traced
    report = dnet_json(edge, "trace", "https://shop.lab.test/index.html?token=hunter2")

    # THEN every hop passes, and the query is not shown
    hops = hops_of(report)
    assert (report["verdict"], report["remarks"]) == ("reached", []), report
    assert hops["published"] == "pass: port 443 → proxy:443, open on manager1 and worker1"
    assert hops["tls"].startswith("pass: *.lab.test, issued by Test CA")
    assert hops["route"].endswith("→ shop:80")
    assert hops["backend"] == "pass: shop responds with 200 OK"
    assert "hunter2" not in json.dumps(report)


def test_expired_certificate(edge: Lab) -> None:
    report = dnet_json(edge, "trace", "https://old.test/")

    assert report["cause"] == "certificate"
    assert "expired on" in report["message"]
    assert hops_of(report)["response"] == "pass: proxy responds with 200 OK"


@slow
def test_doctor_reports_only_the_broken_routes(edge: Lab) -> None:
    for name in ("misplaced", "apart"):
        create(edge, f"x{name}", MORE_SITES[name].options)
        wait_running(edge, f"x{name}")
    lines = diagnose(edge, "doctor").stdout.decode().splitlines()
    edge.manager.docker("service", "rm", "xmisplaced", "xapart")

    causes = {line.split()[0] for line in lines if line[:1].strip()} - {"kernel-module"}
    # A task that has just started may not have opened its port yet, so the doctor may pass over a wrong one.
    assert causes - {"port-label"} == {"misplaced-labels", "proxy-network"}, lines
    assert not [line for line in lines if "shop" in line]


@pytest.mark.parametrize("name", [*SITES, *(pytest.param(name, marks=slow) for name in MORE_SITES)])
def test_fault_is_named_and_its_fix_works(edge: Lab, name: str) -> None:
    # GIVEN a service with a fault
    site = (SITES | MORE_SITES)[name]
    url = f"{site.scheme}://{name}.lab.test/"
    if name in MORE_SITES:
        create(edge, name, site.options)
    wait_running(edge, name)
    if name in ("wrongport", "apart", "othernet", "scheme"):
        wait_for(lambda: status(edge, name) != "404", "Traefik to see it", TIMEOUT)

    # WHEN its URL is traced
    report = dnet_json(edge, "trace", url)

    # THEN the cause is named
    assert report["cause"] == site.cause, report

    # THEN the suggested command makes the URL work
    if os.environ.get("DNET_SLOW"):
        assert_fix_works(edge, report, name, site.scheme)
        edge.manager.docker("service", "rm", name)
    else:
        run_fix(edge, report)
        wait_for(lambda: status(edge, name, site.scheme) == "200", report["fix"], TIMEOUT)


@slow
def test_proxy_that_picks_the_wrong_one_of_two_networks(edge: Lab) -> None:
    # GIVEN a service on two networks, for whose tasks Traefik picks one at random on each poll
    create(edge, "two", f"{HEALTHY} --network=back -p 8099:80 --replicas=2")
    wait_running(edge, "two")
    wait_for(lambda: status(edge, "two") != "404", "Traefik to see it", TIMEOUT)

    # WHEN it is traced until a request fails
    reports = (dnet_json(edge, "trace", "http://two.lab.test/") for _ in range(25))
    report = next(one for one in reports if one["verdict"] != "reached")

    # THEN the report shows the address that Traefik tried, and the fix ends the failures
    assert report["cause"] == "proxy-network", report
    assert report["seconds"] < 10
    run_fix(edge, report)
    wait_for(lambda: all(status(edge, "two") == "200" for _ in range(12)), "every request to succeed", TIMEOUT)
    again = dnet_json(edge, "trace", "http://two.lab.test/")
    assert (again["verdict"], again["remarks"]) == ("reached", []), again


@slow
def test_router_name_used_twice(edge: Lab) -> None:
    for name in ("first", "second"):
        create(edge, name, HEALTHY.replace("routers.NAME", "routers.app"))
        wait_running(edge, name)
    wait_for(lambda: status(edge, "first") == "404", "Traefik to drop both", TIMEOUT)

    report = dnet_json(edge, "trace", "http://second.lab.test/")

    assert report["message"] == "first and second define the router app differently, so Traefik ignores both."
    assert_fix_works(edge, report, "second")
    assert status(edge, "first") == "200"
    edge.manager.docker("service", "rm", "first", "second")


@slow
@pytest.mark.parametrize(
    ("rival", "victim", "message"),
    [
        (
            HEALTHY.replace("services.NAME", "services.app"),
            HEALTHY.replace("services.NAME", "services.app"),
            "define the service app, so Traefik spreads",
        ),
        (
            HEALTHY.replace("services.NAME", "services.app")
            + " -l traefik.http.services.app.loadbalancer.sticky.cookie.name=a",
            HEALTHY.replace("services.NAME", "services.app"),
            "define the service app differently",
        ),
        (
            f"{HEALTHY} -l traefik.http.middlewares.again.retry.attempts=2",
            f"{HEALTHY} {ROUTER}.middlewares=again -l traefik.http.middlewares.again.retry.attempts=3",
            "define the middleware again differently",
        ),
        (HEALTHY.replace("Host(`NAME.lab.test`)", CATCH_ALL), HEALTHY, "The catch-all router rival on rival takes"),
    ],
    ids=["merged-service", "service", "middleware", "catch-all"],
)
def test_route_that_another_service_breaks(edge: Lab, rival: str, victim: str, message: str) -> None:
    # GIVEN a route, and a service without its page whose labels interfere
    create(edge, "rival", f"{rival} --stop-signal=KILL", "httpd", "-f", "-h", "/tmp")
    create(edge, "victim", victim)
    try:
        wait_routed(edge, "rival", "victim")

        # WHEN it is traced until a request fails
        reports = (dnet_json(edge, "trace", "http://victim.lab.test/") for _ in range(8))
        report = next(one for one in reports if one["verdict"] != "reached")

        # THEN the other service's labels are the cause, not its 404
        assert (report["cause"], message in report["message"]) == ("invalid-labels", True), report
        assert_fix_works(edge, report, "victim")
    finally:
        edge.manager.docker("service", "rm", "rival", "victim")


@slow
def test_fix_that_activates_a_catch_all_says_so(edge: Lab) -> None:
    catch_all = f"-l 'traefik.http.routers.rest.rule={CATCH_ALL}'"
    create(edge, "dormant", f"{PUBLIC} {RULE} {PORT} {catch_all}")
    try:
        wait_routed(edge, "dormant")

        report = dnet_json(edge, "trace", "http://dormant.lab.test/")

        assert re.search("activates the router rest .* now go to .*shop", details_of(report)), report
        run_fix(edge, report)
        wait_for(lambda: status(edge, "dormant") == "200", report["fix"], TIMEOUT)
        assert dnet_json(edge, "trace", "http://dormant.lab.test/")["verdict"] == "reached"
        assert dnet_json(edge, "trace", "http://shop.lab.test/")["message"].endswith("from dormant.")
    finally:
        edge.manager.docker("service", "rm", "dormant")


@slow
def test_tcp_router_that_takes_the_port_of_http(edge: Lab) -> None:
    tcp = "-l 'traefik.tcp.routers.db.rule=HostSNI(`*`)' -l traefik.tcp.services.db.loadbalancer.server.port=5432"
    with second_traefik(edge, "--entryPoints.web.address=:80", "--entryPoints.db.address=:5432"):
        create(edge, "db", f"{PUBLIC} {ENABLE} {tcp} --stop-signal=KILL", "nc", "-ll", "-p", "5432", "-e", "true")
        try:
            wait_running(edge, "db")
            wait_for(
                lambda: {status(edge, "shop", port=8100) for _ in range(3)} <= {""}, "it to take the port", TIMEOUT
            )

            report = dnet_json(edge, "trace", "http://shop.lab.test:8100/")

            assert report["message"].startswith("The TCP router db on db takes all non-TLS connections"), report
            assert_fix_works(edge, report, "shop", port=8100)
        finally:
            edge.manager.docker("service", "rm", "db")


@slow
def test_service_that_a_constraint_excludes(edge: Lab) -> None:
    with second_traefik(edge, "--providers.swarm.constraints=Label(`zone`, `public`)"):
        report = dnet_json(edge, "trace", "http://shop.lab.test:8100/")

        assert "do not satisfy the constraint" in report["message"], report
        assert_fix_works(edge, report, "shop", port=8100)


@slow
def test_entry_point_that_is_not_published(edge: Lab) -> None:
    with second_traefik(edge, "--entryPoints.web.address=:80", "--entryPoints.extra.address=:8101"):
        report = dnet_json(edge, "trace", "http://shop.lab.test:8101/")

        assert report["cause"] == "port-not-published", report
        assert_fix_works(edge, report, "shop", port=8101)


@slow
def test_published_port_that_misses_the_entry_point(edge: Lab) -> None:
    with second_traefik(edge):
        edge.manager.docker("service", "update", "--publish-add=8102:8000", "--update-monitor=1s", "other")

        report = dnet_json(edge, "trace", "http://shop.lab.test:8102/")

        assert report["cause"] == "wrong-port", report
        assert_fix_works(edge, report, "shop", port=8102)


@slow
def test_tls_options_that_do_not_exist(edge: Lab) -> None:
    create(edge, "modern", f"{HEALTHY} {ROUTER}.tls.options=modern@file")
    wait_routed(edge, "modern")

    report = dnet_json(edge, "trace", "https://modern.lab.test/")

    assert report["message"] == "proxy rejects the router modern on modern: unknown TLS options: modern@file."


@slow
def test_traefik_3_with_the_swarm_option_of_traefik_2(edge: Lab) -> None:
    command = ("service", "create", "-d", "--no-resolve-image", "--name=old", "-p8103:80", "--restart-delay=1s")
    edge.manager.docker(*command, *ON_MANAGER.split(), *traefik.image_options(edge), "--providers.docker.swarmMode")
    try:
        wait_for(lambda: edge.manager.docker("service", "ps", "old").count("Failed") > 1, "it to fail twice", TIMEOUT)
        report = dnet_json(edge, "trace", "http://shop.lab.test:8103/")
    finally:
        edge.manager.docker("service", "rm", "old")

    assert (report["cause"], "with providers.swarm" in details_of(report)) == ("no-running-task", True), report


@slow
def test_proxy_without_an_overlay_network(edge: Lab) -> None:
    with second_traefik(edge, options=f"--constraint=node.role==manager {traefik.SOCKET}"):
        report = dnet_json(edge, "trace", "http://shop.lab.test:8100/")

        assert (report["cause"], report["fix"].split()[-1]) == ("proxy-network", "other"), report
        assert_fix_works(edge, report, "shop", port=8100)


@slow
def test_backend_that_expects_tls(edge: Lab) -> None:
    # GIVEN a backend with TLS, and a Traefik that does not verify backends
    options = "--secret=site0.pem --stop-signal=KILL " + " ".join(mounted("/usr/bin/openssl", "/openssl"))
    create(edge, "vault", f"{HEALTHY.replace('port=80', 'port=443')} {options}", *TLS_SERVER)
    try:
        with second_traefik(edge, "--serversTransport.insecureSkipVerify=true"):
            wait_routed(edge, "vault")

            # WHEN it is traced through both proxies
            strict, report = (dnet_json(edge, "trace", f"http://vault.lab.test:{port}/") for port in (80, 8100))

            # THEN only the proxy with which it works gets a fix
            assert strict["message"] == "proxy sends plain HTTP to port 443 of vault, which expects TLS."
            assert strict["fix"] == ""
            assert_fix_works(edge, report, "vault", port=8100)

        # THEN the other cannot verify the backend
        report = dnet_json(edge, "trace", "http://vault.lab.test/")
        assert report["message"].startswith("proxy cannot verify the certificate of vault"), report
    finally:
        edge.manager.docker("service", "rm", "vault")


@slow
def test_list_of_addresses_behind_the_routing_mesh(edge: Lab) -> None:
    allowed = "traefik.http.middlewares.office.ipallowlist.sourcerange=192.0.2.0/24"
    create(edge, "office", f"{HEALTHY} {ROUTER}.middlewares=office -l {allowed}")
    wait_for(lambda: status(edge, "office") == "403", "Traefik to see it", TIMEOUT)

    report = dnet_json(edge, "trace", "http://office.lab.test/")

    assert (allowed in report["message"], "routing mesh" in report["message"]) == (True, True), report


@slow
def test_routing_mesh_hides_an_allowed_address(edge: Lab) -> None:
    allowed = f"traefik.http.middlewares.staff.ipallowlist.sourcerange={edge.manager.address}/32"
    create(edge, "staff", f"{HEALTHY} {ROUTER}.middlewares=staff -l {allowed}")
    with second_traefik(edge):
        wait_for(lambda: status(edge, "staff", port=8100) == "403", "Traefik to see it", TIMEOUT)

        report = dnet_json(edge, "trace", "http://staff.lab.test:8100/")

        assert "routing mesh" in report["message"], report
        assert_fix_works(edge, report, "staff", port=8100)


@slow
@pytest.mark.parametrize(
    ("resolver", "hint"),
    [
        ("acme", "permissions 644 for /etc/passwd are too open"),
        ("le", "names the certificate resolver le, but"),
        ("", "lacks tls.certresolver"),
    ],
)
def test_why_traefik_has_no_certificate(edge: Lab, resolver: str, hint: str) -> None:
    # GIVEN a resolver that cannot use its storage, so that it sends nothing
    acme = (
        f"--certificatesResolvers.acme.acme.{one}"
        for one in ("storage=/etc/passwd", "tlsChallenge=true", "caServer=https://127.0.0.1:1/")
    )
    option = f"tls.certresolver={resolver}" if resolver else "tls=true"
    create(edge, "fresh", f"{HEALTHY} {ROUTER}.{option}")
    try:
        with second_traefik(edge, *acme):
            wait_routed(edge, "fresh")
            report = dnet_json(edge, "trace", "https://fresh.lab.test:8100/")
    finally:
        edge.manager.docker("service", "rm", "fresh")

    assert (report["cause"], hint in details_of(report)) == ("certificate", True), report


@slow
@pytest.mark.parametrize(
    ("where", "options", "settings", "cause"),
    [
        ("worker", traefik.SOCKET, "--providers.swarm.refreshSeconds=1", "it runs on a worker"),
        ("manager", "", "--providers.swarm.refreshSeconds=1", "Docker's socket is not mounted"),
        ("manager", traefik.SOCKET, "--providers.docker", "its static configuration lacks providers.swarm"),
        ("manager", traefik.SOCKET, "--providers.docker.network=public", "lacks providers.swarm"),
    ],
)
def test_proxy_that_cannot_read_the_swarm(edge: Lab, where: str, options: str, settings: str, cause: str) -> None:
    # GIVEN a second Traefik
    with second_traefik(edge, settings, options=f"{PUBLIC} --constraint=node.role=={where} {options}", polls=False):
        # WHEN a URL is traced through it
        report = dnet_json(edge, "trace", "http://shop.lab.test:8100/")

        # THEN the report says why it has no routes, and the fix gives it some
        assert (report["cause"], cause in report["message"]) == ("no-router", True), report
        assert_fix_works(edge, report, "shop", port=8100)


@slow
def test_dropped_overlay_traffic_is_found_behind_the_proxy(edge: Lab) -> None:
    rule, worker = ("INPUT", "-p", "udp", "--dport", "4789", "-j", "DROP"), edge.nodes["worker1"]
    worker.run("iptables", "-I", *rule)
    try:
        report = dnet_json(edge, "trace", "http://shop.lab.test/")

        assert (report["cause"], report["fix_on"]) == ("vxlan-blocked", "worker1"), report
        assert report["seconds"] < 10
        assert_fix_works(edge, report, "shop")
    finally:
        worker.run("sh", "-c", f"iptables -D {' '.join(rule)} || true")


@slow
def test_error_that_traefik_logs_about_the_router_is_the_cause(edge: Lab) -> None:
    # Unlike its middlewares, the transports of the file provider are not checked.
    transport = "-l traefik.http.services.NAME.loadbalancer.serverstransport=mtls@file"
    create(edge, "guarded", f"{HEALTHY} {transport}")
    wait_for(lambda: "mtls@file" in edge.manager.docker("service", "logs", "proxy"), "Traefik to see it", TIMEOUT)

    report = dnet_json(edge, "trace", "http://guarded.lab.test/")

    assert re.fullmatch(r"proxy rejects the router guarded on guarded: .*mtls@file.*", report["message"])
    assert (report["cause"], report["fix"]) == ("invalid-labels", "")


@slow
def test_error_that_traefik_logs_about_a_container_is_the_cause(edge: Lab) -> None:
    create(edge, "bad_option", f"{HEALTHY} -l traefik.http.middlewares.h.headers.colour=red")
    # Traefik logs the error once the task runs. Other services have had the same error.
    logged = re.compile("(?m)^(?=.*node: colour).*bad.option")
    wait_for(lambda: logged.search(edge.manager.docker("service", "logs", "proxy")), "Traefik to see it", TIMEOUT)

    report = dnet_json(edge, "trace", "http://bad_option.lab.test/")

    assert report["message"] == "proxy rejects the labels of bad_option: field not found, node: colour."


@slow
def test_broken_catch_all_is_not_blamed_for_the_404_of_a_backend(edge: Lab) -> None:
    create(edge, "leftover", HEALTHY.replace("Host(`NAME.lab.test`)", "HostRegexp(`{host:.+}`)"))
    try:
        report = dnet_json(edge, "trace", "http://shop.lab.test/nope")
    finally:
        edge.manager.docker("service", "rm", "leftover")

    assert (report["cause"], report["fix"]) == ("http-error", ""), report


@slow
def test_proxy_that_is_pinned_to_a_worker_gets_advice(edge: Lab) -> None:
    with second_traefik(
        edge, "--providers.swarm", options=ON_MANAGER.replace("role==manager", "hostname==worker1"), polls=False
    ):
        report = dnet_json(edge, "trace", "http://shop.lab.test:8100/")

    assert (report["cause"], report["fix"]) == ("no-router", ""), report
    assert "no active one meets its constraints: node.hostname==worker1" in details_of(report)


@slow
def test_traefik_2_without_swarm_mode(edge: Lab) -> None:
    program = os.environ.get("DNET_LAB_TRAEFIK2") or str(engines.cache_folder() / "traefik-2/bin/traefik")
    if not os.path.exists(program):
        pytest.skip("Traefik 2 has not been fetched: run tests/lab/packages.sh all")
    edge.manager.docker("tag", BOX, "traefik:v2.11")
    image = (*mounted(program, "/traefik"), "--entrypoint=/traefik", "traefik:v2.11")
    with second_traefik(edge, "--providers.docker.exposedByDefault=false", polls=False, image=image):
        report = dnet_json(edge, "trace", "http://shop.lab.test:8100/")

        assert report["message"].endswith("lacks providers.docker.swarmMode."), report
        assert_fix_works(edge, report, "shop", port=8100)


@slow
def test_router_of_the_proxy_itself_without_a_port_label(edge: Lab) -> None:
    point(edge, "ping.lab.test")
    router = "-ltraefik.http.routers.ping"
    labels = f"-ltraefik.enable=true {router}.rule=Host(`ping.lab.test`) {router}.service=ping@internal"
    with second_traefik(edge, "--ping.manualRouting=true", options=f"{ON_MANAGER} {labels}"):
        report = dnet_json(edge, "trace", "http://ping.lab.test:8100/")

        assert report["cause"] == "port-label", report
        assert_fix_works(edge, report, "ping", port=8100)


@slow
def test_router_that_has_tls_only_from_its_entry_point(edge: Lab) -> None:
    ports = ("--entryPoints.web.address=:80", "--entryPoints.tls.address=:443", "--entryPoints.tls.http.tls=true")
    files = "--config=tls.yml --secret=site0.pem --secret=site1.pem"
    create(edge, "inherits", f"{HEALTHY} {ROUTER}.entrypoints=tls")
    try:
        with second_traefik(edge, *ports, "--providers.file.filename=/tls.yml", options=f"{ON_MANAGER} {files}"):
            wait_routed(edge, "inherits")

            report = dnet_json(edge, "trace", "https://inherits.lab.test:8100/")

            assert report["cause"] == "no-router", report
            assert_fix_works(edge, report, "inherits", "https", 8100)
    finally:
        edge.manager.docker("service", "rm", "inherits")


@slow
def test_repaired_catch_all_takes_only_the_rest(edge: Lab) -> None:
    create(edge, "fallback", HEALTHY.replace("Host(`NAME.lab.test`)", "HostRegexp(`{name:[a-z]+}.lab.test`)"))
    try:
        wait_routed(edge, "fallback")

        report = dnet_json(edge, "trace", "http://fallback.lab.test/")

        assert (report["cause"], "priority=1" in report["fix"]) == ("invalid-labels", True), report
        assert_fix_works(edge, report, "fallback")
        assert dnet_json(edge, "trace", "http://shop.lab.test/")["message"].endswith("from shop.")
    finally:
        edge.manager.docker("service", "rm", "fallback")
        wait_for(lambda: status(edge, "nobody") == "404", "Traefik to drop it", TIMEOUT)


@slow
@pytest.mark.parametrize(
    ("options", "reason", "cause"),
    [
        ("", "exposedByDefault is false, and it lacks traefik.enable=true", "invalid-labels"),
        (f"{ENABLE} {PORT} --replicas=0", "library has no running task", "no-running-task"),
    ],
    ids=["not-enabled", "stopped"],
)
def test_middleware_of_a_service_that_traefik_ignores(edge: Lab, options: str, reason: str, cause: str) -> None:
    create(edge, "library", f"{PUBLIC} {options} -l traefik.http.middlewares.shared.headers.frameDeny=true")
    create(edge, "borrower", f"{HEALTHY} {ROUTER}.middlewares=shared")
    try:
        wait_routed(edge, "library", "borrower")

        report = dnet_json(edge, "trace", "http://borrower.lab.test/")

        assert report["message"].startswith("The router borrower on borrower uses the middleware shared of library.")
        assert (report["cause"], reason in report["message"]) == (cause, True), report
        assert_fix_works(edge, report, "borrower")
    finally:
        edge.manager.docker("service", "rm", "library", "borrower")


@contextmanager
def redirected(lab: Lab, node: str, chain: str, port: int, to: int) -> Iterator[None]:
    """Sends a port of a node to a port of its own, where a Traefik runs that has only the route ``/ping``."""
    host, program = lab.nodes[node], traefik.program()
    assert program is not None
    settings = (f"--entryPoints.web.address=:{to}", "--ping.entryPoint=web")
    run = ("run", "-d", "--name=stranger", "--network=host", *mounted(program, "/traefik"), "--entrypoint=/traefik")
    host.docker(*run, BOX, *settings)
    nat, jumps = "iptables -w -t nat", ("PREROUTING", "OUTPUT")
    rule = f"-d {host.address} -p tcp --dport {port} -j DNAT --to-destination {host.address}:{to}"
    script = (f"{nat} -N {chain}", f"{nat} -A {chain} {rule}", *(f"{nat} -I {one} -j {chain}" for one in jumps))
    host.run("sh", "-ec", "; ".join(script))
    try:
        point(lab, f"{node}.lab.test", host.address)
        wait_for(lambda: status(lab, node, port=to) == "404", "it to listen", TIMEOUT)
        yield
    finally:
        script = (*(f"{nat} -D {one} -j {chain}" for one in jumps), f"{nat} -F {chain}", f"{nat} -X {chain}")
        host.run("sh", "-ec", "; ".join(script))
        host.docker("rm", "-f", "stranger")


@slow
@pytest.mark.parametrize(("node", "scheme", "port"), [("manager1", "http", 80), ("worker1", "https", 443)])
def test_nat_rule_that_sends_the_port_to_another_proxy(edge: Lab, node: str, scheme: str, port: int) -> None:
    # GIVEN a route that works, until a NAT rule takes the proxy's port
    rule = f"--label-add=traefik.http.routers.{node}.rule=Host(`{node}.lab.test`)"
    edge.manager.docker(
        "service", "update", "-d", rule, f"--label-add=traefik.http.routers.{node}.tls={port == 443}", "shop"
    )
    with redirected(edge, node, "FORWARDS", port, 8300):
        # WHEN its URL is traced
        report = dnet_json(edge, "trace", f"{scheme}://{node}.lab.test/")

        # THEN the rule is the cause, not the proxy's routes or certificates
        assert (report["cause"], report["fix_on"]) == ("firewall", node), report
        assert_fix_works(edge, report, node, scheme)


@slow
def test_nat_rule_of_kubernetes(edge: Lab) -> None:
    with redirected(edge, "manager1", "KUBE-SERVICES", 80, 8300):
        report, served = (dnet_json(edge, "trace", f"http://shop.lab.test/{path}") for path in ("", "ping"))

    # THEN there is no command, because kube-proxy would restore the rule
    assert (report["cause"], report["fix"], "--disable=traefik" in details_of(report)) == ("firewall", "", True), report
    # THEN a page of the other proxy is not credited to ours
    assert served["message"].endswith("200 OK, from manager1."), served
    assert [one["cause"] for one in served["remarks"]] == ["firewall"]


@slow
def test_response_of_a_task_that_is_still_starting_is_not_blamed_on_the_service(edge: Lab) -> None:
    # GIVEN a Traefik that responds before its first health check
    command = ("service", "create", "-d", "--no-resolve-image", "--name=early", "--stop-signal=KILL")
    options = ("--publish=mode=host,published=8104,target=80", "--health-cmd=true", "--health-interval=1h")
    edge.manager.docker(
        *command, *options, *ON_MANAGER.split(), *traefik.image_options(edge), "--providers.swarm.endpoint=unix:///none"
    )
    try:
        wait_for(lambda: status(edge, "shop", port=8104) == "404", "it to listen", TIMEOUT)
        report = dnet_json(edge, "trace", "http://shop.lab.test:8104/")
    finally:
        edge.manager.docker("service", "rm", "early")

    assert (report["verdict"], "no running task of early got the request" in report["message"]) == ("unknown", True), (
        report
    )
