"""Registry of forms by ID. Each form is imported when it is first opened."""

from __future__ import annotations

from importlib import import_module

from backends.change.verbs import verb_named
from backends.model import Key
from tui.forms.spec import FormSpec
from tui.views.locations import Location

#: Maps a form ID to where its ``FormSpec`` is defined, as ``module:name``.
FORMS: dict[str, str] = {
    "network-create": "tui.forms.network.create:SPEC",
    "network-shared": "tui.forms.network.shared:SPEC",
    "network-mesh": "tui.forms.network.ingress:SPEC",
    "network-edit": "tui.forms.network.update:SPEC",
    "network-connect": "tui.forms.network.connect:SPEC",
    "volume-create": "tui.forms.storage:VOLUME",
    "image-pull": "tui.forms.storage:PULL",
    "container-run": "tui.forms.container.run:SPEC",
    "container-again": "tui.forms.container.duplicate:SPEC",
    "service-create": "tui.forms.service.create:SPEC",
    "swarm-init": "tui.forms.swarm.init:SPEC",
    "swarm-update": "tui.forms.swarm.update:SPEC",
    "swarm-ca": "tui.forms.swarm.ca:SPEC",
    "node-update": "tui.forms.swarm.node:SPEC",
    "service-edit": "tui.forms.service.edit:SPEC",
    "service-duplicate": "tui.forms.service.edit:DUPLICATE",
    "stack-deploy": "tui.forms.stack:SPEC",
    "config-create": "tui.forms.data.create:CONFIG",
    "config-duplicate": "tui.forms.data.create:DUPLICATE",
    "config-next": "tui.forms.data.next:CONFIG",
    "secret-create": "tui.forms.data.create:SECRET",
    "secret-next": "tui.forms.data.next:SECRET",
}
#: Form IDs by docker subcommand, such as ``("network", "create")``.
BY_SUBCOMMAND: dict[tuple[str, ...], str] = {
    ("network", "create"): "network-create",
    ("network", "connect"): "network-connect",
    ("volume", "create"): "volume-create",
    ("image", "pull"): "image-pull",
    ("container", "run"): "container-run",
    ("service", "create"): "service-create",
    ("swarm", "init"): "swarm-init",
    ("swarm", "update"): "swarm-update",
    ("swarm", "ca"): "swarm-ca",
    ("node", "update"): "node-update",
    ("service", "update"): "service-edit",
    ("dnet-tui", "deploy"): "stack-deploy",
    ("config", "create"): "config-create",
    ("secret", "create"): "secret-create",
}


def form(form_id: str) -> FormSpec:
    """Imports and returns the definition of a form; raises ``LookupError`` for an unknown ID."""
    module, _, name = FORMS[form_id].partition(":")
    spec: FormSpec = getattr(import_module(module), name)
    return spec


def sent_as(spec: FormSpec) -> str:
    """Returns the docker subcommand, such as ``service update``, that runs when the form is submitted."""
    words = next((words for words, form_id in BY_SUBCOMMAND.items() if form_id == spec.id), ())
    verb = verb_named(*words)
    return verb.short_name if verb is not None else spec.verb.short_name


def form_location(form_id: str, key: Key | None = None, line: str = "") -> Location:
    """Returns the navigation target (``Location``) that opens the form ``form_id``.

    ``key`` identifies the Docker object to open the form for, such as the service to edit. ``line`` is a docker command
    that prefills the form.
    """
    return Location("form", (key,) if key is not None else (), argument=f"{form_id} {line}".strip())


def split_argument(location: Location) -> tuple[str, str]:
    """Splits ``location.argument`` of a form page into (form ID, docker command that prefills the form).

    For example, ``service-create docker service create nginx`` is split at its first space. The command may be empty.
    """
    name, _, line = location.argument.partition(" ")
    return name, line
