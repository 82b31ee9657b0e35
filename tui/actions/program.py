"""Actions that need no selected row: engine info, network drivers, contexts, themes, API usage, demo mode."""

from __future__ import annotations

from tui.actions.handlers import CallHandler, OpenHandler, program_command
from tui.actions.spec import ActionContext, ActionSpec
from tui.views.locations import Location


def _page(view: str, title: str, help: str, *aliases: str) -> ActionSpec:
    return ActionSpec(
        id=f"page.{view}", title=title, help=help, verb=view, aliases=aliases, group="Views", run=OpenHandler(view)
    )


def _context(context: ActionContext) -> None:
    if context.arguments:
        context.ui.call("context", context.arguments[0])
    else:
        context.ui.go(Location("contexts"))


def size(count: int) -> str:
    """Formats bytes in decimal units: ``812 B``, ``3.1 MB``."""
    for unit, factor in (("GB", 10**9), ("MB", 10**6), ("kB", 10**3)):
        if count >= factor:
            return f"{count / factor:,.1f} {unit}"
    return f"{count} B"


def _debug(context: ActionContext) -> None:
    stats = context.ui.cluster.request_stats
    busiest = sorted(stats.by_path.items(), key=lambda item: -item[1])[:3]
    top = "; top API paths: " + ", ".join(f"{path} {count:,}" for path, count in busiest) if busiest else ""
    context.ui.show_message(f"{stats.requests:,} requests and {size(stats.bytes)} from the engine{top}", bad=True)


PROGRAM: tuple[ActionSpec, ...] = (
    _page("info", "engine info", "Shows docker info, unusual values first.", "engine"),
    _page("drivers", "network drivers", "Explains each network driver, and shows which networks use it."),
    program_command(
        id="context",
        title="open context",
        help="Switches to a docker context, keeping the other clusters open; without a name, lists the contexts.",
        verb="ctx",
        aliases=("context", "contexts"),
        arguments="[NAME]",
        choices=lambda context: context.contexts,
        run=_context,
    ),
    ActionSpec(
        id="cluster.next",
        title="next cluster",
        help="Switches to the next open cluster.",
        keys=("f6", "backslash"),
        low_priority=True,
        run=CallHandler("next-cluster"),
    ),
    program_command(
        id="cluster.close",
        title="close cluster",
        help="Disconnects from the cluster on screen, if another one is open. The swarm is not affected.",
        verb="close",
        run=CallHandler("close-cluster"),
    ),
    program_command(
        id="theme",
        title="theme",
        help="Switches the theme.",
        verb="theme",
        arguments="NAME",
        choices=lambda _: ("auto", "dark", "light", "ansi"),
        run=CallHandler("theme"),
    ),
    program_command(
        id="debug",
        title="API usage",
        help="Shows the number of requests to the engine and the bytes received.",
        verb="debug",
        run=_debug,
    ),
    program_command(
        id="demo", title="demo cluster", help="Opens the built-in demo cluster.", verb="demo", run=CallHandler("demo")
    ),
)
