"""Pages that show raw objects or files hide secrets too, on the simulated engine."""

from __future__ import annotations

import json

import yaml

from backends.change.cli.flag_error import FilePosition, FlagError
from tests.tui.stage import screen_text
from tests.tui.test_changing_app import stage
from tui.screens.change.file_error import FileErrorDialog


async def test_yaml_and_json_have_their_secrets_only_on_request() -> None:
    async with stage() as s:
        # GIVEN a service with passwords in a variable, a label and its arguments
        s.spec("webapp1")["TaskTemplate"]["ContainerSpec"] |= {
            "Env": ["DB_PASSWORD=hunter2", "MODE=fast"],
            "Labels": {"api.token": "hunter2"},
            "Command": ["redis-cli"],
            "Args": ["-a", "hunter2"],
        }
        await s.pilot.press("slash", *"webapp1", "enter", "y")
        await s.see("lines")
        for load in (yaml.safe_load, json.loads):
            # WHEN it is shown THEN they are hidden, in a document that is still valid
            text = s.app.workspace.page.text()  # type: ignore[attr-defined]
            assert "hunter2" not in text + screen_text(s.app)
            assert load(text)["Spec"]["TaskTemplate"]["ContainerSpec"]["Env"] == ["DB_PASSWORD=***", "MODE=fast"]
            # WHEN ^y is pressed THEN the same document is copied with them
            await s.pilot.press("ctrl+y")
            await s.see("with its secrets")
            assert load(s.app.clipboard) == json.loads(json.dumps(load(text)).replace("***", "hunter2"))
            await s.pilot.press("J")


async def test_the_lines_around_an_error_in_a_file_have_no_secrets() -> None:
    async with stage() as s:
        position = FilePosition(
            "a.yaml", 1, 0, ("    imge: db", "      - DB_PASSWORD=my hunter2", "      DB_PW: hunter2")
        )
        s.app.workspace.dialog.open(
            FileErrorDialog(s.app.workspace, [FlagError("imge is not allowed", file=position)], lambda _: None)
        )
        await s.see("DB_PW: ***")
        assert "hunter2" not in screen_text(s.app)
