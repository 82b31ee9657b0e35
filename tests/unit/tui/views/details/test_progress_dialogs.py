"""The results of a drain and of a maintenance, as their dialogs show them."""

from __future__ import annotations

from unittest.mock import Mock

from backends.change.maintenance.draining import DrainState
from backends.change.maintenance.rolling_state import MaintainState, NodeStep, QueuedNode
from backends.change.run.journal import ChangeStatus
from backends.change.run.report import ChangeResult
from backends.change.steps import Compiled
from tui.actions.keys.keymap import Keymap
from tui.actions.registry import ACTIONS
from tui.screens.change.maintenance import MaintenanceDialog
from tui.screens.change.transfer import TransferDialog
from tui.text.span import plain


def text_of(dialog: TransferDialog) -> str:
    dialog.room = 18
    return " ".join(" ".join(map(plain, dialog.body(Mock(), 74))).split())


def prepared(state: DrainState | MaintainState) -> Mock:
    return Mock(compiled=Compiled(Mock(), (), procedure=state), plan=Mock(facts=()))


def test_a_drain_names_the_key_that_returns_the_node() -> None:
    # GIVEN a result that advises a command
    state = DrainState(node="w1", name="w1", availability="active")
    dialog = TransferDialog(Mock(keymap=Keymap(ACTIONS)), prepared(state))
    dialog.show_result(
        ChangeResult(ChangeStatus.DONE, "w1 is drained", Mock(warnings=()), hint="Run dnet-tui activate")
    )
    # THEN the dialog names the key instead
    assert text_of(dialog).endswith("w1 is drained. To return the node, press a on it in Nodes.")


def test_a_step_in_the_background_names_its_change() -> None:
    ui, drain = Mock(), prepared(DrainState(node="w1", name="w1", availability="active"))
    drain.plan.title = "Drain w1"
    TransferDialog(ui, drain).show_step("moving web")
    ui.hint.assert_called_once_with("Drain w1: moving web; see :maintenance")


def test_a_long_result_of_a_node_is_wrapped() -> None:
    # GIVEN a finished node and a current one, with long names
    result = "command ran, no reboot required, traffic passes on ingress, shop_back and shop_front"
    name = "swarm-production-worker-{}.eu-central-1.compute.internal".format
    queue = tuple(QueuedNode(id=n, name=name(n), availability="active", result=result * (n == "1")) for n in "12")
    state = MaintainState(queue=queue, at=1, step=NodeStep.RUNNING, command="true")
    text = text_of(MaintenanceDialog(Mock(), prepared(state)))
    # THEN the result is whole, and the current step is still shown
    assert result in text
    assert NodeStep.RUNNING in text
