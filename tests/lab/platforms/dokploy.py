"""Dokploy's layout: a standalone Traefik with a directory of route files, and specs written anew at each deploy."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace
from typing import Any

import yaml

from tests.lab import traefik
from tests.lab.engine_api import TIMEOUT, wait_for
from tests.lab.images import BOX
from tests.lab.lab import LabError
from tests.lab.platforms.base import DOMAIN, App, Database, Platform, Spec, mounts_of, serving

PROXY = "dokploy-traefik"
PANEL = f"http://panel.{DOMAIN}"
WEB, DATABASE, PROJECT = "shop-web-a1b2c3", "shop-db-d4e5f6", "shop-wiki-g7h8i9"
_ROOT = "/etc/dokploy"
_DYNAMIC = f"{_ROOT}/traefik/dynamic"
_SOCKET = "/var/run/docker.sock"
_ON_MANAGER = "node.role==manager"
_REDIRECT = "redirect-to-https"
#: Unlike Dokploy's, it reacts quickly, and has no certificate authority to ask.
_STATIC = {
    "global": {"sendAnonymousUsage": False, "checkNewVersion": False},
    "providers": {
        "providersThrottleDuration": "100ms",
        "swarm": {"exposedByDefault": False, "watch": True, "refreshSeconds": 1},
        "docker": {"exposedByDefault": False, "watch": True, "network": "dokploy-network"},
        "file": {"directory": _DYNAMIC, "watch": True},
    },
    "entryPoints": {
        "web": {"address": ":80"},
        "websecure": {
            "address": ":443",
            "http3": {"advertisedPort": 443},
            "http": {"tls": {"certResolver": "letsencrypt"}},
        },
    },
    "api": {"insecure": True},
    "certificatesResolvers": {
        "letsencrypt": {
            "acme": {
                "email": f"admin@{DOMAIN}",
                "caServer": "https://127.0.0.1:9/directory",
                "storage": f"{_DYNAMIC}/acme.json",
                "httpChallenge": {"entryPoint": "web"},
            }
        }
    },
}


class Dokploy(Platform):
    name = "dokploy"
    network = "dokploy-network"

    def install(self) -> None:
        if traefik.program() is None:
            raise LabError("Traefik has not been fetched: run tests/lab/fetch_engines.sh with micromamba installed")
        self.manager.docker("network", "create", "-d", "overlay", "--attachable", self.network)
        self._write_proxy_files()
        self._start_panel()
        self.recreate_proxy()
        wait_for(lambda: self.request(PANEL).status == "200", "Dokploy's panel", TIMEOUT)

    def add_sample(self, database: Database = "stand-in", *, marked: bool = True) -> None:
        domains = [f"http://shop.{DOMAIN}", f"http://www.{DOMAIN}", f"https://pay.{DOMAIN}"]
        apps = [
            App(WEB, domains=domains, variables=[f"DATABASE_URL=postgres://{DATABASE}:5432/shop"]),
            self.database(DATABASE, f"{DATABASE}-data", database),
            App(PROJECT, kind="compose", image=BOX, port=80, domains=[f"http://wiki.{DOMAIN}"]),
        ]
        self.create_on_manager(*(replace(app, marked=marked) for app in apps))

    def recreate_proxy(self) -> None:
        """As after a change of Traefik's settings in older versions, the proxy is then only on Dokploy's network."""
        if self.manager.docker("ps", "-aq", f"--filter=name=^{PROXY}$"):
            self.manager.docker("rm", "-f", PROXY)
        self.manager.docker(
            *("run", "-d", f"--name={PROXY}", "--restart=always", f"--network={self.network}"),
            *("-p80:80", "-p443:443", "-p443:443/udp", f"-v{_SOCKET}:{_SOCKET}:ro", f"-v{_DYNAMIC}:{_DYNAMIC}"),
            f"-v{_ROOT}/traefik/traefik.yml:/etc/traefik/traefik.yml",
            *traefik.image_options(self.lab),
        )

    def built_image(self, app: App) -> str:
        return f"{app.name}:latest"

    def service_name(self, name: str) -> str:
        app = self.apps.get(name)
        return f"{name}_app" if app and app.kind == "stack" else name

    def apply(self, name: str) -> None:
        app = self.apps[name]
        if app.kind in ("compose", "stack"):
            self._apply_compose_file(app)
            return
        self.send(self._spec(app))
        if app.domains:
            self._write_yaml(f"{_DYNAMIC}/{name}.yml", _route_file(app))
        else:
            self.manager.run("rm", "-f", f"{_DYNAMIC}/{name}.yml")

    def _spec(self, app: App) -> Spec:
        """Of the live spec, only the update counter survives, and since 0.31 an application's labels."""
        service = self.live_service(app.name)
        live = service["Spec"] if service else {}
        is_database = app.kind == "database"
        default_placement = [_ON_MANAGER] if app.mounts else []
        order = "stop-first" if is_database else "start-first"
        return {
            "Name": app.name,
            "Labels": live.get("Labels", {}) if app.marked and not is_database else {},
            "TaskTemplate": {
                "ContainerSpec": {
                    "Image": app.image or self.built_image(app),
                    "Env": app.variables,
                    "Mounts": mounts_of(app.mounts),
                    "Labels": _marks(app),
                },
                "Networks": [{"Target": self.network}],
                "Placement": {"Constraints": default_placement if app.placement is None else app.placement},
                "ForceUpdate": live["TaskTemplate"]["ForceUpdate"] + 1 if live else 0,
            },
            "Mode": {"Replicated": {"Replicas": app.replicas}},
            "UpdateConfig": {"Parallelism": 1, "Order": order, "FailureAction": "rollback"},
            "RollbackConfig": {"Parallelism": 1, "Order": "start-first"},
            "EndpointSpec": {"Mode": "dnsrr" if is_database else self.endpoint_mode},
        }

    def _apply_compose_file(self, app: App) -> None:
        folder = f"{_ROOT}/compose/{app.name}/code"
        network = app.name if app.isolated else self.network
        if app.isolated and not self.manager.docker("network", "ls", "-q", f"--filter=name=^{network}$"):
            driver = "overlay" if app.kind == "stack" else "bridge"
            self.manager.docker("network", "create", "--attachable", "-d", driver, network)
        self._write_yaml(f"{folder}/docker-compose.yml", self._compose_file(app, network))
        if app.kind == "stack":
            command = f"stack deploy -c docker-compose.yml --prune --resolve-image=never {app.name}"
        else:
            command = f"compose -p {app.name} -f docker-compose.yml up -d --remove-orphans"
        self.manager.run("sh", "-ec", f"cd {folder}; docker {command}")
        proxy: Any = self.manager.api("GET", f"/containers/{PROXY}/json")
        if network not in proxy["NetworkSettings"]["Networks"]:
            self.manager.docker("network", "connect", network, PROXY)

    def _compose_file(self, app: App, network: str) -> Spec:
        """The user's file with one service, after Dokploy has added its labels and its network."""
        routes = _route_labels(app, network)
        service: Spec = {
            "image": app.image or self.built_image(app),
            "environment": app.variables,
            "volumes": app.mounts,
            "networks": [network],
            "labels": _marks(app),
        }
        if app.kind == "stack":
            service["deploy"] = {
                "replicas": app.replicas,
                "endpoint_mode": self.endpoint_mode,
                "labels": _marks(app) | routes,
                "placement": {"constraints": app.placement or []},
            }
        else:
            service |= {"restart": "unless-stopped", "labels": _marks(app) | routes}
        return {
            "version": "3.8",
            "services": {"app": service},
            "networks": {network: {"external": True}},
            "volumes": {mount["Source"]: {} for mount in mounts_of(app.mounts) if mount["Type"] == "volume"},
        }

    def _write_proxy_files(self) -> None:
        self._write_yaml(f"{_ROOT}/traefik/traefik.yml", _STATIC)
        redirect = {"redirectScheme": {"scheme": "https", "permanent": True}}
        self._write_yaml(f"{_DYNAMIC}/middlewares.yml", {"http": {"middlewares": {_REDIRECT: redirect}}})
        self.write(f"{_DYNAMIC}/acme.json", "{}", "600")
        folder, pem = f"{_DYNAMIC}/certificates/sites", self.trusted_certificate()
        self.write(f"{folder}/chain.crt", pem)
        self.write(f"{folder}/privkey.key", pem, "600")
        files = {"certFile": f"{folder}/chain.crt", "keyFile": f"{folder}/privkey.key"}
        self._write_yaml(f"{folder}/certificate.yml", {"tls": {"certificates": [files]}})
        host = PANEL.removeprefix("http://")
        self.point(host)
        routers = {"dokploy-router-app": _router(host, "dokploy-service-app", "web")}
        services = {"dokploy-service-app": _balancer("http://dokploy:3000")}
        self._write_yaml(f"{_DYNAMIC}/dokploy.yml", {"http": {"routers": routers, "services": services}})

    def _start_panel(self) -> None:
        image = "dokploy/dokploy:latest"
        self.make_image(image, serving(3000), everywhere=True)
        create = ("service", "create", "-d", "--no-resolve-image", f"--network={self.network}")
        create += (f"--endpoint-mode={self.endpoint_mode}", f"--constraint={_ON_MANAGER}")
        self.manager.docker(
            *(*create, "--name=dokploy", "--publish=published=3000,target=3000,mode=host", traefik.SOCKET),
            *(f"--mount=type=bind,source={_ROOT},target={_ROOT}", "--mount=source=dokploy,target=/root/.docker"),
            image,
        )
        database = self.database("dokploy-postgres", "dokploy-postgres")
        volume, target = database.mounts[0].split(":")
        self.manager.docker(*create, f"--name={database.name}", f"--mount=src={volume},dst={target}", database.image)

    def _write_yaml(self, path: str, content: Spec) -> None:
        self.write(path, yaml.safe_dump(content, sort_keys=False))


def _marks(app: App) -> dict[str, str]:
    if not app.marked:
        return {}
    names = {"project": "shop", "environment": "production", "application": app.name.rpartition("-")[0]}
    marks = {"dokploy.organization.id": "id-of-lab"}
    for key, name in names.items():
        marks |= {f"dokploy.{key}": name, f"dokploy.{key}.id": f"id-of-{name}"}
    return marks | ({"dokploy.service": "app"} if app.kind in ("compose", "stack") else {})


def _numbered_domains(app: App) -> Iterator[tuple[int, str, bool]]:
    """Yields each domain's key, its host, and whether it has HTTPS."""
    for number, url in enumerate(app.domains, 1):
        scheme, _, host = url.partition("://")
        yield number, host, scheme == "https"


def _router(host: str, service: str, entry_point: str, *middlewares: str) -> Spec:
    return {"rule": f"Host(`{host}`)", "service": service, "middlewares": [*middlewares], "entryPoints": [entry_point]}


def _balancer(url: str) -> Spec:
    return {"loadBalancer": {"servers": [{"url": url}], "passHostHeader": True}}


def _route_file(app: App) -> Spec:
    routers, services = {}, {}
    for number, host, is_secure in _numbered_domains(app):
        service = f"{app.name}-service-{number}"
        services[service] = _balancer(f"http://{app.name}:{app.port}")
        routers[f"{app.name}-router-{number}"] = _router(host, service, "web", *([_REDIRECT] if is_secure else []))
        if is_secure:
            routers[f"{app.name}-router-websecure-{number}"] = _router(host, service, "websecure")
    return {"http": {"routers": routers, "services": services}}


def _route_labels(app: App, network: str) -> dict[str, str]:
    if not app.domains:
        return {}
    labels = {"traefik.enable": "true", f"traefik.{'swarm' if app.kind == 'stack' else 'docker'}.network": network}
    if app.both_network_labels:
        labels |= {"traefik.docker.network": network, "traefik.swarm.network": network}
    for number, host, is_secure in _numbered_domains(app):
        for entry_point in ("web", "websecure") if is_secure else ("web",):
            name = f"{app.name}-{number}-{entry_point}"
            router = f"traefik.http.routers.{name}"
            labels |= {f"{router}.rule": f"Host(`{host}`)", f"{router}.entrypoints": entry_point}
            labels |= {
                f"{router}.service": name,
                f"traefik.http.services.{name}.loadbalancer.server.port": f"{app.port}",
            }
            if entry_point == "websecure":
                labels[f"{router}.tls"] = "true"
            elif is_secure:
                labels[f"{router}.middlewares"] = f"{_REDIRECT}@file"
    return labels
