"""``docker service create`` as a form."""

from __future__ import annotations

from backends.change.cli.flags import Section
from backends.change.service.compile import new_spec
from backends.change.service.requests import ServiceCreate
from backends.change.verbs import verb_for
from tui.forms.lines import free_hint
from tui.forms.service import facts
from tui.forms.spec import FieldSpec, FormSpec

FIELDS = {
    "IMAGE": FieldSpec(
        "Image",
        "NAME:TAG. It is resolved to a digest, so that all nodes run the same image.",
        hint=facts.image_hint,
        below=facts.image_below,
        offer=facts.image_offer,
        placeholder="image-not-typed-yet",
    ),
    "COMMAND": FieldSpec(
        "Command",
        "Replaces the image's default command; quoted as in a shell.",
        section=Section.CONTAINER,
    ),
    "name": FieldSpec(hint=free_hint("name", "random if empty"), offer=facts.name_offer),
    "replicas": FieldSpec(hint=facts.replicas_hint),
    "network": FieldSpec("Networks", hint=facts.network_hint),
    "publish": FieldSpec(
        "Publish",
        "8080:80 publishes port 80 of the container as port 8080 of every node.",
        hint=facts.publish_hint,
        offer=facts.publish_offer,
    ),
    "env": FieldSpec("Environment", hint=facts.env_hint),
    "secret": FieldSpec(
        "Secrets",
        "Mounted as /run/secrets/NAME; target= gives the file another name.",
        hint=facts.exist("secret"),
    ),
    "config": FieldSpec("Configs", hint=facts.exist("config")),
    "mount": FieldSpec("Mounts"),
    "constraint": FieldSpec(
        "Constraints",
        "node.role==worker, node.labels.zone!=a. A node must match all of them.",
        hint=facts.constraint_hint,
        below=facts.constraint_below,
    ),
    "limit-memory": FieldSpec("Memory limit", hint=facts.memory_hint("limit-memory")),
    "limit-cpu": FieldSpec("CPU limit"),
    "limit-pids": FieldSpec("PIDs limit"),
    "reserve-memory": FieldSpec("Memory reservation", hint=facts.memory_hint("reserve-memory")),
    "reserve-cpu": FieldSpec("CPU reservation"),
    "placement-pref": FieldSpec("Preferences"),
    "replicas-max-per-node": FieldSpec("Max per node"),
    "cap-add": FieldSpec("Capabilities added"),
    "cap-drop": FieldSpec("Capabilities dropped"),
    "host": FieldSpec("Extra hosts"),
    "label": FieldSpec("Labels"),
    "container-label": FieldSpec("Container labels"),
    "no-healthcheck": FieldSpec("Disabled"),
    "with-registry-auth": FieldSpec("Registry auth"),
    "no-resolve-image": FieldSpec("No digest lookup"),
}


SPEC = FormSpec(
    id="service-create",
    command=verb_for(ServiceCreate),
    title="new service",
    view="services",
    button="Create",
    essentials=("IMAGE", "name", "replicas", "network", "publish", "env", "secret", "constraint", "limit-memory"),
    fields=FIELDS,
    sections={Section.RESOURCES: "Resource limits"},
    side=facts.side,
    checks=facts.checks,
    compiled=new_spec,
)
