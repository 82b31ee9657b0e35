"""Stacks in the app: deployed from a pasted file, and redeployed after an error in it was fixed."""

from __future__ import annotations

from pathlib import Path

from textual import events

from tests.needs import needs_docker
from tests.tui.test_changing_app import stage

pytestmark = needs_docker


async def test_pasted_file_is_deployed_fixed_and_redeployed() -> None:
    async with stage("stacks") as s:
        # WHEN a compose file is pasted, as terminals send it
        s.app.main.on_paste(events.Paste("version: '3.8'\rservices:\r  web:\r    image: nginx:1\r"))
        # THEN a command names it, and lacks only the name
        line = s.app.workspace.command.text
        assert line.startswith("docker stack deploy --compose-file ")
        path = Path(line.split()[-1])
        await s.line(f"{line}neu")
        # and the plan shows the service before anything is sent
        await s.see("neu_web  created")
        await s.pilot.press("tab", "enter")
        await s.see("neu deployed in ")
        # GIVEN an error in the file
        path.write_text("version: '3.8'\nservices:\n  web:\n    imagee: nginx:2\n")
        # WHEN the stack is deployed once more, from the same file
        await s.until(lambda: "neu" in s.app.workspace.cluster.snapshot.stacks, "the stack")
        await s.pilot.press("g", "g", "down", "E")
        # THEN the error is shown under its line, with what would be right
        await s.see("did you mean image?")
        await s.see("4      imagee: nginx:2")
        # WHEN it is fixed and read again, THEN the plan has what changes
        path.write_text("version: '3.8'\nservices:\n  web:\n    image: nginx:2\n")
        await s.pilot.press("r")
        await s.see("image tag  1    2")
        await s.pilot.press("escape")
        assert s.spec("neu_web")["TaskTemplate"]["ContainerSpec"]["Image"].startswith("nginx:1@")


async def test_a_repeated_deploy_of_a_failing_stack_fails_again(tmp_path: Path) -> None:
    path = tmp_path / "stack.yaml"
    path.write_text(
        "version: '3.8'\nservices:\n  web: {image: 'shop/worker:1.10', deploy: {restart_policy: {condition: none}}}\n"
    )
    async with stage("stacks") as s:
        # GIVEN a stack whose image does not start
        await s.line(f"docker stack deploy -d -c {path} neu")
        await s.see("neu_web  created")
        await s.pilot.press("tab", "enter")
        await s.see("neu deployed")
        # WHEN it is deployed again without changes, THEN its tasks are still checked
        await s.line(f"docker stack deploy -c {path} neu")
        await s.see("No task of neu_web is running")
