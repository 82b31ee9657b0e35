"""Routes and their problems, from labels and settings. ``tests/walk/test_url_walk.py`` has those that need Traefik."""

from __future__ import annotations

import shlex
from typing import Any

import pytest

from backends.diagnosis.proxy.matching import chosen_route, ignored_route, no_route
from backends.diagnosis.proxy.model import ProxyRoute
from backends.diagnosis.proxy.routes import intended, route_faults, routes_of
from backends.diagnosis.proxy.rules import RoutedRequest
from backends.diagnosis.proxy.settings import FilesByProxy, ProxyFiles, proxies
from backends.model import Network, Service, Snapshot
from backends.model.service import MountSpec, PublishedPort, ServiceNetwork
from backends.state.mentions import hosts
from tui.views.locations import Location
from tui.views.tables.network.routes import ROUTES

ROUTER, PORT = "traefik.http.routers.web", "traefik.http.services.web.loadbalancer.server.port"
LABELS = {"traefik.enable": "true", f"{ROUTER}.rule": "Host(`a.test`)", PORT: "80"}


def service(name: str, networks: str = "public", **fields: Any) -> Service:
    attached = tuple(ServiceNetwork(target=one) for one in networks.split())
    return Service(id=name, name=name, networks=attached, **fields)


def traefik(*args: str, name: str = "proxy", image: str = "traefik:v3.5", **fields: Any) -> Service:
    return service(name, image=image, args=args, **fields)


PROXY = traefik("--providers.swarm")
CADDY = service("caddy", image="lucaslorentz/caddy-docker-proxy:ci-alpine")


def routes(
    *services: Service, files: FilesByProxy | None = None, ports: dict[int, bool] | None = None
) -> list[ProxyRoute]:
    networks = {name: Network(id=name, name=name, driver="overlay", scope="swarm") for name in ("public", "back")}
    snapshot = Snapshot(services={one.id: one for one in services}, networks=networks)
    return intended(routes_of(snapshot, proxies(snapshot, files or {}), {"web": ports or {}}))


def causes(*services: Service, **options: Any) -> list[str]:
    return [one.cause.value for one in route_faults(routes(*services, **options))]


@pytest.mark.parametrize(
    "services",
    [
        [PROXY, service("web", labels=LABELS), service("db", "back")],
        [
            PROXY,
            service("web", labels={key.upper().replace("TRAEFIK", "traefik"): value for key, value in LABELS.items()}),
        ],
        [PROXY, service("web", "back", labels=LABELS | {"traefik.enable": "false"})],
        [PROXY, service("web", labels=LABELS, has_counts=True, replicas=0)],
        [PROXY, service("web", labels=LABELS, container_labels=LABELS)],
        [
            traefik("--providers.swarm", "--providers.file.directory=/conf"),
            service("web", labels=LABELS | {f"{ROUTER}.middlewares": "auth@file", "traefik.port": "1"}),
        ],
        [PROXY, service("db", labels={"traefik.enable": "true", "traefik.tcp.routers.db.rule": "HostSNI(`*`)"})],
        [PROXY, traefik("--providers.swarm", name="inner", networks="back"), service("web", "back", labels=LABELS)],
        [traefik("--providers.swarm.network", "public"), service("web", "public back", labels=LABELS)],
        [traefik(env=("TRAEFIK_PROVIDERS_SWARM_NETWORK=public",)), service("web", "public back", labels=LABELS)],
        [traefik("--providers.swarm.constraints=Label(`zone`, `a`)"), service("web", "back", labels=LABELS)],
        [
            traefik("--providers.docker.swarmMode", image="traefik:2.11"),
            service("web", labels=LABELS | {f"{ROUTER}.rule": "Host(`a`,`b`)"}),
        ],
        [traefik(configs=(("static", "/etc/traefik/traefik.yml"),)), service("web", "public back", labels=LABELS)],
        [service("web", "back", labels=LABELS)],
    ],
)
def test_working_or_intended_setup_has_no_fault(services: list[Service]) -> None:
    assert causes(*services) == []


@pytest.mark.parametrize(
    ("path", "text"),
    [
        ("/etc/traefik/traefik.yml", "providers:\n  swarm:\n    exposedByDefault: false\n"),
        ("/etc/traefik/traefik.toml", "[providers.swarm]\nexposedByDefault = false\n"),
    ],
)
def test_configuration_file_replaces_the_arguments(path: str, text: str) -> None:
    proxy = traefik("--providers.swarm", mounts=(MountSpec(type="bind", target="/etc/traefik"),))
    web = service("web", labels={key: value for key, value in LABELS.items() if key != "traefik.enable"})
    assert causes(proxy, web, files={"proxy": ProxyFiles(static=(path, text))}) == ["no-router"]
    assert causes(proxy, web, files={"proxy": ProxyFiles()}) == []
    assert routes(proxy, web, files={"proxy": ProxyFiles(static=(path, "["))})[0].proxy.settings is None


@pytest.mark.parametrize(
    ("image", "prefix"), [("traefik:v3.2.1", "docker"), ("traefik:v3.5", "swarm"), ("traefik", "docker")]
)
def test_network_label_suits_the_version(image: str, prefix: str) -> None:
    (fault,) = route_faults(
        routes(traefik("--providers.swarm", image=image), service("web", "public back", labels=LABELS))
    )
    assert str(fault.fix) == f"docker service update --label-add traefik.{prefix}.network=public web"


def test_port_is_wrong_only_if_others_are_open() -> None:
    web = service("web", labels=LABELS)
    assert causes(PROXY, web, ports={8080: True, 9100: True}) == ["port-label"]
    assert causes(PROXY, web, ports={80: False, 9100: True}) == causes(PROXY, web, ports={}) == []


def test_fix_quotes_labels_and_never_shows_a_secret() -> None:
    rule = "Host(`a.test`) && Path(`/$(id)';`)"
    (fault,) = route_faults(routes(PROXY, service("web", container_labels=LABELS | {f"{ROUTER}.rule": rule})))
    assert f"{ROUTER}.rule={rule}" in shlex.split(str(fault.fix))
    users = {"traefik.http.middlewares.auth.basicauth.users": "ops:$apr1$H6uskkkW$IgXLP6ewTrSuBkTrqE8wj/"}
    (fault,) = route_faults(routes(PROXY, service("web", container_labels=LABELS | users)))
    assert (fault.cause.value, str(fault.fix)) == ("misplaced-labels", "")


@pytest.mark.parametrize(
    ("option", "value", "has_fix"),
    [
        ("compress", "true", True),
        ("chain.middlewares", "a", False),
        ("basicauth.users", "a:$apr1$H6uskkkW$IgXL", False),
    ],
)
def test_middleware_of_a_service_that_is_not_enabled(option: str, value: str, has_fix: bool) -> None:
    proxy, label = traefik("--providers.swarm.exposedByDefault=false"), f"traefik.http.middlewares.m.{option}"
    web = service("web", labels=LABELS | {f"{ROUTER}.middlewares": "m"})
    listed = routes(proxy, web, service("library", labels={label: value}))
    (fault,) = route_faults(listed)
    assert [one.owner.name for one in listed] == ["web"]
    assert "m of library. proxy ignores library: exposedByDefault is false" in fault.message
    assert str(fault.fix) == (f"docker service update --label-add {label}={value} web" if has_fix else "")


def test_longer_rule_wins_unless_it_is_ignored_or_outranked() -> None:
    api = {"traefik.http.routers.api.rule": "Host(`a.test`) && PathPrefix(`/api`)"}
    port, request = (
        {"traefik.http.services.api.loadbalancer.server.port": "80"},
        RoutedRequest("a.test", "/api", port=80),
    )

    def owners(labels: dict[str, str], web: dict[str, str] = LABELS) -> list[str]:
        listed = routes(PROXY, service("web", labels=web), service("api", labels=labels))
        return [
            one.owner.name if one else "" for one in (chosen_route(listed, request), ignored_route(listed, request))
        ]

    assert owners(api | port) == ["api", ""]
    assert owners(api) == ["web", "api"]
    assert owners(api | port, LABELS | {f"{ROUTER}.priority": "99"}) == ["web", ""]


def test_fix_never_turns_off_tls() -> None:
    listed = routes(PROXY, service("web", labels=LABELS | {f"{ROUTER}.tls.certresolver": "acme"}))
    fault = no_route(listed[0].proxy, listed, RoutedRequest("a.test", "/", port=80))
    assert ("serves only HTTPS" in fault.message, str(fault.fix)) == (True, "")


def test_caddy_sites_and_paths() -> None:
    labels = {
        "caddy_0": "a.test, http://b.test",
        "caddy_0.1_handle_path": "/api/*",
        "caddy_0.1_handle_path.0_reverse_proxy": "{{upstreams 8080}}",
        "caddy_1": "c.test",
        "caddy_1.@docs.path": "/docs",
        "caddy_1.reverse_proxy": "@docs {{upstreams https}}",
        "caddy_2": "www.a.test",
        "caddy_2.redir": "https://a.test",
        "caddy_3.email": "ops@a.test",
    }
    assert [(*one.places[0], *one.bindings[0], one.port) for one in routes(CADDY, service("web", labels=labels))] == [
        ("a.test", "/api/", 443, True, 8080),
        ("b.test", "/api/", 80, False, 8080),
        ("c.test", "/docs", 443, True, 443),
        ("www.a.test", "", 443, True, 0),
    ]


def test_caddy_faults() -> None:
    labels = {"caddy": "a.test", "caddy.reverse_proxy": "{{upstreams}}"}
    (port,) = route_faults(routes(CADDY, service("web", labels=labels), ports={3000: True}))
    assert str(port.fix) == "docker service update --label-add 'caddy.reverse_proxy={{upstreams 3000}}' web"
    assert causes(CADDY, service("web", "back", labels=labels)) == ["proxy-network"]
    assert causes(CADDY, service("web", "public back", labels=labels)) == []
    assert causes(CADDY, service("web", "public back", labels=labels | {"caddy_ingress_network": "back"})) == [
        "proxy-network"
    ]


def test_listed_url_uses_the_published_port_that_suits_the_router() -> None:
    ports = (PublishedPort(target=80, published=8080), PublishedPort(target=443, published=443))
    proxy = traefik("--providers.swarm", "--entrypoints.a.address=:80", "--entrypoints.b.address=:443", ports=ports)
    secure = {
        "traefik.http.routers.tls.rule": "Host(`a.test`) || HostRegexp(`^b`)",
        "traefik.http.routers.tls.tls": "true",
    }
    snapshot = Snapshot(services={"proxy": proxy, "web": service("web", labels=LABELS | secure)})
    assert [one.url for one in ROUTES.rows(snapshot, Location("routes"))] == [
        "https://a.test/",
        "",
        "http://a.test:8080/",
    ]


@pytest.mark.parametrize(
    ("rule", "priority", "added"),
    [
        ("HostRegexp(`{host:.+}`)", "", ["rule", "priority"]),
        ("HostRegexp(`{host:.+}`)", "1", ["rule"]),
        ("HostRegexp(`{host:.+}`)", "500", []),
        ("Host(`a`,`b`)", "", ["rule"]),
    ],
)
def test_fix_never_lets_a_catch_all_outrank_other_routes(rule: str, priority: str, added: list[str]) -> None:
    labels = LABELS | {f"{ROUTER}.rule": rule} | ({f"{ROUTER}.priority": priority} if priority else {})
    (fault,) = route_faults(routes(PROXY, service("web", labels=labels)))
    assert [one.partition("=")[0].rpartition(".")[2] for one in shlex.split(str(fault.fix)) if "=" in one] == added


def test_labels_of_a_proxy_are_not_dependencies() -> None:
    labels = {
        "traefik.http.middlewares.fa.forwardauth.address": "http://authelia:80/",
        "caddy_16.reverse_proxy": "web:80",
        "backup.url": "http://store:9000",
    }
    assert [one.name for one in hosts(service("app", labels=labels))] == ["store"]


@pytest.mark.parametrize(("option", "value"), [("stripprefix.prefix", "/x"), ("headers.stsSeconds", "abc")])
def test_invalid_middleware_option(option: str, value: str) -> None:
    labels = LABELS | {f"traefik.http.middlewares.m.{option}": value}
    assert causes(PROXY, service("web", labels=labels)) == ["invalid-labels"]


@pytest.mark.parametrize(
    ("option", "value", "expected"),
    [
        ("redirectscheme.scheme", "https", []),
        ("redirectregex.regex", "^https?://a.test/(.*)", []),
        ("redirectregex.regex", "^https?://www.a.test/(.*)", ["port-label"]),
    ],
)
def test_router_that_only_redirects_needs_no_open_port(option: str, value: str, expected: list[str]) -> None:
    labels = LABELS | {f"{ROUTER}.middlewares": "m", f"traefik.http.middlewares.m.{option}": value}
    assert causes(PROXY, service("web", labels=labels), ports={8080: True}) == expected


@pytest.mark.parametrize(
    ("site", "upstream"),
    [("a.test", "{{upstream 80}}"), ("a.test", "{{upstreams 80}"), ("a.test:abc", "{{upstreams 80}}")],
)
def test_malformed_caddy_labels(site: str, upstream: str) -> None:
    assert causes(CADDY, service("web", labels={"caddy": site, "caddy.reverse_proxy": upstream})) == ["invalid-labels"]


def test_caddy_upstream_in_to_and_site_that_redirects() -> None:
    labels = {"caddy": "a.test", "caddy.reverse_proxy.to": "{{upstreams 81}}", "caddy_1": "b", "caddy_1.redir": "/x"}
    listed = routes(CADDY, service("web", labels=labels))
    assert [(one.port, one.upstream, one.middlewares) for one in listed] == [(81, "", ()), (0, "", ("redir",))]


def test_host_pattern_keeps_its_case() -> None:
    (route,) = routes(PROXY, service("web", labels=LABELS | {f"{ROUTER}.rule": r"HostRegexp(`^\D$`) || Host(`A`)"}))
    assert route.places == [(r"~^\D$", ""), ("a", "")]


@pytest.mark.parametrize(
    ("rule", "meant"),
    [
        ("Host(`a`) && Host(`b`)", "Host(`a`) || Host(`b`)"),
        ("Host(`a`) && Path(`/x`) && PathPrefix(`/y`)", "Host(`a`) && (Path(`/x`) || PathPrefix(`/y`))"),
        ("Host(`a`) && Host(`A`) && PathPrefix(`/x`) && Path(`/x/y`)", ""),
        ("Host(`a`) && !Host(`b`)", ""),
        ("Host(`*.test`) && Host(`a.test`)", ""),
        ("Host(`a`) && Host(`b`) || Host(`c`)", ""),
    ],
)
def test_rule_that_no_request_can_satisfy(rule: str, meant: str) -> None:
    faults = route_faults(routes(PROXY, service("web", labels=LABELS | {f"{ROUTER}.rule": rule})))
    assert [shlex.split(str(one.fix))[-2] for one in faults] == ([f"{ROUTER}.rule={meant}"] if meant else [])


def other(rule: str, **options: str) -> Service:
    labels = {f"traefik.http.routers.other.{key}": value for key, value in {"rule": rule, **options}.items()}
    return service("other", labels=labels | {PORT.replace(".web.", ".other."): "80"})


@pytest.mark.parametrize(
    ("rival", "summary"),
    [
        (other("HostRegexp(`^.+$`)"), "outranked"),
        (other("HostRegexp(`^.+$`)", priority="1"), ""),
        (other("HostRegexp(`^.+$`)", priority="99"), ""),
        (other("HostRegexp(`^.+$`)", middlewares="redirect@file"), ""),
        (other("Host(`a.test`) && PathPrefix(`/api`)"), ""),
        (other("Host(`a.test`)"), "duplicate rule"),
        (other("Host(`a.test`)", tls="true"), ""),
        (service("green", labels=LABELS), ""),
        (service("green", labels=LABELS | {PORT.replace("server.port", "passHostHeader"): "True"}), ""),
        (service("canary", labels={PORT: "81"}), ""),
        (service("copy", labels={"traefik.http.routers.copy.rule": "Host(`b.test`)", PORT: "81"}), "duplicate service"),
    ],
)
def test_route_of_another_service_takes_the_requests(rival: Service, summary: str) -> None:
    web = routes(PROXY, service("web", labels=LABELS), rival)[0]
    assert [one.summary for one in web.problems] == ([summary] if summary else [])


@pytest.mark.parametrize(("entry_points", "expected"), [("db", []), ("", ["invalid-labels"])])
def test_tcp_router_needs_its_own_entry_point(entry_points: str, expected: list[str]) -> None:
    proxy = traefik("--providers.swarm", "--entrypoints.web.address=:80", "--entrypoints.db.address=:5432")
    labels = {"traefik.tcp.routers.db.rule": "HostSNI(`*`)", "traefik.tcp.routers.db.entrypoints": entry_points}
    labels["traefik.tcp.services.db.loadbalancer.server.port"] = "5432"
    assert causes(proxy, service("web", labels=LABELS), service("db", labels=labels)) == expected


def test_copied_labels_are_renamed_with_their_references() -> None:
    labels = LABELS | {f"{ROUTER}.service": "web"}
    copy = routes(PROXY, service("web", labels=labels), service("b", labels=labels | {f"{ROUTER}.rule": "Host(`b`)"}))[
        1
    ]
    words = shlex.split(str(copy.problems[0].fault.fix))
    assert {f"{ROUTER}-b.service=web-b", f"{PORT.replace('.web.', '.web-b.')}=80", PORT} <= set(words)


@pytest.mark.parametrize(("options", "warns"), [({}, True), ({"priority": "1"}, False)])
def test_fix_warns_if_it_activates_a_router_that_outranks_others(options: dict[str, str], warns: bool) -> None:
    proxy = traefik("--providers.swarm.exposedByDefault=false")
    (fault,) = route_faults(routes(proxy, service("web", labels=LABELS), other("HostRegexp(`^.+$`)", **options)))
    assert ("traefik.enable=true" in str(fault.fix), fault.fix.warning.endswith("now go to web.")) == (True, warns)


def test_router_gets_the_service_whose_name_it_starts_with() -> None:
    ports = {PORT.replace(".web.", f".{name}."): "80" for name in ("app", "app-api")}
    rules = {f"traefik.http.routers.{name}.rule": f"Host(`{name}`)" for name in ("app-http", "app-api-http")}
    fixes = [
        str(one.fix).split()[-2].partition("=")[2]
        for one in route_faults(routes(PROXY, service("web", labels=ports | rules)))
    ]
    assert fixes == ["app-api", "app"]


def test_placeholders_are_not_faults() -> None:
    fallback = {"traefik.http.routers.down.rule": "Path(`/x`)", "traefik.http.routers.down.service": "down"}
    labels = LABELS | fallback | {f"{ROUTER}.service": "web", PORT.replace(".web.", ".down."): "0"}
    listed = routes(PROXY, service("web", labels=labels), service("worker", labels={"traefik.enable": "true"}))
    assert (route_faults(listed), [one.name for one in listed if not one.problems]) == ([], ["web"])


def test_labels_of_traefik_1_are_translated_only_if_nothing_is_lost() -> None:
    labels = {"traefik.frontend.rule": "Host:a.test", "traefik.port": "80"}
    (plain,), (guarded,) = (
        routes(PROXY, service("web", labels=labels | more)) for more in ({}, {"traefik.frontend.auth.basic": "x"})
    )
    assert (f"{PORT}=80" in str(plain.problems[0].fault.fix), str(guarded.problems[0].fault.fix)) == (True, "")


def test_caddy_template_may_call_other_functions() -> None:
    labels = {"caddy": "a.test", "caddy.reverse_proxy": "{{upstreams 80}}", "caddy.header": 'X {{lower "A"}}'}
    assert causes(CADDY, service("web", labels=labels)) == []


def test_caddy_server_has_the_settings_of_its_controller() -> None:
    server = service("server", "public back", image=CADDY.image, env=("CADDY_DOCKER_MODE=server",))
    controller = service("controller", image=CADDY.image, env=("CADDY_DOCKER_MODE=controller",))
    labels = {"caddy": "a.test", "caddy.reverse_proxy": "{{upstreams 80}}"}
    assert causes(server, controller, service("web", labels=labels)) == []
    assert causes(server, controller, service("web", "back", labels=labels)) == ["proxy-network"]
