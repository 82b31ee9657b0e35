"""Registry of everything that the user can do with a key or a ``:`` command."""

from __future__ import annotations

from tui.actions.alarms import ALARMS
from tui.actions.arrange import ARRANGE, Tables, sort_actions
from tui.actions.changing import CHANGING
from tui.actions.containers import CONTAINERS
from tui.actions.data import DATA
from tui.actions.dock import DOCK
from tui.actions.events import EVENT_ACTIONS
from tui.actions.files import FILES
from tui.actions.forms import FORM_ACTIONS
from tui.actions.handlers import CallHandler
from tui.actions.inspection import INSPECTION, PAGE_KEYS
from tui.actions.journal import JOURNAL
from tui.actions.keys.form_keys import FORM_KEYS
from tui.actions.keys.page_keys import PAGE_MODE_KEYS
from tui.actions.maintenance import MAINTENANCE
from tui.actions.navigate import EVERYWHERE, MOVES, PANES, VIEW_ACTIONS
from tui.actions.network.capturing import CAPTURING
from tui.actions.network.doctor import DOCTOR_ACTIONS
from tui.actions.network.forwarding import FORWARDING
from tui.actions.network.interfaces import INTERFACES
from tui.actions.network.names import NAMES
from tui.actions.network.networks import NETWORKS
from tui.actions.network.routes import ROUTE_ACTIONS
from tui.actions.network.trace import TRACE
from tui.actions.network.traffic import TRAFFIC
from tui.actions.opening import OPENING, TREE
from tui.actions.program import PROGRAM
from tui.actions.projects import PROJECTS
from tui.actions.replay.actions import REPLAY
from tui.actions.rollouts import ROLLOUTS
from tui.actions.scope import SCOPE
from tui.actions.shell import SHELL
from tui.actions.spec import ActionSpec
from tui.actions.ssh import SSH_ACTIONS
from tui.actions.stacks import STACKS
from tui.actions.storage import STORAGE
from tui.actions.swarm import SWARM
from tui.actions.timeline.keys import TIMELINE_ACTIONS
from tui.actions.whole_stack import WHOLE_STACK
from tui.actions.why import WHY

#: All actions except the sort actions, which are generated from the tables.
ACTIONS: tuple[ActionSpec, ...] = (
    *OPENING,
    *WHY,
    TREE,
    *SHELL,
    *FORWARDING,
    *FILES,
    *TRAFFIC,
    *TRACE,
    *ROUTE_ACTIONS,
    *DOCTOR_ACTIONS,
    *CAPTURING,
    *NAMES,
    *INTERFACES,
    *SSH_ACTIONS,
    *SWARM,
    *CHANGING,
    *CONTAINERS,
    *EVENT_ACTIONS,
    *JOURNAL,
    *TIMELINE_ACTIONS,
    *ALARMS,
    *NETWORKS,
    *STORAGE,
    *STACKS,
    *WHOLE_STACK,
    *DATA,
    *MAINTENANCE,
    *PROJECTS,
    *FORM_ACTIONS,
    *ROLLOUTS,
    *INSPECTION,
    *PAGE_KEYS,
    *EVERYWHERE,
    *ARRANGE,
    SCOPE,
    *VIEW_ACTIONS,
    *PANES,
    *DOCK,
    *MOVES,
    *PROGRAM,
    *REPLAY,
    *FORM_KEYS,
    *PAGE_MODE_KEYS,
)
#: Names of the handlers that actions call; a page, a dialog or the screen implements each.
CALLED = frozenset(action.run.name for action in ACTIONS if isinstance(action.run, CallHandler))


def actions_for(tables: Tables) -> tuple[ActionSpec, ...]:
    return (*ACTIONS, *sort_actions(tables))
