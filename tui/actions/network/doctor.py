"""Actions that open the swarm network check page (``:doctor``), and the key bindings of that page."""

from __future__ import annotations

from backends.model import Kind
from backends.state.findings import DOCTOR
from tui.actions.handlers import OpenHandler, page_key, program_command
from tui.actions.spec import ActionSpec

DOCTOR_ACTIONS: tuple[ActionSpec, ...] = (
    program_command(
        id="doctor",
        title="doctor",
        help="Checks networking on all nodes: ports, overlays, DNS, firewalls, load balancers.",
        verb="doctor",
        run=OpenHandler("doctor"),
    ),
    ActionSpec(
        id="open.doctor",
        title="evidence",
        help="Shows the network problems that :doctor found; for another swarm problem, the nodes.",
        keys=("enter",),
        low_priority=True,
        kinds=frozenset({Kind.SWARM}),
        views=frozenset({"overview"}),
        footer=1,
        run=lambda context: OpenHandler("doctor" if context.target == DOCTOR else "nodes")(context),
    ),
    page_key("doctor.open", "evidence", "Shows the evidence for the problem.", "enter", call="activate", footer=1),
    page_key(
        "doctor.copy",
        "copy fix",
        "Copies the command that fixes the problem.",
        "c",
        call="copy-command",
        panes=frozenset({"list"}),
        footer=2,
    ),
    page_key(
        "doctor.fix",
        "run fix",
        "Previews the fix, runs it on the affected node, and repeats the checks.",
        "f",
        footer=2,
        changes=True,
    ),
    page_key("doctor.trace", "trace", "Traces the network path between two affected containers.", "T", footer=4),
    page_key("doctor.run", "run checks", "Runs all checks.", "r", footer=3),
)
