"""Routes from Traefik's file provider and CapRover's nginx, and what is said about those that were not read."""

from __future__ import annotations

import io
import tarfile

import pytest
from msgspec.structs import replace

from backends.diagnosis.proxy import files
from backends.diagnosis.proxy.gaps import gaps_of
from backends.diagnosis.proxy.matching import chosen_route
from backends.diagnosis.proxy.nginx import parse_configuration
from backends.diagnosis.proxy.reading import parse_route_files
from backends.diagnosis.proxy.routes import routes_of
from backends.diagnosis.proxy.rules import RoutedRequest
from backends.diagnosis.proxy.settings import proxies
from backends.model import Container, Network, Snapshot
from backends.model.container import Attachment
from backends.model.service import PublishedPort, ServiceNetwork
from tests.unit.backends.diagnosis.proxy.test_routes import LABELS, ROUTER, service, traefik

PROXY = traefik("--providers.swarm", "--providers.file.directory=/dynamic/", "--entrypoints.web.address=:80")
CAPTAIN = service("captain-nginx", image="nginx:1")
YAML = """
http:
  routers:
    shop.v2-router: {rule: "Host(`shop.test`)", service: shop.v2, middlewares: [], entryPoints: [web]}
  services:
    shop.v2: {loadBalancer: {servers: [{url: "http://web:3000"}], passHostHeader: true}}
"""
TOML = """
[http.routers."shop.v2-router"]
rule = "Host(`shop.test`)"
service = "shop.v2"
[[http.services."shop.v2".loadBalancer.servers]]
url = "http://web:3000"
"""
SITES = """
server { listen 80; server_name _; location / { root /default; } }
server {
    listen 80;  # http://old { ;
    server_name blog.test;
    location /.well-known/acme-challenge/ { root /domains; }
    location / { return 302 https://$http_host$request_uri; }
}
server {
    listen 443 ssl; listen 443 quic;
    server_name blog.test;
    add_header Note "a; b { c";
    set $upstream http://srv-captain--blog:3000;
    location / { auth_basic "Login"; proxy_pass $upstream; }
    location = /502.html { internal; }
}
server { listen 80; server_name www.test; set $upstream http://blog:3000; location / { return 301 http://blog.test; } }
"""


def swarm(*services, containers=()):
    networks = {
        name: Network(id=name, name=name, driver="overlay", scope="swarm", attachable=True)
        for name in ("public", "back")
    }
    return Snapshot(
        services={each.id: each for each in services},
        containers={each.id: each for each in containers},
        networks=networks,
    )


def read(proxy, texts, *others, listening=None):
    """Returns the routes and the gaps."""
    snapshot = swarm(proxy, *others)
    known = proxies(snapshot, {proxy.id: parse_route_files(proxies(snapshot, {})[0].kind, texts)})
    return routes_of(snapshot, known, {"web": listening or {}}), gaps_of(snapshot, known)


def summaries(route):
    return [problem.summary for problem in route.problems]


@pytest.mark.parametrize(("name", "text"), [("/dynamic/shop.yml", YAML), ("/dynamic/shop.toml", TOML)])
def test_a_file_s_router_leads_to_its_service(name, text):
    (route,), gaps = read(PROXY, {name: text, "/dynamic/empty.yml": ""}, service("web"))
    assert (route.name, route.owner.name, route.backend.name, route.port) == ("shop.v2-router", name, "web", 3000)
    assert (route.problems, gaps) == ((), [])


@pytest.mark.parametrize(
    ("backends", "listening", "expected"),
    [
        ([service("web", "back")], None, "no shared network"),
        ([service("web", has_counts=True, replicas=1)], None, "no running task"),
        ([service("web")], {8080: True}, "wrong port"),
        ([], None, "unknown backend"),
    ],
)
def test_the_backend_of_a_file_is_checked(backends, listening, expected):
    (route,), _ = read(PROXY, {"/dynamic/shop.yml": YAML}, *backends, listening=listening)
    assert summaries(route) == [expected]


@pytest.mark.parametrize(
    ("labels", "advice"),
    [
        ({}, "correct the port in /dynamic/shop.yml of proxy"),
        ({"dokploy.application.id": "a"}, "In Dokploy, set the port to 8080 (Domains > Container port)."),
    ],
)
def test_a_wrong_port_in_a_file_gets_advice_and_no_command(labels, advice):
    (route,), _ = read(PROXY, {"/dynamic/shop.yml": YAML}, service("web", labels=labels), listening={8080: True})
    fault = route.problems[0].fault
    assert (fault.evidence, bool(fault.fix)) == ((advice,), False)


def test_a_missing_middleware_is_a_fault_only_if_all_files_were_read():
    web = service("web", labels=LABELS | {f"{ROUTER}.middlewares": "auth@file"})
    defined = "http: {middlewares: {auth: {basicAuth: {users: ['a:b']}}}}"
    for text, expected in (("", ["unknown middleware"]), (defined, []), ("http: [", [])):
        (route,), _ = read(PROXY, {"/dynamic/a.yml": text}, web)
        assert summaries(route) == expected


@pytest.mark.parametrize("url", ["http://localhost:3000", "web:3000"])
def test_a_url_that_leads_nowhere_is_not_valid(url):
    (route,), _ = read(
        PROXY, {"/a.yml": YAML.replace("http://web:3000", url) + "---\nsecond: document"}, service("web")
    )
    assert summaries(route) == ["unknown backend"]


def test_the_first_of_two_routers_with_one_name_counts():
    texts = {"/dynamic/b.yml": YAML.replace("shop.test", "other.test"), "/dynamic/a.yml": YAML}
    (route,), _ = read(PROXY, texts, service("web"))
    assert route.places == [("shop.test", "")]


@pytest.mark.parametrize(
    ("proxy", "text", "reason"),
    [
        (PROXY, "http: [hunter2", "is not valid YAML"),
        (PROXY, "http: {routers: {}, services: {}}", "has an empty routers section"),
        (PROXY, "http: {routers: {r: {servce: hunter2}}}", "unknown field servce in the router r"),
        (CAPTAIN, "server { location @app { proxy_pass http://a; } }", "a named location"),
        (PROXY, "- hunter2", "has no settings"),
        (PROXY, "{{ range $i := until 3 }}\nhunter2: 1\n{{ end }}", "is a Go template"),
        (CAPTAIN, "server { hunter2 }", "has an unexpected } in line 1"),
        (CAPTAIN, "server { listen 80;", "ends in the middle"),
        (CAPTAIN, "server { location / { grpc_pass a:1; } }", "grpc_pass in /a.yml is not followed"),
        (CAPTAIN, "server { location / { if ($a) { proxy_pass http://a; } } }", "a nested if"),
        (CAPTAIN, "server { location / { location /a { proxy_pass http://a; } } }", "a nested location"),
        (CAPTAIN, "include /more/*.conf;", "the included /more/*.conf was not read"),
    ],
)
def test_a_file_that_cannot_be_read_makes_the_list_incomplete(proxy, text, reason):
    _, (gap,) = read(proxy, {"/a.yml": text})
    assert reason in gap.message
    assert "hunter2" not in gap.message


@pytest.mark.parametrize(
    ("item", "expected"),
    [
        (PROXY, ["configuration not read"]),
        (CAPTAIN, ["configuration not read"]),
        (traefik("--providers.swarm", "--providers.redis.endpoints=r:6379"), ["redis provider not read"]),
        (traefik("--providers.swarm"), []),
        (service("lb", image="haproxy:3", ports=(PublishedPort(published=443, target=443),)), ["routes not readable"]),
        (service("site", image="nginx", ports=(PublishedPort(published=8080, target=80),)), []),
    ],
)
def test_other_sources_of_routes_are_named(item, expected):
    snapshot = swarm(item)
    assert [gap.summary for gap in gaps_of(snapshot, proxies(snapshot, {}))] == expected


def test_yaml_aliases_cannot_expand_without_end():
    levels = [f"l{n}: &l{n} [{', '.join([f'*l{n - 1}'] * 9)}]" for n in range(1, 12)]
    text = "\n".join(("l0: &l0 [x]", *levels, "http: {routers: {r: {rule: *l11}}}"))
    (route,), _ = read(PROXY, {"/dynamic/a.yml": text})
    assert "no rule" in summaries(route)


def test_caprover_s_servers_become_routes():
    blog = replace(service("blog"), networks=(ServiceNetwork(target="public", aliases=("srv-captain--blog",)),))
    routes, gaps = read(CAPTAIN, {"/captain.conf": SITES}, blog)
    assert [(each.name, each.bindings, each.backend and each.backend.name, each.upstream) for each in routes] == [
        ("blog.test", ((80, False),), None, "redirect"),
        ("blog.test", ((443, True),), "blog", ""),
        ("www.test", ((80, False),), None, "redirect"),
    ]
    assert gaps == []
    assert chosen_route(routes, RoutedRequest("blog.test", "/a", "", True, 443)).middlewares == ("auth_basic",)
    assert chosen_route(routes, RoutedRequest("other.test", "/", "", False, 80)) is None


CUSTOM = """
upstream pool { server web:3000; }
server {
    server_name a.test .b.test;
    location / { proxy_pass http://pool; }
    location ~ /x { proxy_pass http://web:1; }
    location ~ /x/long { proxy_pass http://web:2; }
}
server { server_name *.c.test; location ^~ /a { proxy_pass http://web:3; } location /a/b { proxy_pass http://web:4; } }
server { server_name _; location / { proxy_pass http://web:5; } }
"""


@pytest.mark.parametrize(
    ("host", "path", "port"),
    [("a.test", "/", 3000), ("b.test", "/x/long", 1), ("x.y.c.test", "/a/b", 4), ("x.c.test", "/a", 3), ("z", "/", 5)],
)
def test_a_custom_template_is_matched_as_nginx_does(host, path, port):
    routes, gaps = read(CAPTAIN, {"/captain.conf": CUSTOM}, service("web"))
    assert (chosen_route(routes, RoutedRequest(host, path, "", False, 80)).port, gaps) == (port, [])


def test_a_router_with_a_template_is_not_listed():
    routes, (gap,) = read(PROXY, {"/a.yml": YAML.replace("shop.test", "{{ env `HOST` }}")}, service("web"))
    assert (routes, gap.summary) == ([], "some files not read")


def test_deep_nesting_is_refused():
    with pytest.raises(ValueError, match="unexpected"):
        parse_configuration("a { " * 5000)


def standalone(name, state="running", network="public", **fields):
    attached = (Attachment(network=network, network_id=network),)
    return Container(id=name, name=name, state=state, networks=attached, **fields)


def test_a_stopped_proxy_counts_only_if_none_runs():
    old, new = standalone("old", "exited", image="traefik:v3"), standalone("new", image="traefik:v3")
    assert [each.name for each in proxies(swarm(containers=[old]), {})] == ["old"]
    assert [each.name for each in proxies(swarm(containers=[old, new]), {})] == ["new"]


def test_a_standalone_proxy_is_connected_to_the_network_that_the_label_names():
    proxy = standalone("edge", image="traefik:v3", command="traefik --providers.swarm")
    snapshot = swarm(service("web", "back", labels=LABELS | {"traefik.swarm.network": "back"}), containers=[proxy])
    (route,) = routes_of(snapshot, proxies(snapshot, {}), {})
    assert str(route.problems[0].fault.fix) == "docker network connect back edge"


def archive(**members):
    stream = io.BytesIO()
    with tarfile.open(fileobj=stream, mode="w") as tar:
        for name, data in members.items():
            member = tarfile.TarInfo(f"dynamic/{name}")
            member.size, member.type = len(data or b""), tarfile.SYMTYPE if data is None else tarfile.REGTYPE
            tar.addfile(member, io.BytesIO(data or b""))
    return io.BytesIO(stream.getvalue())


def test_only_the_route_files_of_a_directory_are_kept():
    stream = archive(**{"acme.json": b"key", "sub/a.YML": b"a", "link.yml": None})
    contents = files._matching_files("/d", (".yml",), stream)
    assert (contents.texts, contents.links) == ({"/d/sub/a.YML": "a"}, ["/d/link.yml"])


@pytest.mark.parametrize(("limit", "name"), [("_MAX_FOLDER", "access.log"), ("_MAX_FILE", "a.yml")])
def test_a_large_directory_or_file_is_refused(monkeypatch, limit, name):
    monkeypatch.setattr(files, limit, 1000)
    with pytest.raises(files.FileNotRead):
        files._matching_files("/d", (".yml",), archive(**{name: b"x" * 2000}))
