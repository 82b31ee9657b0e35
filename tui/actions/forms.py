"""Actions that open the forms for creating, editing and duplicating an object."""

from __future__ import annotations

from functools import partial
from typing import Any

from backends.model import Kind, Network, Service
from tui.actions.handlers import OpensForm, Prompts, can_change_row, needs_manager, selected
from tui.actions.spec import ActionContext, ActionSpec, Applies, always
from tui.text.ago import cpu, size

EDIT_FORMS = {Kind.SERVICE: "service-edit", Kind.NODE: "node-update"}
_KEYS = {"new": ("n",), "edit": ("e", "E"), "duplicate": ("D",)}


def opens_form(id: str, form: str, help: str, **fields: Any) -> ActionSpec:
    """Builds the action that opens a form. ``form`` is the form's name. Extra keyword arguments go to ``ActionSpec``.

    ``id`` is ``KIND.new``, ``KIND.edit`` or ``KIND.duplicate``, such as ``service.new``. Editing and duplicating act on
    the selected row. Editing also works on the full-screen page that describes one object.
    """
    noun, _, operation = id.partition(".")
    of_row = operation != "new"
    views = frozenset({f"{noun}s", "describe"} if operation == "edit" else {f"{noun}s"})
    fields = {"title": operation, "views": views, "when": can_change_row if of_row else needs_manager, **fields}
    return ActionSpec(
        id=id,
        help=help,
        keys=_KEYS[operation],
        low_priority_keys=_KEYS[operation][:-1],
        kinds=frozenset({Kind(noun)} if of_row else ()),
        group="" if of_row else "Object",
        changes=True,
        run=OpensForm(form, of_row),
        **fields,
    )


def edits_field(
    title: str, field: str, synonyms: str, help: str = "", *, kind: Kind = Kind.SERVICE, **fields: Any
) -> ActionSpec:
    """Builds the menu action that opens one section of an edit form, with the cursor on ``field``."""
    return ActionSpec(
        id=f"edit.{title if kind is Kind.SERVICE else f'{kind.value} {title}'}".replace(" ", "-"),
        title=title,
        help=help or f"Edits only the {title} of the {kind.value}.",
        kinds=frozenset({kind}),
        views=frozenset({f"{kind.value}s"}),
        section="Edit",
        synonyms=synonyms,
        changes=True,
        low_priority=True,
        when=can_change_row,
        run=OpensForm(EDIT_FORMS[kind], True, field),
        **fields,
    )


def _count(attribute: str, context: ActionContext) -> str:
    return str(len(getattr(selected(context), attribute, ())) or "none")


def _limit(context: ActionContext) -> str:
    service = selected(context)
    if not isinstance(service, Service):
        return ""
    memory, cores = service.resources.limit_memory, service.resources.limit_cpu
    return size(memory) if memory else cpu(cores) if cores else "none"


def _suits_services(context: ActionContext) -> Applies:
    if isinstance(network := selected(context), Network) and (network.ingress or not network.is_swarm):
        return "only for swarm networks other than ingress"
    return needs_manager(context)


def _data_forms(noun: str) -> tuple[ActionSpec, ...]:
    """Returns the "new" and "edit" actions for configs or secrets; ``noun`` is ``config`` or ``secret``."""
    new = f"Creates a {noun} from typed text, your editor or a file."
    edit = f"Creates the next version of the {noun} in your editor, and updates its services to use it."
    return (
        opens_form(f"{noun}.new", f"{noun}-create", new, footer=2, low_priority=True),
        opens_form(f"{noun}.edit", f"{noun}-next", edit, footer=3, low_priority=True),
    )


FORM_ACTIONS: tuple[ActionSpec, ...] = (
    opens_form(
        "container.new",
        "container-run",
        "Runs a container from an image, on a node and networks of your choice.",
        footer=2,
        low_priority=True,
        when=always,
    ),
    opens_form(
        "container.duplicate",
        "container-again",
        "Runs another container with the settings of this one.",
        low_priority=True,
        when=always,
    ),
    opens_form("service.new", "service-create", "Creates a service; validates the form as you type.", footer=3),
    opens_form(
        "service.edit",
        "service-edit",
        "Edits the service; first shows what will restart.",
        footer=2,
    ),
    edits_field("environment", "env", "env variables", value=partial(_count, "env")),
    edits_field("labels", "label", "", value=partial(_count, "labels")),
    edits_field("limits", "limit-memory", "memory limit cpu ram resources reservations", value=_limit),
    edits_field("ports", "publish", "publish expose", value=partial(_count, "ports")),
    edits_field("attached networks", "network", "attach detach connect", value=partial(_count, "networks")),
    edits_field("mounts", "mount", "volumes bind", value=partial(_count, "mounts")),
    edits_field("constraints", "constraint", "placement pin", value=partial(_count, "constraints")),
    edits_field("secrets", "secret", "", value=partial(_count, "secrets")),
    edits_field("configs", "config", "", value=partial(_count, "configs")),
    edits_field("health check", "health-cmd", "healthcheck probe"),
    edits_field("update policy", "update-parallelism", "parallelism rolling"),
    edits_field("labels", "label", "", kind=Kind.NODE, value=partial(_count, "labels")),
    opens_form("service.duplicate", "service-duplicate", "Creates a service from the settings of this one."),
    ActionSpec(
        id="add-to-service",
        title="add to service",
        help="Adds the secret, config or network to a service that you pick.",
        kinds=frozenset({Kind.SECRET, Kind.CONFIG, Kind.NETWORK}),
        views=frozenset({"secrets", "configs", "networks"}),
        synonyms="attach mount",
        changes=True,
        low_priority=True,
        when=_suits_services,
        run=Prompts("add-to-service"),
    ),
    *_data_forms("config"),
    *_data_forms("secret"),
    opens_form(
        "config.duplicate",
        "config-duplicate",
        "Creates a config from the content and labels of this one.",
        low_priority=True,
    ),
)
