"""Tracing URLs through real caddy-docker-proxy and HAProxy.

``DNET_LAB_CADDY`` is the path of the program ``caddy`` from the image of caddy-docker-proxy.
"""

from __future__ import annotations

import os
import re
import shutil
from collections.abc import Iterator
from contextlib import contextmanager

import pytest

from tests.lab import lab as labs
from tests.lab.engine_api import TIMEOUT, wait_for
from tests.lab.fixtures import require_lab
from tests.lab.images import BOX
from tests.lab.lab import Lab
from tests.lab.relay import slow
from tests.lab.spec import LabSpec
from tests.lab.traefik import SOCKET, mounted
from tests.walk.url_lab import (
    NODES,
    assert_fix_works,
    create,
    dnet_json,
    hops_of,
    log_of,
    point,
    remove_proxy,
    status,
    wait_running,
)

pytestmark = pytest.mark.lab
CADDY, HAPROXY = os.environ.get("DNET_LAB_CADDY", ""), shutil.which("haproxy") or ""
SITE = "--network=public -l caddy=http://NAME.lab.test -l 'caddy.reverse_proxy={{upstreams 80}}'"
#: The options of a service with a fault, and its cause.
SITES = {
    "wrongport": (SITE.replace(" 80", " 81"), "port-label"),
    "template": (SITE.replace("upstreams", "upstream"), "invalid-labels"),
    "misplaced": (SITE.replace("-l ", "--container-label "), "misplaced-labels"),
    "apart": (SITE.replace("public", "back"), "proxy-network"),
    "othernet": (f"{SITE} --network=back -l caddy_ingress_network=back", "proxy-network"),
    "toldapart": (f"{SITE.replace('public', 'back')} -l caddy_ingress_network=back", "proxy-network"),
    "byname": (SITE.replace("{{upstreams 80}}", "NAME:81"), "port-label"),
    "subdirective": (SITE.replace("proxy={{upstreams 80", "proxy.to={{upstreams 81"), "port-label"),
    "hosttypo": (SITE.replace("NAME", "hostypo"), "no-router"),
    "scaled": (f"{SITE} --replicas=0", "no-running-task"),
}


@pytest.fixture(scope="module")
def swarm() -> Iterator[Lab]:
    require_lab()
    with labs.borrowed(LabSpec(f"proxies-{os.getpid()}", NODES, sample=False, nat=True)) as lab:
        for network in ("public", "back"):
            lab.manager.docker("network", "create", "-d", "overlay", network)
        point(lab, "ready.lab.test")
        create(lab, "shop", SITE)
        wait_running(lab, "shop")
        yield lab


@contextmanager
def proxy(lab: Lab, port: int, *words: str, role: str = "manager") -> Iterator[None]:
    name, options = f"proxy{port}", ("--network=public", f"-p{port}:80", f"--constraint=node.role=={role}")
    lab.manager.docker(
        "service", "create", "-d", "--no-resolve-image", "--stop-signal=KILL", "--name", name, *options, *words
    )
    try:
        wait_running(lab, name)
        yield
    finally:
        remove_proxy(lab, name)


def caddy_words() -> tuple[str, ...]:
    if not CADDY:
        pytest.skip("needs caddy-docker-proxy: set DNET_LAB_CADDY to its program")
    return (SOCKET, *mounted(CADDY, "/caddy"), "--entrypoint=/caddy", BOX, "docker-proxy", "--polling-interval=1s")


@pytest.fixture(scope="module")
def caddy(swarm: Lab) -> Iterator[Lab]:
    with proxy(swarm, 80, *caddy_words()):
        wait_for(lambda: status(swarm, "shop") == "200", "Caddy to route", TIMEOUT)
        yield swarm


@contextmanager
def site(lab: Lab, name: str, options: str) -> Iterator[None]:
    """Runs a service, and waits until Caddy has read it: it has then also read a later change."""
    create(lab, name, options)
    try:
        wait_running(lab, name)
        lab.manager.run("sh", "-c", "cat >>/etc/hosts", stdin=f"{lab.manager.address} after{name}.lab.test\n")
        labels = (f"--label-add=caddy_1=http://after{name}.lab.test", "--label-add=caddy_1.respond=202")
        lab.manager.docker("service", "update", "-d", *labels, "shop")
        wait_for(lambda: status(lab, f"after{name}") == "202", "Caddy to read it", TIMEOUT)
        yield
    finally:
        lab.manager.docker("service", "rm", name)


@slow
@pytest.mark.parametrize("name", SITES)
def test_fault_behind_caddy_is_named_and_its_fix_works(caddy: Lab, name: str) -> None:
    options, cause = SITES[name]
    with site(caddy, name, options):
        report = dnet_json(caddy, "trace", f"http://{name}.lab.test/")

        assert report["cause"] == cause, report
        assert_fix_works(caddy, report, name)


@slow
@pytest.mark.parametrize(
    ("name", "label", "error"),
    [
        ("directive", "caddy.encod=gzip", "unrecognized directive: encod"),
        ("function", "caddy.log={{nope}}", "nope not defined"),
    ],
)
def test_error_that_caddy_logs_is_the_cause(caddy: Lab, name: str, label: str, error: str) -> None:
    with site(caddy, name, f"{SITE} -l {label}"):
        report = dnet_json(caddy, "trace", f"http://{name}.lab.test/")

    assert (report["cause"], error in report["message"]) == ("invalid-labels", True), report


@slow
def test_caddy_on_a_worker(swarm: Lab) -> None:
    with proxy(swarm, 8100, *caddy_words(), role="worker"):
        wait_for(lambda: "Swarm services" in log_of(swarm, "proxy8100"), "its error", TIMEOUT)

        report = dnet_json(swarm, "trace", "http://shop.lab.test:8100/")

        assert report["message"].endswith("it runs on a worker."), report
        assert_fix_works(swarm, report, "shop", port=8100)


@contextmanager
def haproxy(lab: Lab, server: str) -> Iterator[None]:
    if not HAPROXY:
        pytest.skip("haproxy is not installed")
    timeouts = "".join(f" timeout {one} 9s\n" for one in ("connect", "client", "server"))
    ready = " http-request return status 202 if { hdr_beg(host) ready. }\n"
    config = f"defaults\n mode http\n{timeouts}listen web\n bind :80\n{ready} server one {server}\n"
    start = 'printf %s "$CONFIG" >/tmp/config; exec /haproxy -f /tmp/config'
    with proxy(lab, 8200, f"--env=CONFIG={config}", *mounted(HAPROXY, "/haproxy"), BOX, "sh", "-c", start):
        wait_for(lambda: status(lab, "ready", port=8200) == "202", "HAProxy to listen", TIMEOUT)
        yield


def test_haproxy_is_followed_by_its_connection(swarm: Lab) -> None:
    with haproxy(swarm, "shop:80 check\n option log-health-checks"):
        # HAProxy forwards while its first check is open, and that check fails if it precedes the lab's NAT rules.
        wait_for(lambda: re.search(r"succeeded.* UP\.", log_of(swarm, "proxy8200")), "a check to pass", TIMEOUT)
        wait_for(lambda: status(swarm, "shop", port=8200) == "200", "HAProxy to forward", TIMEOUT)
        report = dnet_json(swarm, "trace", "http://shop.lab.test:8200/")

    assert (report["verdict"], hops_of(report)["backend"]) == ("reached", "pass: shop responds with 200 OK"), report


def test_haproxy_with_a_wrong_port(swarm: Lab) -> None:
    with haproxy(swarm, "shop:81"):
        report = dnet_json(swarm, "trace", "http://shop.lab.test:8200/")

    assert (report["cause"], report["fix"]) == ("wrong-port", ""), report


@slow
def test_haproxy_that_has_taken_its_server_out(swarm: Lab) -> None:
    # GIVEN a health check that fails, so that a request causes no connection
    with haproxy(swarm, "shop:81 check inter 1h"):
        wait_for(lambda: status(swarm, "shop", port=8200) == "503", "the first check", TIMEOUT)
        report = dnet_json(swarm, "trace", "http://shop.lab.test:8200/")

    # THEN no cause is named, and the log is quoted
    assert report["verdict"] == "unknown", report
    assert "web/one is DOWN, reason: Layer4 connection problem" in report["hops"][-1]["details"][-1], report


@slow
def test_haproxy_that_keeps_the_address_of_a_replaced_task(swarm: Lab) -> None:
    create(swarm, "moving", "--network=public --endpoint-mode=dnsrr")
    wait_running(swarm, "moving")
    with haproxy(swarm, "moving:80"):
        wait_for(lambda: status(swarm, "moving", port=8200) == "200", "HAProxy to forward", TIMEOUT)
        swarm.manager.docker("service", "update", "--force", "--update-monitor=1s", "moving")

        report = dnet_json(swarm, "trace", "http://moving.lab.test:8200/")

        assert report["cause"] == "cached-address", report
        assert_fix_works(swarm, report, "moving", port=8200)
