"""Translating a Compose project, checked against the requests that the real docker CLI sends."""

import base64
import json
import os
import shutil
from dataclasses import replace
from pathlib import Path

import pytest

from backends.change.cli.environment import CommandEnvironment
from backends.change.cli.flag_error import BadCommand
from backends.change.compose.load import load_project
from backends.change.compose.no_effect import _ADVICE, explanation
from backends.change.compose.program import compose_program
from backends.change.compose.translate import translate
from backends.change.stack.intercept import run_docker
from backends.util.errors import NotFound
from tests.bench.compose_corpus import differences

ENGINES = Path(os.environ.get("DNET_LAB_ENGINES") or "/var/cache/dnet-tui-lab")
CANDIDATES = (shutil.which("docker"), ENGINES / "old/usr/bin/docker", ENGINES / "cli/bin/docker")
CLIS = [str(path) for path in CANDIDATES if path and os.access(path, os.X_OK)]
try:
    COMPOSE = compose_program(CommandEnvironment())
except BadCommand:
    COMPOSE = ""
pytestmark = pytest.mark.skipif(not (COMPOSE and CLIS), reason="needs Docker Compose and the docker CLI")

STACK_FILE = r"""
version: "3.8"
services:
  web:
    image: shop/web:1
    command: sh -c 'echo "$$HOME" && sleep 1'
    entrypoint: [/init, "1e3", "y", "😀\u0085"]
    restart: always
    environment: {EMPTY: "", UNSET: , PRICE: "$$5", NUMBER: 1.5, SLOT: "{{.Task.Slot}}", LINES: "a\nb"}
    labels: ["a.$$b=c", bare]
    hostname: web
    user: "1000"
    working_dir: /srv
    init: false
    tty: true
    read_only: true
    stop_signal: SIGINT
    stop_grace_period: 0s
    cap_add: [NET_ADMIN]
    dns: 192.0.2.1
    extra_hosts: ["z:192.0.2.1", "a:2001:db8::1"]
    sysctls: [net.core.somaxconn=64]
    ulimits: {nofile: 10, nproc: {soft: 0, hard: 2}, core: 0, memlock: -1}
    logging: {driver: json-file, options: {max-file: 3}}
    healthcheck: {test: "true", interval: 90s, retries: 2}
    ports:
      - 80
      - "90-91:90-91/udp"
      - "100-102:100"
      - {target: 1, published: 2, mode: host}
      - target: 3
        protocol: tcp
    volumes:
      - ./site/:/srv/site/:ro,z
      - /var/log/:/log:rshared
      - data:/data:nocopy
      - shared:/shared
      - /anonymous
      - {type: tmpfs, target: /tmp/, tmpfs: {size: 1024}}
      - {type: bind, source: /etc, target: /host, consistency: cached}
    secrets:
      - token
      - {source: token, target: other, mode: 0400, uid: "1"}
    configs: [settings]
    networks: {back: {aliases: [www]}, default: }
    tmpfs: /run
    shm_size: 1g
    container_name: shop
    depends_on: [worker]
  worker:
    image: shop/worker
    restart: on-failure:2
    secrets:
      - target: /run/secrets/token
        source: token
    configs: [{source: settings, target: /settings}]
    healthcheck: {disable: true}
    depends_on: [web]
    deploy:
      replicas: 0
      endpoint_mode: dnsrr
      labels: {tier: back}
      update_config: {parallelism: 0, max_failure_ratio: 0.3, order: start-first}
      rollback_config: {}
      placement: {constraints: [node.role==worker], preferences: [spread: node.labels.zone], max_replicas_per_node: 1}
      resources:
        limits: {cpus: "0.35", memory: 1.5G}
        reservations: {generic_resources: [discrete_resource_spec: {kind: gpu, value: 1}]}
  agent:
    image: shop/agent
    network_mode: host
    restart: unless-stopped
    deploy: {mode: global, restart_policy: {delay: 0s, max_attempts: 0}}
networks:
  back: {internal: true, driver_opts: {encrypted: ""}, ipam: {config: [subnet: 10.9.0.0/24]}}
  idle:
volumes:
  data: {driver: local, driver_opts: {type: tmpfs, device: tmpfs}, labels: {a: b}}
  shared: {external: true}
secrets:
  token: {file: ./content, labels: {a: b}}
  unused: {file: ./content, name: named}
configs:
  settings: {file: ./content, template_driver: golang}
"""

COMPOSE_FILE = """\
services:
  web:
    image: web
    build: .
    restart: "no"
    mem_limit: 64m
    mem_reservation: 32m
    cpus: 0.1
    pids_limit: 9
    scale: 2
    privileged: true
    devices: [/dev/null]
    ports: ["127.0.0.1:80-81:80-81", "82:82"]
    volumes: [./site:/site, {type: volume, source: data, target: /data, volume: {subpath: a}}]
    environment: {FORMAT: "{{ name }}", HOME: ""}
    networks: {back: {ipv4_address: 10.9.0.9, driver_opts: {a: b}}}
    healthcheck: {test: "true", start_interval: 1s}
    oom_score_adj: 5
    configs: [inline]
    secrets: [token]
    depends_on:
      migrate: {condition: service_completed_successfully}
      absent: {condition: service_started, required: false}
  migrate:
    image: web
    cpu_quota: 50000
    mem_limit: 1g
    deploy: {resources: {limits: {memory: 2g}}, update_config: {delay: 1s}}
networks:
  back:
    driver: bridge
    driver_opts: {encrypted: "false"}
    enable_ipv6: true
    ipam: {config: [{subnet: 10.9.0.0/24, gateway: 10.9.0.254}, subnet: "fd00::/64"]}
volumes: {data: }
configs: {inline: {content: "costs $$5"}}
secrets: {token: {environment: TOKEN}}
"""


def environment(folder, cli=None):
    path = os.pathsep.join(os.path.dirname(program) for program in (cli or CLIS[0], COMPOSE))
    return CommandEnvironment({"PATH": path, "HOME": str(folder), "TOKEN": "hunter2"}, folder=str(folder))


async def translated(folder, text, cli=None):
    (folder / "compose.yaml").write_text(text)
    env = environment(folder, cli)
    return translate(await load_project((), (), (), "shop", env), env)


async def requests(folder, text, cli, contents=()):
    """Returns the body of each request with which the CLI creates an object, by the object's name."""
    bodies = {}

    async def engine(call):
        collection = call.path.partition("?")[0].split("/")[1]
        if call.method == "POST":
            if (key := (collection, call.body["Name"])) in contents:
                call.body["Data"] = base64.b64encode(contents[key]).decode()
            bodies[call.body["Name"]] = call.body
            return {"ID": call.body["Name"]}
        if collection == "info":
            return {"Swarm": {"LocalNodeState": "active", "ControlAvailable": True}}
        if call.path.startswith(("/secrets/", "/configs/")):
            raise NotFound("not found", status=404)
        is_data = collection in ("secrets", "configs")
        return [{"ID": name, "Spec": {"Name": name}} for name in bodies if is_data]

    args = ["stack", "deploy", "--resolve-image=never", "-c", "-", "shop"]
    result = await run_docker(cli, args, engine, environment(folder, cli), "1.51", text.encode())
    assert result.code == 0, result.stderr
    assert text is STACK_FILE or "Ignoring" not in result.stderr
    for body in bodies.values():
        for key in ("Ulimits", "Secrets"):  # the CLI's order is random
            body.get("TaskTemplate", {}).get("ContainerSpec", {}).get(key, []).sort(key=json.dumps)
    return bodies


@pytest.mark.parametrize("cli", CLIS)
async def test_a_stack_file_gives_the_requests_that_docker_sends(tmp_path, cli):
    (tmp_path / "content").write_bytes(b"\xff$x\n")
    file = await translated(tmp_path, STACK_FILE, cli)
    ours, theirs = await requests(tmp_path, file.text, cli, file.contents), await requests(tmp_path, STACK_FILE, cli)
    assert len(theirs) == 8
    assert list(differences(ours, theirs)) == []
    assert {note.key for note in file.notes if not note.translated} == {
        *("web: tmpfs", "web: shm_size", "web: container_name", "web: volumes.bind.selinux"),
        *("agent: network_mode", "agent: restart", "network idle"),
    }


@pytest.mark.parametrize("cli", CLIS)
async def test_compose_keys_reach_the_spec_or_are_noted(tmp_path, cli):
    file = await translated(tmp_path, COMPOSE_FILE, cli)
    bodies = await requests(tmp_path, file.text, cli)
    web, job = bodies["shop_web"]["TaskTemplate"], bodies["shop_migrate"]["TaskTemplate"]
    assert web["Resources"] == {
        "Limits": {"NanoCPUs": 10**8, "MemoryBytes": 64 << 20, "Pids": 9},
        "Reservations": {"MemoryBytes": 32 << 20},
    }
    assert job["Resources"] == {"Limits": {"NanoCPUs": 5 * 10**8, "MemoryBytes": 2 << 30}}
    assert web["RestartPolicy"] == job["RestartPolicy"] == {"Condition": "none"}
    assert bodies["shop_web"]["Mode"] == {"Replicated": {"Replicas": 2}}
    mode = file.modes.get("shop_migrate", bodies["shop_migrate"]["Mode"])
    assert mode == {"ReplicatedJob": {"MaxConcurrent": 1, "TotalCompletions": 1}}
    assert "UpdateConfig" not in bodies["shop_migrate"]
    assert web["ContainerSpec"]["Env"] == ['FORMAT={{"{{"}} name }}', "HOME="]
    assert bodies["shop_back"]["Driver"] == "overlay"
    assert [pool["Subnet"] for pool in bodies["shop_back"]["IPAM"]["Config"]] == ["10.9.0.0/24"]
    container, noted = web["ContainerSpec"], {note.key for note in file.notes}
    for key, value in {
        "web: healthcheck.start_interval": container["Healthcheck"].get("StartInterval"),
        "web: subpath": container["Mounts"][1]["VolumeOptions"].get("Subpath"),
        "web: driver_opts": web["Networks"][0].get("DriverOpts"),
    }.items():
        assert bool(value) != (key in noted), key


@pytest.mark.parametrize("cli", CLIS)
async def test_a_cluster_spec_is_passed_on(tmp_path, cli):
    spec = {"group": "g", "access_mode": {"block_volume": {}}, "capacity_range": None}
    mounts = [{"type": "volume", "source": "csi", "target": "/a:b/"}]
    volumes = {"csi": {"driver": "d", "x-cluster-spec": spec}}
    text = json.dumps({"version": "3.8", "services": {"web": {"image": "a", "volumes": mounts}}, "volumes": volumes})
    file = await translated(tmp_path, text, cli)
    assert json.loads(file.text)["volumes"]["csi"]["x-cluster-spec"] == spec
    assert list(differences(await requests(tmp_path, file.text, cli), await requests(tmp_path, text, cli))) == []


async def test_notes_are_short_and_at_their_lines(tmp_path):
    file = await translated(tmp_path, COMPOSE_FILE)
    by_cli = ("web: healthcheck.start_interval", "web: subpath", "web: driver_opts")
    notes = [note for note in file.notes if note.key not in by_cli]
    assert [(note.file.line, note.key) for note in notes if note.serious] == [
        (13, "web: port 80-81"),
        (32, "network back: encrypted"),
    ]
    assert [(note.file.line, note.key) for note in notes if not note.serious and not note.translated] == [
        (4, "web: build"),
        (11, "web: privileged"),
        (12, "web: devices"),
        (16, "web: ipv4_address"),
        (18, "web: oom_score_adj"),
        (27, "migrate: mem_limit"),
        (28, "migrate: deploy.update_config"),
        (33, "network back: enable_ipv6"),
        (34, "network back: ipam.config.gateway"),
        (34, "network back: ipam.config.subnet"),
    ]
    assert [note.file.line for note in notes if note.translated] == [5, 6, 7, 8, 9, 10, 15, 21, 24, 26, 31, 36, 37]
    assert max(len(f"{note.key} {note.message}") for note in file.notes) <= 78
    assert max(len(f"web: {path.rpartition('.')[2]} {explanation(path)}") for path in _ADVICE) <= 78
    assert file.contents == {("secrets", "shop_token"): b"hunter2", ("configs", "shop_inline"): b"costs $5"}
    assert "hunter2" not in file.text
    assert file.depends_on == {"shop_web": {"shop_migrate": "service_completed_successfully"}}


async def test_an_awaited_job_has_bounded_attempts(tmp_path):
    jobs = {
        "always": {"restart": "always"},
        "counted": {"restart": "on-failure:7"},
        "global": {"deploy": {"mode": "global", "restart_policy": {"delay": "1s"}}},
    }
    waits = {"depends_on": {name: {"condition": "service_completed_successfully"} for name in jobs}}
    text = json.dumps({"services": {name: {"image": "a", **keys} for name, keys in {**jobs, "web": waits}.items()}})
    file = await translated(tmp_path, text)
    services = json.loads(file.text)["services"]
    assert [services[name]["deploy"]["restart_policy"] for name in jobs] == [
        {"condition": "on-failure", "max_attempts": 3},
        {"condition": "on-failure", "max_attempts": 7},
        {"condition": "on-failure", "max_attempts": 3, "delay": "1s"},
    ]
    assert services["global"]["deploy"]["mode"] == "global-job" or file.modes["shop_global"] == {"GlobalJob": {}}


async def test_a_name_with_a_dot_is_replaced_and_stays_an_alias(tmp_path):
    text = """\
services:
  app.db: {image: a}
  app.web: {image: a, networks: [app.net], depends_on: [app.db]}
networks: {app.net: }
"""
    file = await translated(tmp_path, text)
    bodies = await requests(tmp_path, file.text, CLIS[0])
    assert bodies["shop_app-db"]["TaskTemplate"]["Networks"][0]["Aliases"] == ["app.db", "app-db"]
    assert bodies["shop_app-web"]["TaskTemplate"]["Networks"][0]["Target"] == "shop_app-net"
    assert file.depends_on == {"shop_app-web": {"shop_app-db": "service_started"}}
    assert {"app.db", "app.web", "network app.net"} < {note.key for note in file.notes if note.translated}


async def test_an_env_file_is_noted_only_if_docker_would_read_it_differently(tmp_path):
    (tmp_path / "plain.env").write_text('# A="1"\nA=b#c\n')
    (tmp_path / "quoted.env").write_text('A="1"\n')
    file = await translated(
        tmp_path, "services: {a: {image: a, env_file: plain.env}, b: {image: a, env_file: [quoted.env]}}"
    )
    assert [(note.key, note.translated) for note in file.notes] == [("b: env_file", True)]


async def test_an_unknown_key_is_noted(tmp_path):
    (tmp_path / "compose.yaml").write_text("services: {web: {image: a}}")
    env = environment(tmp_path)
    project = await load_project((), (), (), "shop", env)
    assert translate(project, env).notes == ()
    project.model["services"]["web"] |= {"future": 1, "deploy": {"placement": {"future": 1}}, "x-mine": 1}
    project.model["future"] = 1
    keys = {note.key for note in translate(project, env).notes}
    assert keys == {"future", "web: future", "web: deploy.placement.future"}


async def test_a_subpath_of_an_image_is_refused(tmp_path):
    (tmp_path / "compose.yaml").write_text("services: {web: {image: a}}")
    env = environment(tmp_path)
    project = await load_project((), (), (), "shop", env)
    project.model["services"]["web"]["volumes"] = [{"type": "image", "source": "b", "image": {"subpath": "c"}}]
    with pytest.raises(BadCommand, match="subpath of an image"):
        translate(project, env)


async def test_a_config_of_600_kb_is_accepted_for_docker_20_10(tmp_path):
    (tmp_path / "big").write_bytes(b"x" * 600_000)
    (tmp_path / "compose.yaml").write_text("services: {web: {image: a, configs: [big]}}\nconfigs: {big: {file: big}}")
    env = replace(environment(tmp_path), api_version="1.41")
    file = translate(await load_project((), (), (), "shop", env), env)
    assert len(file.contents["configs", "shop_big"]) == 600_000


async def test_every_error_has_its_line_and_a_fix(tmp_path):
    (tmp_path / "empty").touch()
    (tmp_path / "large").write_bytes(b"x" * (500 << 10))
    text = """\
services:
  built:
    build: .
    restart: sometimes
    depends_on: {db: {condition: service_healthy}}
  db: {image: a, healthcheck: {disable: true}, networks: [lan]}
networks:
  lan: {driver: macvlan}
secrets:
  missing: {file: missing}
  empty: {file: empty}
  large: {file: large}
  unset: {environment: UNSET}
"""
    with pytest.raises(BadCommand) as raised:
        await translated(tmp_path, text)
    errors = {error.file.line: error for error in raised.value.errors}
    causes = {3: "no image", 4: "restart policy", 5: "disabled", 8: "macvlan", 10: "no such file", 11: "is empty"}
    causes |= {12: "too large", 13: "UNSET"}
    assert errors.keys() == causes.keys()
    for line, cause in causes.items():
        assert cause in errors[line].message
        assert errors[line].suggestion
