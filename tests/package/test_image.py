"""The container image, built on the lab's manager from a locally built base image."""

from __future__ import annotations

import json
import subprocess
from collections.abc import Sequence

import pytest

from tests.lab.engine_api import wait_for
from tests.lab.images import BOX
from tests.lab.lab import Lab
from tests.package.built import build_image
from tests.package.steps import shell_on_a_worker
from tests.walk.tmux import Tmux

pytestmark = [pytest.mark.lab, pytest.mark.slow, pytest.mark.usefixtures("built")]
SOCKET = ("-v", "/var/run/docker.sock:/var/run/docker.sock")
SCRIPT = "/home/ops/dnet-tui"
#: The part of --privileged that is needed; Docker 20.10 cannot give all on a machine that lacks a capability.
RIGHTS = ("--cap-add=SYS_ADMIN", "--cap-add=SYS_PTRACE", "--security-opt=apparmor=unconfined")


@pytest.fixture(scope="module", autouse=True)
def _image(swarm: Lab) -> None:
    build_image(swarm.manager)
    script = swarm.manager.docker("run", "--rm", "dnet-tui", "script")
    swarm.manager.run("sh", "-c", f"cat >{SCRIPT} && chmod 755 {SCRIPT}", stdin=script)


def as_ops(lab: Lab, *args: str) -> list[str]:
    user = ["setpriv", "--reuid", "ops", "--regid", "ops", "--init-groups"]
    return lab.manager.enter([*user, *args], cwd="/home/ops", environment={"HOME": "/home/ops", "USER": "ops"})


def run(argv: Sequence[str]) -> subprocess.CompletedProcess[str]:
    return subprocess.run(argv, capture_output=True, text=True, timeout=120, stdin=subprocess.DEVNULL)


def test_shell_in_a_container_on_another_node(swarm: Lab) -> None:
    with Tmux(as_ops(swarm, SCRIPT, "-v", "containers")) as app:
        shell_on_a_worker(app, swarm)
        app.keys("C-q")
        assert app.ended() == 0
    # THEN the files that it wrote belong to the user
    assert swarm.manager.run("find", "/home/ops/.local", "!", "-user", "ops") == ""


def test_the_image_has_compose(swarm: Lab) -> None:
    version = swarm.manager.docker("run", "--rm", "--entrypoint=docker", "dnet-tui", "compose", "version", "--short")
    assert int(version.split(".")[0]) >= 2


def test_local_node_commands_run_on_the_host(swarm: Lab) -> None:
    facts = (
        "id; readlink /proc/self/ns/mnt /proc/self/ns/net; grep CapEff /proc/self/status; echo [$DNET_TUI_CONTAINER]"
    )
    expected = run(as_ops(swarm, "sh", "-c", facts)).stdout
    # WHEN a command runs on the manager, THEN it is as if the user had typed it there
    done = run(as_ops(swarm, SCRIPT, "exec", "--nodes", "--node", "manager1", "--json", "--", facts))
    assert json.loads(done.stdout)["stdout"] == expected
    # AND so is the login shell
    with Tmux(as_ops(swarm, SCRIPT, "-v", "nodes")) as app:
        app.until(lambda _: "manager1" in app.listed(), "the nodes")
        app.answer("s")
        app.wait("ops@manager1")
        app.type("readlink /proc/self/ns/mnt\n")
        app.wait(expected.splitlines()[1])


def test_readonly_config_outside_home_applies(swarm: Lab) -> None:
    swarm.manager.run("sh", "-c", "mkdir -p /etc/ours/dnet-tui; echo 'readonly = true' >/etc/ours/dnet-tui/config.toml")
    swarm.manager.run("sh", "-c", "mkdir -p /home/ops/linked; ln -sfn /etc/ours/dnet-tui /home/ops/linked/dnet-tui")
    for variable in (
        "XDG_CONFIG_HOME=/home/ops/linked",
        "XDG_CONFIG_HOME=/etc/ours",
        "DNET_TUI_CONFIG=/etc/ours/dnet-tui/config.toml",
        "DNET_TUI_READONLY=1",
    ):
        done = run(as_ops(swarm, "env", variable, SCRIPT, "do", "--yes", "--", "docker", "service", "scale", "web=3"))
        assert done.returncode == 1
        assert "This session is read-only" in done.stderr


def test_the_script_behaves_like_the_program(swarm: Lab) -> None:
    def shell(line: str) -> subprocess.CompletedProcess[str]:
        return run(as_ops(swarm, "sh", "-c", line))

    # Input is read only by commands that take it.
    assert shell(f"echo mine | ({SCRIPT} services >/dev/null; cat)").stdout == "mine\n"
    assert shell(f"echo yours | {SCRIPT} exec -i localbox -- cat").stdout == "yours\n"
    # A file is written to the host or not at all, even for root.
    assert shell(f"{SCRIPT} cp localbox:/etc/hostname /tmp/dist-$$ && rm /tmp/dist-$$").returncode == 0
    assert run(swarm.manager.enter([SCRIPT, "cp", "localbox:/etc/hostname", "/srv/lost"])).returncode == 1
    # The container exits with the script.
    assert (
        shell(f"{SCRIPT} exec localbox -- timeout 100 sh -c 'while echo y; do sleep 0.1; done' | head -1").stdout
        == "y\n"
    )
    wait_for(lambda: not swarm.manager.docker("ps", "-qf", "ancestor=dnet-tui"), "the end of the container", 60)


def test_stack_deploys_from_the_working_directory(swarm: Lab) -> None:
    swarm.manager.run("sh", "-c", "cat >/home/ops/s.yml", stdin=f'version: "3.8"\nservices:\n  a:\n    image: {BOX}\n')
    deploy = ["docker", "stack", "deploy", "--resolve-image=never", "-c", "s.yml", "boxed"]
    done = run(as_ops(swarm, SCRIPT, "do", "--yes", "--", *deploy))
    assert done.returncode == 0, done.stderr
    assert "boxed_a" in swarm.manager.docker("service", "ls")
    assert "boxed" in swarm.manager.run("cat", "/home/ops/.local/state/dnet-tui/journal.jsonl")
    swarm.manager.docker("stack", "rm", "boxed")


@pytest.mark.parametrize(
    ("options", "words", "option"),
    [
        ((), "services", "-v /var/run/docker.sock:/var/run/docker.sock"),
        (SOCKET, "exec --yes --nodes --node manager1 -- true", "--network host --pid host --privileged"),
        ((*SOCKET, "--network=host"), "exec --yes --nodes --node manager1 -- true", "--pid host --privileged"),
        ((*SOCKET, "--network=host", "--pid=host"), "exec --yes --nodes --node manager1 -- true", "--privileged"),
        ((*SOCKET, "--network=host", *RIGHTS, "--init"), "exec --yes --nodes --node manager1 -- true", "--pid host"),
        ((*SOCKET, "--hostname=manager1"), "forward --yes localbox 80", "--network host"),
        ((*SOCKET, "--user=6000", "--read-only"), "services", "--group-add"),
        (SOCKET, "do -- docker service scale web=3", "cannot see your configuration"),
        (SOCKET, "", "docker run needs -it"),
        (SOCKET, "ps", '-v "$HOME:$HOME" -e HOME'),
    ],
)
def test_errors_name_the_missing_docker_run_option(
    swarm: Lab, options: tuple[str, ...], words: str, option: str
) -> None:
    done = run(swarm.manager.enter(["docker", "run", "--rm", *options, "dnet-tui", *words.split()]))
    assert done.returncode != 0
    assert option in done.stdout + done.stderr


def test_ui_names_the_missing_docker_run_options(swarm: Lab) -> None:
    with Tmux(
        swarm.manager.enter(["docker", "run", "-it", "--rm", *SOCKET, "dnet-tui", "-v", "nodes"]), columns=120
    ) as app:
        app.wait("lacks the host's configuration")
        app.until(lambda _: "manager1" in app.listed(), "the nodes")
        app.answer("s")
        app.wait("--pid host --privileged")
        # A subnet is not validated against the container's own routes.
        app.answer("5")  # keys right after `s` are treated as shell input
        app.wait("━━ Networks")
        app.keys("n")
        app.wait("Make changes without safeguards?")
        app.answer("y")
        app.wait("Subnet")
        app.keys("x", "Tab", "Tab")
        app.type(f"{swarm.spec.subnet}0/24")
        app.keys("Tab")
        assert "--network" in app.wait("Not checked against")
