"""CapRover's layout: nginx as a service with generated files, and deploys that edit the live spec."""

from __future__ import annotations

import shutil
import uuid
from collections.abc import Sequence
from dataclasses import replace
from pathlib import Path

from tests.lab.engine_api import TIMEOUT, wait_for
from tests.lab.images import BOX, Image, Layer, cached, full_layer
from tests.lab.lab import LabError
from tests.lab.platforms.base import DOMAIN, App, Database, Platform, Spec, mounts_of, serving
from tests.lab.seed_images import with_libraries

PROXY = "captain-nginx"
PANEL = f"http://captain.{DOMAIN}"
WEB, DATABASE, STOCK = "blog", "blog-db", "status"
_NGINX_IMAGE = "nginx:1"
#: In place of ``/captain``, which all nodes of a lab would share. CapRover has a variable for it.
_ROOT = "/etc/captain"
_GENERATED = f"{_ROOT}/generated/nginx"
_MARK = {"com.caprover.managed": "true"}
_PROXY_MOUNTS = [
    f"{_ROOT}/generated/static:/usr/share/nginx",
    f"{_GENERATED}/fake-certs-self-signed:/etc/nginx/fake-certs",
    f"{_GENERATED}/nginx.conf:/etc/nginx/nginx.conf",
    f"{_GENERATED}/conf.d:/etc/nginx/conf.d",
    f"{_ROOT}/data/letsencrypt/etc:/letsencrypt/etc",
]
_MAIN_FILE = """\
user nginx;
worker_processes 1;
error_log /var/log/nginx/error.log warn;
pid /tmp/nginx.pid;

events {
\tworker_connections 256;
}

http {
    include /etc/nginx/mime.types;
    geo $is_private {
        default 0;
        10.0.0.0/8 1;
    }
    log_format main '$remote_addr [$time_local] "$host" '
                    '"$request" $status '
                    '"$http_user_agent"';
    access_log /var/log/nginx/access.log main;
    # The “apps” follow; see https://docs.lab.test/nginx#includes
    # include /etc/nginx/unused/*.conf;
    ssl_protocols TLSv1.2 TLSv1.3;
    include /etc/nginx/conf.d/*.conf;
}
"""
_FORWARD = """\
        proxy_pass $upstream;
        proxy_set_header Host $host;
        proxy_set_header X-Real-IP $remote_addr;
        proxy_set_header X-Forwarded-For $proxy_add_x_forwarded_for;
        proxy_set_header X-Forwarded-Proto $scheme;"""
_WELL_KNOWN = """\
    location /.well-known/acme-challenge/ {{
        root /usr/share/nginx/domains/{host};
    }}
    location /.well-known/captain-identifier {{
        root /usr/share/nginx/domains/{host};
    }}"""
_ROOT_FILE = f"""\
# Any host that no other server names
server {{
    listen 80;
    listen 443 ssl;
    ssl_certificate /etc/nginx/fake-certs/nginx.crt;
    ssl_certificate_key /etc/nginx/fake-certs/nginx.key;
    server_name _;
    location /nginx_status {{
        stub_status on;
        allow 10.0.0.0/8;
        deny all;
    }}
    location / {{
        root /usr/share/nginx/default;
        index index.html;
    }}
    error_page 404 /index.html;
}}

server {{
    listen 80;
    server_name captain.{DOMAIN};
    gzip_types text/css
               application/json;
    resolver 127.0.0.11 valid=10s;
    set $upstream http://captain-captain:3000;
    location / {{
{_FORWARD}
    }}
    location /api/v2/user/apps/appData {{
{_FORWARD}
    }}
{_WELL_KNOWN.format(host=f"captain.{DOMAIN}")}
}}

server {{
    listen 80;
    server_name registry.{DOMAIN};
    location / {{
        root /usr/share/nginx/domains/registry.{DOMAIN};
    }}
}}
"""
_REDIRECTING_SERVER = """
server {{
    listen 80;
    server_name {host};
{well_known}
    location / {{
        return 302 https://$http_host$request_uri;
    }}
}}
"""
_SECURE = """listen 443 ssl;
    ssl_certificate /letsencrypt/etc/live/{host}/fullchain.pem;
    ssl_certificate_key /letsencrypt/etc/live/{host}/privkey.pem;"""
_SERVER = """
server {{
    {listen}
    client_max_body_size 500m;
    server_name {host};

    # With a variable, nginx starts although the name does not resolve.
    resolver 127.0.0.11 valid=10s;
    set $upstream http://{service}:{port};

    location / {{
{forward}
    }}
{well_known}
    error_page 502 /captain_502_custom_error_page.html;
    location = /captain_502_custom_error_page.html {{
        root /usr/share/nginx/default;
        internal;
    }}
}}
"""


def nginx() -> str | None:
    """The program, if it is installed."""
    return shutil.which("nginx") or shutil.which("nginx", path="/usr/sbin")


class CapRover(Platform):
    name = "caprover"
    network = "captain-overlay-network"

    def install(self) -> None:
        program = nginx()
        if program is None:
            raise LabError("nginx is not installed (tests/lab/packages.sh installs it)")
        self.load_everywhere(cached("nginx", [Path(__file__), Path(program)], lambda: _nginx_image(program)))
        self.manager.docker("network", "create", "-d", "overlay", "--attachable", self.network)
        self._write_proxy_files()
        panel = "caprover/caprover:latest"
        self.make_image(panel, serving(3000), everywhere=True)
        binds = [f"{_ROOT}:/captain", "/var/run/docker.sock:/var/run/docker.sock"]
        self._start_own("captain-captain", panel, binds, [3000])
        self._start_own(PROXY, _NGINX_IMAGE, _PROXY_MOUNTS, [80, 443])
        self.point(PANEL.removeprefix("http://"))
        wait_for(lambda: self.request(PANEL).status == "200", "CapRover's panel", TIMEOUT)

    def add_sample(self, database: Database = "stand-in", *, marked: bool = True) -> None:
        domains = [f"http://{WEB}.{DOMAIN}", f"http://www.{DOMAIN}", f"https://pay.{DOMAIN}"]
        volume = f"{DATABASE}-data" if marked else f"captain--{DATABASE}-data"
        apps = [
            App(WEB, domains=domains, variables=[f"DATABASE_URL=postgres://srv-captain--{DATABASE}:5432/blog"]),
            replace(self.database(DATABASE, volume, database), node_id=self.node_id(self.manager.name)),
            App(STOCK, image=BOX, port=80, domains=[f"http://{STOCK}.{DOMAIN}"]),
        ]
        self.create_on_manager(*(replace(app, marked=marked) for app in apps))

    def built_image(self, app: App) -> str:
        return f"img-captain-{app.name}:{app.builds}"

    def service_name(self, name: str) -> str:
        app = self.apps.get(name)
        return f"srv-captain--{name}" if app and not app.marked else name

    def apply(self, name: str) -> None:
        self.send(self._spec(self.apps[name]))
        self.reload_proxy()

    def reload_proxy(self) -> None:
        servers = [self._servers(app, url) for app in self.apps.values() for url in app.domains]
        self.manager.run("cp", f"{_GENERATED}/conf.d/captain.conf", f"{_GENERATED}/conf.d/captain.bak")
        self.write(f"{_GENERATED}/conf.d/captain.conf", "".join(servers))
        for container in self.manager.containers_of(PROXY):
            self.manager.docker("exec", container, "nginx", "-s", "reload")

    def _spec(self, app: App) -> Spec:
        """What is not assigned here survives from the live spec."""
        service = self.live_service(self.service_name(app.name))
        spec = service["Spec"] if service else self._new_spec(self.service_name(app.name))
        task, container = spec["TaskTemplate"], spec["TaskTemplate"]["ContainerSpec"]
        container |= {"Image": app.image or self.built_image(app), "Env": app.variables}
        container["Mounts"] = mounts_of(app.mounts)
        container["Labels"] = container.get("Labels", {}) | {"randomLabelForceUpdate": str(uuid.uuid4())}
        task["Networks"] = [{"Target": self.network, "Aliases": [f"srv-captain--{app.name}"] if app.marked else []}]
        placement = task.setdefault("Placement", {})
        if app.node_id:
            others = [one for one in placement.get("Constraints", []) if "node.id" not in one]
            placement["Constraints"] = [*others, f"node.id == {app.node_id}"]
        if app.placement is not None:
            placement["Constraints"] = app.placement
        if "Replicated" in spec["Mode"]:
            spec["Mode"]["Replicated"]["Replicas"] = app.replicas
        spec.setdefault("UpdateConfig", {})["Order"] = "stop-first" if app.mounts else "start-first"
        spec["EndpointSpec"]["Ports"] = []
        spec["Labels"] |= _MARK if app.marked else {}
        return spec

    def _new_spec(self, name: str) -> Spec:
        return {
            "Name": name,
            "Labels": {},
            "TaskTemplate": {"ContainerSpec": {}, "LogDriver": {"Name": "json-file", "Options": {"max-size": "512m"}}},
            "Mode": {"Replicated": {"Replicas": 1}},
            "EndpointSpec": {"Mode": self.endpoint_mode},
        }

    def _start_own(self, name: str, image: str, mounts: list[str], ports: Sequence[int]) -> None:
        spec = self._new_spec(name) | {"Labels": _MARK}
        spec["TaskTemplate"] |= {
            "ContainerSpec": {"Image": image, "Mounts": mounts_of(mounts)},
            "Networks": [{"Target": self.network}],
            "Placement": {"Constraints": [f"node.id == {self.node_id(self.manager.name)}"]},
        }
        spec["EndpointSpec"]["Ports"] = [
            {"Protocol": "tcp", "TargetPort": port, "PublishedPort": port, "PublishMode": "host"} for port in ports
        ]
        self.send(spec)

    def _write_proxy_files(self) -> None:
        pem = self.trusted_certificate()
        files = {
            f"{_GENERATED}/nginx.conf": _MAIN_FILE,
            f"{_GENERATED}/conf.d/captain-root.conf": _ROOT_FILE,
            f"{_GENERATED}/conf.d/captain.conf": "",
            f"{_GENERATED}/fake-certs-self-signed/nginx.crt": pem,
            f"{_GENERATED}/fake-certs-self-signed/nginx.key": pem,
            f"{_ROOT}/data/letsencrypt/etc/sites.pem": pem,
            f"{_ROOT}/generated/static/default/index.html": "No app has this domain.\n",
            f"{_ROOT}/generated/static/default/captain_502_custom_error_page.html": "The app does not respond.\n",
        }
        for path, text in files.items():
            self.write(path, text)

    def _servers(self, app: App, url: str) -> str:
        """The server blocks of one domain. Its certificate is put in place too."""
        scheme, _, host = url.partition("://")
        values = {"host": host, "service": self.service_name(app.name), "port": app.port, "forward": _FORWARD}
        values["well_known"] = _WELL_KNOWN.format(host=host)
        if scheme == "http":
            return _SERVER.format(listen="listen 80;", **values)
        script = 'mkdir -p "live/$1"; cp sites.pem "live/$1/fullchain.pem"; cp sites.pem "live/$1/privkey.pem"'
        self.manager.run("sh", "-ec", f"cd {_ROOT}/data/letsencrypt/etc; {script}", "sh", host)
        return _REDIRECTING_SERVER.format(**values) + _SERVER.format(listen=_SECURE.format(host=host), **values)


def _nginx_image(program: str) -> list[Image]:
    layer = Layer(folders={"var/lib/nginx": 0o755})
    with_libraries(layer, program, "usr/sbin/nginx")
    layer.files["etc/passwd"] = (0o644, b"root:x:0:0::/root:/bin/sh\nnginx:x:101:101::/:/bin/false\n")
    layer.files["etc/group"] = (0o644, b"root:x:0:\nnginx:x:101:\n")
    layer.files["etc/nsswitch.conf"] = (0o644, b"passwd: files\ngroup: files\n")
    layer.files["etc/nginx/mime.types"] = (0o644, b"types {\n    text/html html;\n}\n")
    layer.links |= {"var/log/nginx/access.log": "/dev/stdout", "var/log/nginx/error.log": "/dev/stderr"}
    config: dict[str, object] = {"Cmd": ["nginx", "-g", "daemon off;"], "StopSignal": "SIGQUIT"}
    return [Image(_NGINX_IMAGE, [full_layer(), layer], config)]
