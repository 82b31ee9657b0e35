"""``docker run`` as a form."""

from __future__ import annotations

from dataclasses import replace

from backends.change.cli import value_types as types
from backends.change.cli.flags import Flag, Section, Source
from backends.change.container.requests import ContainerRun
from backends.change.container.run_compile import new_container
from backends.change.verbs import verb_for
from tui.forms.container import facts
from tui.forms.network.address import address_field
from tui.forms.service.create import FIELDS as SERVICE_FIELDS
from tui.forms.spec import ExtraFields, FieldSpec, FormSpec, TargetEngine

NODE = Flag("node", types.STRING, "Node to run it on", Section.BASIC, source=Source.NODE)
FIELDS = {
    **{name: field for name, field in SERVICE_FIELDS.items() if name in ContainerRun.flags},
    "mount": replace(SERVICE_FIELDS["mount"], words="volume, bind, nfs"),
    "IMAGE": replace(
        SERVICE_FIELDS["IMAGE"], extra_help="NAME:TAG. The node pulls it first if it is missing.", below=lambda _: None
    ),
    "COMMAND": replace(SERVICE_FIELDS["COMMAND"], hint=facts.command_hint),
    "node": FieldSpec(
        "Node",
        hint=facts.node_hint,
        below=facts.node_below,
        suggest=facts.node_list,
        offer=facts.node_offer,
        words="machine, engine",
    ),
    "name": FieldSpec(hint=facts.name_hint, words="container_name"),
    "network": FieldSpec(
        "Networks",
        "A swarm network must be attachable. DNS names resolve on user-defined networks, not on the default one.",
        hint=facts.network_hint,
        suggest=facts.network_list,
        words="net, attach, connect, network_mode, bridge",
    ),
    "ip": replace(address_field("ip", 4, facts.first_network), words="ipv4_address, static ip, fixed address"),
    "ip6": replace(address_field("ip6", 6, facts.first_network), words="ipv6_address"),
    "publish": FieldSpec(
        "Publish",
        "8080:80 publishes port 80 of the container as port 8080 of its node.",
        hint=facts.publish_hint,
        offer=facts.publish_offer,
        words="ports, host port, published, tcp, udp",
    ),
    "publish-all": FieldSpec("Publish all"),
    "volume": FieldSpec(
        "Volumes",
        "NAME:/PATH is a volume, /DIR:/PATH a bind mount from the node.",
        suggest=facts.volume_list,
        words="bind, bind mount, storage, data, directory, folder, persist",
    ),
    "restart": FieldSpec(
        "Restart",
        hint=facts.restart_hint,
        suggest=facts.restart_list,
        words="restart_policy, always, unless-stopped, on-failure",
    ),
    "memory": FieldSpec(
        "Memory limit", hint=facts.memory_hint, words="mem_limit, limit-memory, resources.limits.memory, ram"
    ),
    "cpus": FieldSpec("CPU limit", words="limit-cpu, resources.limits.cpus, cores"),
    "pids-limit": FieldSpec("PIDs limit"),
    "rm": FieldSpec("Remove on exit", words="auto remove, temporary"),
    "add-host": FieldSpec("Extra hosts", words="/etc/hosts"),
    "interactive": FieldSpec("Keep stdin open", words="stdin_open"),
    "tty": FieldSpec("Terminal"),
    "device": FieldSpec("Devices"),
    "use-api-socket": FieldSpec("Docker socket"),
    "cidfile": FieldSpec("CID file"),
    "cpu-count": FieldSpec("CPUs (Windows)"),
    "cpu-percent": FieldSpec("CPU % (Windows)"),
    "io-maxbandwidth": FieldSpec("IO rate (Windows)"),
    "io-maxiops": FieldSpec("IOps (Windows)"),
    "gpus": FieldSpec("GPUs"),
    "network-alias": FieldSpec(words="alias, aliases, net-alias, dns name"),
    "pull": FieldSpec(words="pull_policy"),
    "memory-reservation": FieldSpec(words="mem_reservation, reserve-memory"),
    "stop-timeout": FieldSpec(words="stop_grace_period, shutdown"),
}
SPEC = FormSpec(
    id="container-run",
    command=verb_for(ContainerRun),
    title="run",
    view="containers",
    button="Run",
    essentials=("IMAGE", "node", "name", "network", "publish", "env", "restart", "memory", "COMMAND"),
    fields=FIELDS,
    sections={
        Section.CONTAINER: "Command, user",
        Section.RESOURCES: "Resources",
        Section.SENDING: "Pulling",
    },
    hidden=frozenset({"detach"}),
    extra=ExtraFields((NODE,)),
    engine=TargetEngine(facts.node_id),
    side=facts.side,
    networks=facts.watched_networks,
    checks=facts.checks,
    compiled=new_container,
)
