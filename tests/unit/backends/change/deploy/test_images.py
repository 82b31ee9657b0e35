"""Deploys and rollbacks with a failing registry, with images that have no digest, and with registry logins."""

from __future__ import annotations

import base64
import json
import os
from dataclasses import replace

import pytest

from backends.change.cli.credentials import ANONYMOUS
from backends.change.cli.environment import CommandEnvironment
from backends.change.line import parse_line
from backends.demo.clock import Schedule
from backends.model.spec import image_of
from backends.operations.newer_images import compare
from backends.util.errors import ApiError, NotFound, TimedOut
from tests.needs import needs_compose

DEPLOY, ROLLBACK = "dnet-tui deploy", "dnet-tui rollback s"
A, B = "a.test/app:1", "b.test/app:1"
DOWN = ApiError('Get "http://a.test/v2/": dial tcp 127.0.0.1:80: connect: connection refused', status=500)
DENIED = ApiError("unauthorized: authentication required", status=401)
EXPIRED = ApiError('Get "https://a.test/v2/": x509: certificate has expired', status=500)
CAUSES = {
    "the certificate of a.test is not valid (certificate has expired)": EXPIRED,
    "a.test cannot be reached (502 Bad Gateway)": ApiError("HEAD /v2/app/manifests/1: 502 Bad Gateway", status=500),
    "a.test cannot be reached (connection refused)": DOWN,
    "the rate limit of a.test is reached": ApiError("toomanyrequests: pull rate limit reached", status=500),
    "a.test responds with an error page": ApiError("unknown: 404 page not found\n", status=500),
    "instead of the registry API": ApiError("error parsing HTTP 404 response body: invalid character", status=500),
    "a.test denies access without a login": DENIED,
    "a.test cannot be reached (no response in time)": TimedOut("The engine did not respond."),
}


def login(image):
    return base64.urlsafe_b64encode(json.dumps({"password": image.partition("/")[0]}).encode()).decode()


class Scene:
    """A stack on the manager, with a registry and an image store that the test controls."""

    def __init__(self, shop, monkeypatch):
        self.shop, self.failure, self.lookups = shop, None, []
        self.images = {}
        """Image IDs by reference. All containers run ``sha256:old``."""
        environ = {"PATH": f"{shop.folder}:{os.environ['PATH']}", "HOME": str(shop.folder)}
        self.env = CommandEnvironment(environ=environ, folder=str(shop.folder), credentials=login)
        engine_type = type(shop.harness.cluster.engine)
        real = engine_type.call

        async def call(engine, method, path, **more):
            if path.startswith("/distribution/"):
                self.lookups.append(path)
                if self.failure:
                    raise self.failure
            if path.startswith("/images/"):
                if id := self.images.get(path.removeprefix("/images/").removesuffix("/json")):
                    return {"Id": id}
                raise NotFound("No such image", status=404)
            response = await real(engine, method, path, **more)
            return [each | {"ImageID": "sha256:old"} for each in response] if path == "/containers/json" else response

        monkeypatch.setattr(engine_type, "call", call)

    def write(self, image, names=("web",), **environment):
        deploy = {"placement": {"constraints": [f"node.id=={self.shop.harness.cluster.snapshot.node_id}"]}}
        services = {name: {"image": image, "environment": environment, "deploy": deploy} for name in names}
        (self.shop.folder / "compose.yaml").write_text(json.dumps({"version": "3.8", "services": services}))

    async def plan(self, line=DEPLOY):
        self.lookups.clear()
        request = parse_line(f"{line} s" if "deploy" in line else line)
        return await self.shop.harness.changer.prepare(request, self.env, expected=())

    async def send(self, line=DEPLOY):
        prepared = await self.plan(line)
        assert (await self.shop.harness.changer.submit(prepared)).state == "done"
        return prepared

    async def start(self, image, line=DEPLOY):
        self.write(image)
        assert (await self.shop.apply(await self.plan(line))).ok
        running = image_of(self.shop.harness.spec("s_web"))
        self.images[running] = "sha256:old"
        return running


@pytest.fixture
def scene(shop, monkeypatch):
    return Scene(shop, monkeypatch)


def said(prepared):
    return " ".join((prepared.plan.message, *prepared.plan.all_warnings))


def auth(prepared):
    """Returns the login of the last request, or where the engine is told to take it from."""
    step = prepared.compiled.writes[-1]
    return step.headers.get("X-Registry-Auth") or step.parsed.params.get("registryAuthFrom", "spec")


@needs_compose
async def test_a_failed_lookup_does_not_take_a_service_down(scene):
    running = await scene.start(A)
    # WHEN the lookup fails, THEN an unchanged file changes nothing, and the cause is named
    for cause, scene.failure in CAUSES.items():
        same = await scene.plan()
        assert (same.changes, len(scene.lookups)) == (False, 1)
        assert cause in said(same)
        assert "the image of s_web was not checked" in said(same)
    # AND docker's commands drop the digest, but predict the outage
    scene.failure = DOWN
    docker = "docker stack deploy -c compose.yaml"
    for line, fix in {docker: "--resolve-image changed", f"service update --image {A} s_web": "omit --image"}.items():
        prepared = await scene.plan(line)
        assert (image_of(prepared.compiled.writes[-1].body), len(scene.lookups)) == (A, 1)
        assert "the service will go down" in said(prepared)
        assert fix in said(prepared)
    assert not (await scene.plan(f"{docker} --resolve-image changed")).changes
    # AND a tag that no node has is refused
    scene.write("a.test/app:2")
    for scene.failure in (DOWN, EXPIRED, CAUSES["the rate limit of a.test is reached"]):
        assert "the service will go down" in (await scene.plan())[0].message
    # AND other changes keep the digest and the stored login
    scene.write(A, V="2")
    scene.failure = DENIED
    changed = await scene.plan(f"{DEPLOY} --with-registry-auth")
    assert (image_of(changed.compiled.writes[-1].body), auth(changed)) == (running, "spec")


@needs_compose
async def test_an_image_is_looked_up_once(scene):
    scene.write("docker.io/library/nginx", names="abc")
    await scene.send()
    assert len(scene.lookups) == 1
    services = [each for each in (await scene.plan("dnet-tui stop s")).snapshot.services.values() if each.stack == "s"]
    assert (len(await compare(scene.shop.harness.cluster, services)), len(scene.lookups)) == (3, 1)


@needs_compose
async def test_an_image_without_a_digest_is_compared_on_the_node(scene):
    line = f"{DEPLOY} --resolve-image never"
    await scene.start(A, line)
    assert "already matches" in said(await scene.plan(line))
    assert "was not checked" in said(await scene.plan(f"{line} --skip-checks"))
    # WHEN the image is rebuilt
    scene.images[A] = "sha256:new"
    text = said(await scene.plan(line))
    # THEN neither a deploy nor a rollback claims to handle that
    assert "an old image still runs in s_web" in text
    assert "docker service update --force s_web" in text
    scene.write(A, V="2")
    assert "old image" not in said(await scene.send(line))
    assert f"Revision 1 has no digest for {A}" in said(await scene.plan(ROLLBACK))


@needs_compose
async def test_a_rollback_sends_the_login_of_the_restored_registry(scene, monkeypatch):
    # GIVEN tasks that never get to run
    monkeypatch.setattr(Schedule, "after", lambda *_: None)
    for image in (A, B):
        scene.write(image)
        await scene.send(f"{DEPLOY} --with-registry-auth")
    assert auth(await scene.plan(ROLLBACK)) == login(A)
    # WHEN the user has no login, THEN the service's earlier one is restored while Swarm has it
    scene.env, scene.failure = replace(scene.env, credentials=lambda _: ANONYMOUS), DENIED
    assert auth(await scene.plan(ROLLBACK)) == "previous-spec"
    assert auth(await scene.plan(f"{ROLLBACK} --with-registry-auth")) == "previous-spec"
    await scene.send("service update --label-add a=b s_web")
    assert "--with-registry-auth" in (await scene.plan(f"{ROLLBACK} 1"))[0].suggestion
    # AND an outage only warns, because no task runs
    scene.failure = DOWN
    back = await scene.plan(f"{ROLLBACK} 1")
    assert (auth(back), "cannot be reached" in said(back)) == (ANONYMOUS, True)


async def test_a_login_does_not_follow_a_service_to_another_registry(scene):
    await scene.send(f"service create --name app --with-registry-auth {A}")
    assert auth(await scene.plan("service update --image a.test/other:2 app")) == "spec"
    renew = await scene.plan("service update --with-registry-auth --env-add A=1 app")
    moved = await scene.send(f"service update --image {B} app")
    assert (auth(moved), "Any login for a.test is removed" in said(moved)) == (ANONYMOUS, True)
    undo = await scene.plan(moved.entry.undo)
    assert auth(undo) == "previous-spec"
    # WHEN a planned update is merged with a later change, THEN its login is chosen again
    await scene.send("service update --label-add a=b app")
    for prepared, headers in ((renew, {}), (undo, {"X-Registry-Auth": ANONYMOUS})):
        (retry,) = (await scene.shop.harness.changer.submit(prepared)).retry.writes
        assert (retry.headers, "previous-spec" in retry.path) == (headers, False)


@needs_compose
@pytest.mark.parametrize("tls", [{}, {"DOCKER_TLS": "1"}, {"DOCKER_TLS_VERIFY": "1"}])
async def test_a_credential_helper_gets_the_environment_but_a_service_does_not(scene, tmp_path, tls):
    helper = tmp_path / "docker-credential-mock"
    variables = {"VAULT_TOKEN": "token", "DOCKER_HOST": f"unix://{tmp_path}/none", "DOCKER_CONFIG": str(tmp_path)}
    variables |= {**tls, "DOCKER_API_VERSION": "1.41", **scene.env.environ}
    values = " ".join(f"${name}" for name in variables)
    helper.write_text(f"""#!/bin/sh\nprintf '{{"Username":"ci","Secret":"%s"}}' "{values}"\n""")
    helper.chmod(0o755)
    (tmp_path / "config.json").write_text('{"credHelpers": {"a.test": "mock"}}')
    scene.env.environ.update(variables)
    scene.write(A, VAULT_TOKEN="", TEXT="$$VAULT_TOKEN")
    prepared = await scene.plan(f"{DEPLOY} --with-registry-auth")
    assert json.loads(base64.urlsafe_b64decode(auth(prepared)))["password"] == " ".join(variables.values())
    container = prepared.compiled.writes[-1].body["TaskTemplate"]["ContainerSpec"]
    assert sorted(container["Env"]) == ["TEXT=$VAULT_TOKEN", "VAULT_TOKEN="]


@needs_compose
async def test_a_file_can_use_dockers_connection_variables(scene):
    scene.env.environ.update(DOCKER_API_VERSION="1.41", DOCKER_TLS_VERIFY="1")
    scene.write(A, V="${DOCKER_API_VERSION} ${DOCKER_TLS_VERIFY}")
    for line in (DEPLOY, "stack deploy -c compose.yaml"):
        assert (await scene.plan(line)).compiled.writes[-1].body["TaskTemplate"]["ContainerSpec"]["Env"] == ["V=1.41 1"]
    scene.env.environ["DOCKER_API_VERSION"] = "1.24"
    assert "@" in image_of((await scene.plan()).compiled.writes[-1].body)


@needs_compose
async def test_a_rollback_does_not_stop_tasks_for_an_image_that_cannot_be_pulled(scene):
    first = await scene.start(A)
    await scene.start("a.test/app:2")
    scene.failure = DOWN
    assert "go down" not in said(await scene.plan(ROLLBACK))
    del scene.images[first]
    for cause, scene.failure in CAUSES.items():
        if scene.failure is not DENIED:  # the stored login may work
            (error,) = await scene.plan(ROLLBACK)
            assert (cause in error.message, "refused" in error.message) == (True, True)
    assert image_of((await scene.plan(error.suggestion.rpartition("run ")[2])).compiled.writes[-1].body) == first


@needs_compose
async def test_a_second_rollback_says_that_it_undoes_the_first(scene):
    for version in ("good", "bad"):
        scene.write(A, V=version)
        await scene.send()
    assert "undid" not in said(await scene.send(ROLLBACK))
    assert "the release that an earlier rollback undid" in said(await scene.plan(ROLLBACK))


@needs_compose
async def test_an_outage_is_refused_also_without_a_digest_or_for_another_registry(scene):
    await scene.start(A, f"{DEPLOY} --resolve-image never")
    scene.failure = DOWN
    for image in ("a.test/app:2", B):
        scene.write(image)
        assert "will go down" in (await scene.plan())[0].message


@needs_compose
async def test_a_pull_that_was_not_checked_is_named(scene):
    first = await scene.start(A)
    assert "must pull" in said(await scene.plan(f"service update --no-resolve-image --image {A} s_web"))
    assert first in (await scene.plan("service update --image a.test/app:2 s_web")).plan.undo.request.options.text(
        "image"
    )
    await scene.start("a.test/app:2")
    scene.failure = DENIED
    for is_pruned in (False, True):
        for line in (ROLLBACK, "service rollback s_web", "service update --rollback s_web"):
            assert (f"must pull {A}" in said(await scene.plan(line))) is is_pruned
            assert line == ROLLBACK or not scene.lookups
        scene.images.pop(first, None)
    routine = said(await scene.plan("service update --image a.test/app:3 s_web"))
    assert ("stored login" in routine, "will go down" in routine) == (True, False)


@needs_compose
async def test_a_renamed_service_is_not_pruned_while_its_successor_cannot_start(scene):
    await scene.start(A)
    scene.failure = DOWN
    scene.write(A, names=["www"])
    assert "go down" not in said(await scene.plan())
    assert "will go down" in (await scene.plan(f"{DEPLOY} --prune"))[0].message


@needs_compose
async def test_a_restart_warns_if_a_task_may_move_to_a_node_that_cannot_pull(scene):
    await scene.start(A)
    scene.failure = DOWN
    assert ("go down" in said(await scene.plan("dnet-tui restart s")), scene.lookups) == (False, [])
    unpin = f"service update --constraint-rm node.id=={scene.shop.harness.cluster.snapshot.node_id} s_web"
    assert (await scene.shop.apply(await scene.plan(unpin))).ok
    scene.images.clear()
    for scene.failure in (None, DENIED, DOWN):
        warns = "go down" in said(await scene.plan("dnet-tui restart s"))
        assert (warns, len(scene.lookups)) == (scene.failure is DOWN, 1)


@needs_compose
async def test_an_image_update_says_that_it_has_not_checked_the_stored_login(scene):
    await scene.start(A, f"{DEPLOY} --resolve-image never")
    assert "stored login" in said(await scene.plan("dnet-tui update-images s"))
    asked = []
    scene.env = replace(scene.env, credentials=lambda image: asked.append(image) or login(image))
    renewed = await scene.plan("dnet-tui update-images --with-registry-auth s")
    assert ("stored login" in said(renewed), auth(renewed), asked) == (False, login(A), [A])


@needs_compose
async def test_a_missing_credential_helper_is_named(scene):
    cli = scene.shop.folder / "docker"
    error = 'error getting credentials - err: exec: "docker-credential-gone": executable file not found in $PATH'
    cli.write_text(f"#!/bin/sh\necho '{error}' >&2; exit 1\n")
    cli.chmod(0o755)
    scene.write(A)
    (refusal,) = await scene.plan("stack deploy -c compose.yaml --with-registry-auth")
    assert ("docker-credential-gone" in refusal.message, "credsStore" in refusal.suggestion) == (True, True)


@needs_compose
@pytest.mark.parametrize("flags", ["", "--detach"])
async def test_an_image_update_is_unknown_if_a_registry_was_not_asked(scene, monkeypatch, flags):
    # GIVEN two services without digests, of which one has a registry that is down
    services = {"a": {"image": A}, "b": {"image": B}}
    (scene.shop.folder / "compose.yaml").write_text(json.dumps({"version": "3.8", "services": services}))
    assert (await scene.shop.apply(await scene.plan(f"{DEPLOY} --resolve-image never --skip-checks"))).ok
    engine_type = type(scene.shop.harness.cluster.engine)
    real = engine_type.call

    async def call(engine, method, path, **more):
        if path.startswith("/distribution/b.test"):
            raise DOWN
        return await real(engine, method, path, **more)

    monkeypatch.setattr(engine_type, "call", call)
    # WHEN the other is updated, and when nothing is left to update
    for text in ("updated in part", "is unchanged"):
        result = await scene.shop.apply(await scene.plan(f"dnet-tui update-images {flags} s"))
        # THEN neither the result nor the journal says "done"
        entry = scene.shop.harness.changer.journal.tail()[-1]
        assert (result.status, entry.outcome, entry.detail) == ("unknown", "unknown", result.message)
        assert (text in result.message, "background" in result.message) == (True, False)
        assert "the image of s_b was not checked" in result.message
        assert "@" in image_of(scene.shop.harness.spec("s_a"))


@needs_compose
async def test_a_deploy_that_keeps_a_digest_says_that_it_is_unchecked(scene):
    await scene.start(A)
    scene.failure = DOWN
    scene.write(A, MODE="new")
    result = await scene.shop.apply(await scene.plan())
    assert (result.ok, "the image of s_web was not checked" in result.message) == (True, True)


@needs_compose
async def test_an_unchanged_deploy_during_an_outage_says_one_cause_and_one_result(scene):
    scene.write(A, names=("api", "web"))
    assert (await scene.shop.apply(await scene.plan())).ok
    scene.failure = DOWN
    plan = (await scene.plan()).plan
    assert plan.message == (
        "s has the file's settings, but the images of s_api and s_web were not checked; nothing changes."
    )
    (warning,) = plan.all_warnings
    assert "a.test cannot be reached" in warning
