"""No key crashes in any view."""

from __future__ import annotations

import pytest

from tests.sampling import is_sampled, sample_or_all
from tests.tui.stage import make_app, screen_text
from tests.tui.test_app_start import shows, until
from tui.views import tabs

#: Actions that exit, hand over the terminal, or follow a stream that the fake cluster lacks.
LEFT_OUT = {"quit", "shell", "logs", "logs.previous", "palette", "save"}


@sample_or_all(4)
@pytest.mark.parametrize("view", tabs.names())
async def test_no_key_of_a_view_fails(view: str, one_in: int, caplog) -> None:
    # GIVEN a view
    app = make_app(view=view)
    async with app.run_test(size=(120, 36)) as pilot:
        await until(pilot, shows(app, ": command  ? help"))
        workspace = app.workspace
        actions = [one for one in workspace.keymap.actions_in(view=view) if one.keys and one.id not in LEFT_OUT]
        # WHEN its own keys and a sample of the shared ones are pressed, returning to the view after each
        for action in actions:
            is_shared = not action.views and not action.kinds
            if is_shared and not is_sampled(f"{view} {action.id}", one_in):
                continue
            workspace.go(workspace.nav.last_in_view(view))
            workspace.press(action.keys[0])
            await pilot.pause(0)
            workspace.command.close()
            workspace.prompt_pane.close()
            workspace.dialog.close()
            workspace.filter_input.end()
            workspace.press("escape")
        # THEN the frame is intact, and no key has raised an error
        await until(pilot, shows(app, ": command  ? help"))
        assert len(screen_text(app).splitlines()) == 36
    assert not {f"{one.getMessage()}: {one.exc_info[1]!r}" for one in caplog.records if one.exc_info}
