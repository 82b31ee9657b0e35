"""Loading a Compose project, with the real Compose."""

import os
import socket
import tempfile
from pathlib import Path
from textwrap import dedent, indent

import pytest

from backends.change.cli.environment import CommandEnvironment
from backends.change.cli.flag_error import BadCommand
from backends.change.compose import program
from backends.change.compose.discovery import find_files
from backends.change.compose.load import load_project
from tests.lab.engines import compose_programs

WEB = "services:\n  web:\n    image: nginx\n"


def web(keys, rest=""):
    return f"{WEB}{indent(keys, '    ')}\n{rest}"


class Folder:
    def __init__(self, path):
        self.path = path

    def write(self, files):
        for name, content in ({"compose.yaml": files} if isinstance(files, str) else files).items():
            (self.path / name).parent.mkdir(parents=True, exist_ok=True)
            (self.path / name).write_bytes(content if isinstance(content, bytes) else dedent(content).encode())

    def env(self, shell=None, cwd="", stdin=b""):
        environ = {"PATH": os.environ["PATH"], "HOME": str(self.path), **(shell or {})}
        return CommandEnvironment(environ, folder=str(self.path / cwd), read_input=lambda: stdin)

    async def load(self, content, files=(), env_files=(), profiles=(), name="shop", **env):
        self.write(content)
        return await load_project(files, env_files, profiles, name, self.env(**env))

    async def error(self, content, **options):
        with pytest.raises(BadCommand) as raised:
            await self.load(content, **options)
        return raised.value.errors[0]


@pytest.fixture
def folder(tmp_path):
    here = Folder(tmp_path)
    try:
        program.compose_program(here.env())
    except BadCommand:
        pytest.skip("needs Docker Compose (tests/lab/packages.sh fetches it)")
    return here


@pytest.fixture(params=list(compose_programs()) or [""])
def each_version(request, monkeypatch):
    if request.param:
        monkeypatch.setattr(program, "compose_program", lambda _: str(compose_programs()[request.param]))


def variables(project):
    return {variable.name: (variable.value, variable.origin) for variable in project.variables}


async def test_a_stack_file_keeps_its_meaning(folder, each_version):
    text = """\
        version: "3.9"
        x-run: &run sh -c 'a $$B' && c
        services:
          web:
            image: nginx
            container_name: w
            cgroupns_mode: host
            command: *run
            entrypoint: >
              tini ;
              --
            hostname: "{{.Task.Slot}}"
            labels: {x-team: a$$b, since: 2020-01-01}
            environment: [x-a=1]
            ports: ["70-71:70"]
            extra_hosts: ["z:10.0.0.1", "a:10.0.0.2"]
            ulimits: {core: 0}
            secrets: [{source: token, mode: 0440}, {source: old, target: /run/secrets/old}]
            volumes: ["./html:/html/"]
            deploy: {mode: replicated-job, replicas: 2}
            depends_on: [gone, db]
          db: {image: db, depends_on: [web]}
        secrets:
          token: {file: ./token, template_driver: golang}
          old: {external: {name: legacy}}
          unused: {file: ./token}
        volumes:
          csi: {driver: d, x-cluster-spec: {group: g}}
        """
    content = b"\xef\xbb\xbf" + dedent(text).replace("\n", "\r\n").encode()
    project = await folder.load({"compose.yaml": content}, name="My.Shop")
    model, service = project.model, project.model["services"]["web"]
    assert (project.name, set(model["services"]), project.warnings) == ("My.Shop", {"web", "db"}, ())
    assert (service["command"], service["entrypoint"]) == (["sh", "-c", "a $B", "&&", "c"], ["tini", ";", "--"])
    assert (service["container_name"], service["cgroupns_mode"]) == ("w", "host")
    assert (service["labels"], service["environment"]) == ({"x-team": "a$b", "since": "2020-01-01"}, {"x-a": "1"})
    assert [port["published"] for port in service["ports"]] == ["70", "71"]
    assert service["extra_hosts"] == ["z=10.0.0.1", "a=10.0.0.2"]
    assert service["ulimits"] == {"core": {"soft": 0, "hard": 0}}
    assert service["secrets"] == [{"source": "token", "mode": 0o440}, {"source": "old", "target": "/run/secrets/old"}]
    assert (service["volumes"][0]["source"], service["volumes"][0]["target"]) == (f"{folder.path}/html", "/html/")
    assert sorted(secret["name"] for secret in model["secrets"].values()) == [
        "My.Shop_token",
        "My.Shop_unused",
        "legacy",
    ]
    assert model["volumes"]["csi"]["x-cluster-spec"] == {"group": "g"}
    assert ["cycle" in note.message for note in project.notes] == [False, True]


async def test_files_are_merged_and_keys_located(folder, each_version):
    files = {
        "compose.yaml": """\
            name: named
            include: [db/compose.yaml]
            x-common: &common
              restart: always
            services:
              web:
                <<: *common
                extends: {file: lib/base.yml, service: base}
                image: nginx:${TAG}
                user: nobody
                ports:
                  - 80-81:80-81
                  - 53:53/udp
                environment:
                  - A=1
                  - B=2
                env_file: [{path: none.env, required: false}]
              debug: {image: d, profiles: [debug], secrets: [key]}
              tool: {image: t, profiles: [tools]}
            secrets:
              key: {file: absent}
            """,
        "compose.override.yaml": """\
            services:
              web:
                user: !reset null
                ports:
                  - 443:443
                environment: {B: "3"}
            """,
        "lib/base.yml": "services:\n  base:\n    mem_limit: 64m\n",
        "db/compose.yaml": "services:\n  db:\n    image: db:${TAG}-${FLAVOR}\n",
        "db/.env": "TAG=ignored\nFLAVOR=slim\n",
        ".env": "TAG=1.27\nCOMPOSE_PROFILES=tools\n",
    }
    project = await folder.load(files, name="", cwd="lib")
    services = project.model["services"]
    assert (project.name, project.inactive, set(services)) == ("named", ("debug",), {"web", "db", "tool"})
    assert "secrets" not in project.model
    assert "user" not in services["web"]
    assert services["db"]["image"] == "db:1.27-slim"
    assert variables(project) == {"TAG": ("1.27", ".env, line 1"), "FLAVOR": ("slim", "db/.env, line 2")}

    def at(*path):
        position = project.locate("services", *path)
        return f"{Path(position.path).relative_to(folder.path)}:{position.line}"

    assert [at("web", "restart"), at("web", "mem_limit"), at("db", "image", "x")] == [
        *("compose.yaml:4", "lib/base.yml:3", "db/compose.yaml:3")
    ]
    assert [at("web", "environment", name) for name in "AB"] == ["compose.yaml:15", "compose.override.yaml:6"]
    ports = {port["target"]: at("web", "ports", index) for index, port in enumerate(services["web"]["ports"])}
    assert ports == {
        80: "compose.yaml:12",
        81: "compose.yaml:12",
        53: "compose.yaml:13",
        443: "compose.override.yaml:5",
    }


async def test_variables_have_origins_and_secrets_are_masked(folder, each_version):
    text = web(
        """\
environment:
  A: ${SHADOWED} ${MISSING} ${LEVEL:-${INNER:-info}} ${LINES} ${DERIVED}
  DB_PASSWORD: ${X}
  URL: postgres://app:${Y}@db/app
  API_TOKEN: abc$hunter
  PASSED:
command: [run, --password, "${Z}"]""",
        "secrets:\n  s: {environment: CONTENT}\n",
    )
    env = """\
        # comment
        export SHADOWED=file
        LINES="a
        X=b"
        X='hunter$1' # comment
        Y=hunter2
        Z=hunter3
        CONTENT=hunter4
        DERIVED=x/${Y}
        DB_PASS=abc$hunter5
        """
    files = {"compose.yaml": text, ".env": b"\xef\xbb\xbf" + dedent(env).replace("\n", "\r\n").encode()}
    project = await folder.load(files, shell={"SHADOWED": "shell", "PASSED": "p"})
    by_name = variables(project)
    assert by_name["SHADOWED"] == ("shell", "the shell, which overrides .env, line 2")
    assert (by_name["MISSING"], by_name["PASSED"]) == (("", "not set"), ("p", "the shell"))
    assert by_name["LEVEL"] == by_name["INNER"] == ("info", "the default in compose.yaml, line 5")
    assert (by_name["X"], by_name["DERIVED"]) == (("***", ".env, line 5"), ("x/***", ".env, line 9"))
    assert project.model["services"]["web"]["environment"]["DB_PASSWORD"] == "hunter$1"
    assert project.environment == {"CONTENT": "hunter4"}
    assert [text.partition(":")[0] for text in project.warnings] == [
        *("compose.yaml, line 5", "compose.yaml, line 8", ".env, line 10")
    ]
    assert "hunter" not in repr(project)


@pytest.mark.parametrize(
    ("environment", "value", "shown"),
    [
        ('{AUTH_ENV: "${STAGE}"}', "production", "production"),
        ('["AUTH_ENV=${STAGE}"]', "production", "production"),
        ('{AUTH_ENV: "${STAGE}"}', "x7Kq9zP2", "***"),
        ('{AUTH_KEY: "${STAGE}"}', "production", "***"),
        ('{KEY_PROD: "${STAGE}"}', "production", "***"),
        ('{AUTH_ENV: "${STAGE}", DB_PASSWORD: "${STAGE}"}', "production", "***"),
    ],
)
async def test_a_variable_that_only_fills_a_setting_stays_readable_elsewhere(folder, environment, value, shown):
    # GIVEN a variable after a name that looks secret WHEN its value recurs THEN only a plain setting is readable
    text = web(f"environment: {environment}\nhostname: ${{HOST}}")
    project = await folder.load(text, shell={"STAGE": value, "HOST": f"web-{value}"})
    assert variables(project)["HOST"][0] == f"web-{shown}"


async def test_standard_input_and_given_env_files(folder):
    files = {".env": "A=0\nB=0\n", "a.env": "A=1\nB=1\n", "b.env": "B=2\n"}
    stdin = web("user: $A$B\nvolumes: [./d:/d]").encode()
    project = await folder.load(files, files=["-"], env_files=["~/a.env", "b.env"], stdin=stdin)
    service = project.model["services"]["web"]
    assert (service["user"], service["volumes"][0]["source"]) == ("12", f"{folder.path}/d")
    assert str(project.locate("services", "web", "user")) == "the input, line 4"


async def test_the_env_file_can_choose_files_and_name(folder):
    folder.write({".env": "COMPOSE_FILE=sub/a.yml\nCOMPOSE_PROJECT_NAME=chosen\nU=me\n", "sub/a.yml": web("user: $U")})
    assert find_files(folder.env()) == (f"{folder.path}/sub/a.yml",)
    project = await folder.load({}, files=find_files(folder.env()), name="")
    assert (project.name, project.model["services"]["web"]["user"]) == ("chosen", "me")


async def test_no_engine_is_contacted(folder, each_version):
    with tempfile.TemporaryDirectory() as short, socket.socket(socket.AF_UNIX) as engine:
        engine.bind(f"{short}/s")
        engine.listen()
        engine.setblocking(False)
        project = await folder.load(web("user: $DOCKER_HOST"), shell={"DOCKER_HOST": f"unix://{short}/s"})
        assert project.model["services"]["web"]["user"] == f"unix://{short}/s"
        with pytest.raises(BlockingIOError):
            engine.accept()


BOMB = "A0=xxxxxxxx\n" + "".join(f"A{n + 1}=$A{n}$A{n}\n" for n in range(60))


@pytest.mark.parametrize(
    ("files", "place", "words"),
    [
        (web("imgae: x"), "compose.yaml, line 4", "did you mean image?"),
        (web("deploy:\n  replicas: two"), "compose.yaml, line 5", "write a number"),
        (web("ports: 80"), "compose.yaml, line 4", "write it as a list"),
        (web("ports:\n  - 81\n  - 8o:80"), "compose.yaml, line 6", "8080:80"),
        (web("mem_limit: lots"), "compose.yaml, line 4", "512M"),
        (web("image: again"), "compose.yaml, line 4", "already defined on line 3"),
        (web("user: ${U:?say who}"), "compose.yaml, line 4", "U is required, but not set: say who"),
        (web("volumes: ['${DATA}:/d']"), "compose.yaml, line 4", "set DATA"),
        (web("environment:\n  - PASSWORD: hunter2"), "compose.yaml, line 5", "NAME=value"),
        (web("environment:\n  PASSWORD: hunter2${"), "compose.yaml, line 5", "$$"),
        (web("environment:\n  PASSWORD: *hunter2"), "compose.yaml, line 5", "single quotes"),
        (web("networks: [bak]", "networks: {back: {}}"), "compose.yaml, line 4", "did you mean back?"),
        (web("volumes:\n  - /a:/a\n  - data:/d"), "compose.yaml, line 6", "top-level volumes"),
        (web("depends_on:\n  db: {condition: service_healthy}"), "compose.yaml, line 5", "not a service"),
        (web("depends_on:\n  web: {condition: service_healthy}"), "compose.yaml, line 5", "cycle"),
        (web("command: a; 'b"), "compose.yaml, line 4", "unclosed quote"),
        (web("extends: base"), "compose.yaml, line 4", "extends base"),
        (web("env_file: none.env"), "compose.yaml, line 4", "does not exist"),
        (web("env_file: /dev/zero"), "compose.yaml, line 4", "device"),
        (f"{WEB}\tuser: a\n", "compose.yaml, line 4", "not tabs"),
        (f"{WEB}\xa0\xa0\xa0\xa0user: a\n", "compose.yaml, line 4", "no-break space"),
        ("include: [none.yml]\n", "compose.yaml, line 1", "does not exist"),
        ("include: [compose.yaml]\n", "compose.yaml, line 1", "includes itself"),
        ({"compose.yaml": "include: [b.yml]\n", "b.yml": web("prots: []")}, "b.yml, line 4", "ports?"),
        ({"compose.yaml": "include: [b.yml]\n", "b.yml": b"#" * (2 << 20)}, "compose.yaml, line 1", "1 MiB"),
        ({"compose.yaml": WEB, ".env": "A=1\nhunter2 is it!\n"}, ".env, line 2", "NAME=value"),
        ({"compose.yaml": WEB, ".env": 'A=1\nB="hunter2\n'}, ".env, line 2", "closing quote"),
        ({"compose.yaml": WEB, ".env": "A=1".encode("utf-16")}, ".env, line 1", "UTF-8"),
        ({"compose.yaml": WEB, ".env": BOMB}, ".env, line 16", "128 KiB"),
        ({"stack.yml": WEB}, "None", "-c stack.yml"),
    ],
    ids=lambda value: value if isinstance(value, str) and len(value) < 22 else "",
)
async def test_bad_input_gets_line_cause_and_fix(folder, files, place, words):
    error = await folder.error(files)
    assert str(error.file) == place
    assert error.suggestion
    assert words in f"{error.message} {error.suggestion}"
    assert "hunter" not in repr(error)
    assert error.flag == "compose-file" or (error.flag == "env-file" and "hunter" not in str(error.file.text))


async def test_bad_profile_and_name(folder):
    error = await folder.error(web("profiles: [debug]"), profiles=["debgu"])
    assert (error.flag, error.suggestion) == ("profile", "did you mean debug?")
    assert (await folder.error({})).suggestion == "choose a profile: debug"
    assert (await folder.error({}, name="a b")).flag == "STACK"


async def test_compose_is_missing_old_or_hangs(tmp_path, monkeypatch):
    monkeypatch.setattr(program, "PLUGIN_FOLDERS", ())
    monkeypatch.setattr(program, "TIMEOUT", 0.1)
    folder, shell = Folder(tmp_path), {"PATH": str(tmp_path)}
    assert "docker-compose-plugin" in (await folder.error(WEB, shell=shell)).suggestion
    (tmp_path / "docker-compose").touch(0o755)
    assert "Compose 1" in (await folder.error({"docker-compose": "#!/usr/bin/python3\n"}, shell=shell)).message
    files = {"docker-compose": "#!/bin/sh\n/bin/sleep 60\n", "compose.yaml": "include: [oci://example.invalid/a]\n"}
    error = await folder.error(files, shell=shell)
    assert ("did not finish" in error.message, error.file.line) == (True, 1)
