"""``docker service create`` as a form."""

from __future__ import annotations

from backends.change.cli.flags import Section
from backends.change.service.compile import new_spec
from backends.change.service.requests import ServiceCreate
from backends.change.verbs import verb_for
from tui.forms.lines import free_hint
from tui.forms.service import facts
from tui.forms.spec import ExtraFields, FieldSpec, FormSpec, Values


def _attempts(typed: str, values: Values) -> Values:
    """Splits ``on-failure:3``, the spelling of ``docker run`` and Compose, between the two fields of a service."""
    condition, _, attempts = typed.strip(" '\"").partition(":")
    if condition != "on-failure" or not attempts:
        return {}
    return {"restart-condition": (condition,), "restart-max-attempts": (attempts,)}


def _mode(typed: str, values: Values) -> Values:
    """Takes ``global`` in Replicas as the mode, whose field is not on the first page. Other text undoes that."""
    word = typed.strip(" '\"").lower()
    if word in ServiceCreate.flags["mode"].choices:
        return {"mode": (word,), "replicas": ()}
    return {"mode": ()} if facts.is_global(values) else {}


FIELDS = {
    **{
        f"{policy}-{key.replace('_', '-')}": FieldSpec(words=f"{policy}_config.{key}")
        for policy in ("update", "rollback")
        for key in ("parallelism", "delay", "monitor", "failure_action", "max_failure_ratio", "order")
    },
    "IMAGE": FieldSpec(
        "Image",
        "NAME:TAG. It is resolved to a digest, so that all nodes run the same image.",
        hint=facts.image_hint,
        below=facts.image_below,
        offer=facts.image_offer,
        placeholder="image-not-typed-yet",
        words="tag, version, repository",
    ),
    "COMMAND": FieldSpec(
        "Command",
        "Replaces the image's default command; quoted as in a shell.",
        section=Section.CONTAINER,
        words="args, arguments, cmd",
    ),
    "name": FieldSpec(
        hint=free_hint("name", "random if empty"), offer=facts.name_offer, words="service name, container_name"
    ),
    "replicas": FieldSpec(
        hint=facts.replicas_hint,
        words="scale, count, instances, copies",
        syntax="a number, or global",
        implies=_mode,
        default=lambda view: view.text("mode") if facts.is_global(view.values) else "",
    ),
    "network": FieldSpec(
        "Networks",
        hint=facts.network_hint,
        below=facts.network_below,
        words="alias, aliases, network-alias, net, overlay, attach, connect, network_mode",
        syntax=f"NAME or {facts.ALIAS_SYNTAX}",
    ),
    "publish": FieldSpec(
        "Publish",
        "8080:80 publishes port 80 of the container as port 8080 of every node.",
        hint=facts.publish_hint,
        offer=facts.publish_offer,
        words="ports, host port, host mode, expose, published, target port, ingress, routing mesh, tcp, udp",
        syntax="8080:80, 53:53/udp or 9100:80/host",
    ),
    "env": FieldSpec("Environment", hint=facts.env_hint, words="variables, env var"),
    "secret": FieldSpec(
        "Secrets",
        "Mounted as /run/secrets/NAME; target= gives the file another name.",
        hint=facts.exist("secret"),
        words="password, credentials, certificate, rotate secret",
    ),
    "config": FieldSpec("Configs", hint=facts.exist("config"), words="config file, rotate config"),
    "mount": FieldSpec(
        "Mounts",
        words="-v, volumes, bind, bind mount, tmpfs, storage, data, directory, folder, persist, nfs",
        syntax="VOLUME:/PATH, /DIR:/PATH:ro or type=…",
    ),
    "constraint": FieldSpec(
        "Constraints",
        "node.role==worker, node.labels.zone!=a. A node must match all of them.",
        hint=facts.constraint_hint,
        below=facts.constraint_below,
        spell=facts.label_constraint,
        words="placement.constraints, node, pin, role, node label, manager, worker",
    ),
    "limit-memory": FieldSpec(
        "Memory limit",
        hint=facts.memory_hint("limit-memory"),
        words="-m, memory, mem_limit, resources.limits.memory, ram",
    ),
    "limit-cpu": FieldSpec("CPU limit", words="cpus, resources.limits.cpus, cores"),
    "limit-pids": FieldSpec("PIDs limit", words="pids_limit, resources.limits.pids"),
    "reserve-memory": FieldSpec(
        "Memory reservation",
        hint=facts.memory_hint("reserve-memory"),
        words="mem_reservation, resources.reservations.memory",
    ),
    "reserve-cpu": FieldSpec("CPU reservation", words="resources.reservations.cpus"),
    "placement-pref": FieldSpec("Preferences", words="placement.preferences, spread, zone"),
    "replicas-max-per-node": FieldSpec("Max per node", words="placement.max_replicas_per_node"),
    "cap-add": FieldSpec("Capabilities added"),
    "cap-drop": FieldSpec("Capabilities dropped"),
    "host": FieldSpec("Extra hosts", words="add-host, /etc/hosts"),
    "label": FieldSpec("Labels", words="metadata, traefik"),
    "container-label": FieldSpec("Container labels"),
    "no-healthcheck": FieldSpec("Disabled", words="healthcheck.disable"),
    "with-registry-auth": FieldSpec("Registry auth", words="login, private registry, credentials"),
    "no-resolve-image": FieldSpec("No digest lookup"),
    "mode": FieldSpec(words="global, replicated, job, every node, daemon"),
    "endpoint-mode": FieldSpec(words="vip, dnsrr, load balancing, round robin"),
    "env-file": FieldSpec(words="dotenv"),
    "generic-resource": FieldSpec(words="gpus, resources.reservations.generic_resources"),
    "memory-swap": FieldSpec(words="memswap_limit"),
    "memory-swappiness": FieldSpec(words="mem_swappiness"),
    "health-cmd": FieldSpec(words="healthcheck, health check, healthcheck.test, probe"),
    "health-interval": FieldSpec(words="healthcheck.interval"),
    "health-timeout": FieldSpec(words="healthcheck.timeout"),
    "health-retries": FieldSpec(words="healthcheck.retries"),
    "health-start-period": FieldSpec(words="healthcheck.start_period"),
    "health-start-interval": FieldSpec(words="healthcheck.start_interval"),
    "restart-condition": FieldSpec(
        words="restart, restart_policy.condition, always, unless-stopped, on-failure", implies=_attempts
    ),
    "dns": FieldSpec(words="nameserver, resolver"),
    "dns-option": FieldSpec(words="dns_opt"),
    "log-driver": FieldSpec(words="logging.driver, logs, syslog, journald"),
    "log-opt": FieldSpec(words="logging.options, rotate, log rotation, max-size, max-file"),
    "sysctl": FieldSpec(words="kernel parameter"),
    "ulimit": FieldSpec(words="nofile, open files"),
    "workdir": FieldSpec(words="working_dir, cwd"),
    "user": FieldSpec(words="uid, run as"),
    "group": FieldSpec(words="group_add, gid"),
    "stop-grace-period": FieldSpec(words="stop-timeout, shutdown"),
    "update-parallelism": FieldSpec(words="update_config.parallelism, rolling update, batch"),
    "update-order": FieldSpec(words="update_config.order, start-first, zero downtime"),
    "update-failure-action": FieldSpec(words="update_config.failure_action, automatic rollback"),
    "read-only": FieldSpec(words="readonly"),
}


SPEC = FormSpec(
    id="service-create",
    command=verb_for(ServiceCreate),
    title="new service",
    view="services",
    button="Create",
    essentials=(
        "IMAGE",
        "name",
        "replicas",
        "network",
        "publish",
        "env",
        "secret",
        "constraint",
        "limit-memory",
        "COMMAND",
    ),
    fields=FIELDS,
    sections={Section.RESOURCES: "Resource limits"},
    extra=ExtraFields(locate=facts.advise_editing),
    side=facts.side,
    checks=facts.checks,
    compiled=new_spec,
)
