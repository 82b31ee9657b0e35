"""What is typed into a field, key by key, is what the form's command gets.

A new field is covered through its flag's type. A field with a new type needs an entry in ``BY_TYPE`` or ``BY_NAME``,
and one without a docker flag in ``SENT_AS``.
"""

from __future__ import annotations

import copy
import random
import shlex
from collections.abc import Iterator
from dataclasses import replace
from itertools import pairwise

import pytest

from backends.change.cli import value_types as types
from backends.change.container import run_values
from backends.change.network.driver_options import MTU
from backends.change.request import RequestSequence
from backends.change.service import mounts, ports, references
from backends.change.swarm.requests import EXTERNAL_CA
from backends.model import Link, LinkState, Network
from tests.unit.backends.change.world import world
from tests.unit.tui.forms.support import keys, make, type_in
from tests.unit.tui.forms.test_edit import STORED
from tui.forms import ssh
from tui.forms.data.next import Stored
from tui.forms.fields import Field, InputType, all_fields
from tui.forms.model import Form
from tui.forms.registry import FORMS, form
from tui.forms.service.edit import StoredService, original_of
from tui.forms.spec import FormData, Original
from tui.forms.swarm import node

#: Valid values. ``{word}`` and ``{n}`` are filled in at random.
BY_TYPE = {
    **dict.fromkeys((types.STRING, types.LIST, types.STRINGS, types.LINK, types.FILE), "{word}"),
    **dict.fromkeys((types.UINT, types.UINT32, types.INT, run_values.UINT16, run_values.SWAPPINESS), "{n}"),
    **dict.fromkeys((types.LABEL, types.NODE_LABEL, types.MAP, run_values.STORAGE), "{word}=a b+{n}"),
    **dict.fromkeys((types.DURATION, types.NON_NEGATIVE_DURATION), "1m{n}s"),
    **dict.fromkeys((types.BYTES, types.SWAP), "{n}m"),
    **dict.fromkeys((types.FLOAT, types.CPUS), "0.{n}"),
    **dict.fromkeys((ports.PORT, run_values.PORT), "1{n}:80/udp"),
    **dict.fromkeys((references.NETWORK, run_values.NETWORK), "name=lonely,alias={word}"),
    **dict.fromkeys((run_values.WEIGHT, run_values.RATE, run_values.BYTE_RATE), "/dev/sda:{n}"),
    references.SECRET: "source=db_pass,target={word}",
    references.CONFIG: "source=nginx,target=/{word}",
    mounts.MOUNT: "target=/{word},source=db",
    types.ENV: "a{word}=it's, {n}",
    types.IP: "10.0.0.{n}",
    types.DOMAIN: "{word}.example",
    types.HOST: "{word}:10.0.0.{n}",
    types.GENERIC: "gpu={n}",
    types.PREFERENCE: "spread=node.labels.{word}",
    types.CREDENTIAL: "file://{word}",
    types.COMMAND: "{word} -c {n}",
    types.ULIMIT: "nofile={n}",
    types.CIDRS: "10.{n}.0.0/16",
    types.LISTEN: "10.0.0.{n}:2377",
    EXTERNAL_CA: "protocol=cfssl,url=https://{word}",
    run_values.VOLUME: "{word}:/data:ro",
    run_values.EXPOSE: "{n}/udp",
    run_values.DEVICE: "/dev/{word}",
    run_values.GPUS: "all",
    run_values.RESTART: "on-failure:{n}",
    run_values.TMPFS: "/{word}:size={n}m",
    run_values.SYSCTL: "net.core.somaxconn={n}",
    run_values.MAC: "92:d0:c6:0a:29:{n}",
    run_values.RULE: "c {n}:* rmw",
}
#: For fields that take less than their type does, by field or by ``FORM FIELD``.
BY_NAME = {
    "COMMAND": "{word} -c {n}",
    "constraint": "node.labels.{word}=={n}",
    "sysctl": "net.core.somaxconn={n}",
    "mtu": "14{n}",
    "vlan": "{n}",
    "subnet": "10.{n}.0.0/16",
    "service": "web",
    "aux-address": "{word}=10.9.0.{n}",
    "gateway": "10.9.0.{n}",
    "ip-range": "10.9.{n}.0/24",
    "network-shared ip-range": "10.9.8.0/24",
    "network-shared on-mgr": "eth{n}",
    "network-shared on-w1": "eth{n}",
    "network-shared on-w2": "eth{n}",
    "container-run node": "w1",
    "container-again node": "w2",
    "ssh-settings host": "{word}",
    "ssh-settings port": "{n}",
    "ssh-settings user": "a{word}",
    "ssh-settings key": __file__,
    "ssh-settings jump": "ops@{word}:{n},gate",
    "ssh-settings socket": "/{word}",
}
#: Values that other fields need before the form has a command with this field.
NEEDS = {
    "network-create node": {"driver": ("bridge",)},
    "service-edit log-opt": {"log-driver": ("json-file",)},
    "network-mesh gateway": {"subnet": ("10.9.0.0/16",)},
    "network-mesh ip-range": {"subnet": ("10.9.0.0/16",)},
    "network-mesh aux-address": {"subnet": ("10.9.0.0/16",)},
    **{f"network-edit {name}": {"subnet": ("10.9.0.0/16",)} for name in ("gateway", "ip-range", "aux-address")},
    "config-next": {"text": ("new",)},
    "config-next FILE": {"CONFIG": ("new",)},
    "network-shared vlan": {"NETWORK": ("lan",), "subnet": ("10.9.0.0/16",), "parent": ("eth0",)},
    "network-shared": {"NETWORK": ("lan",), "subnet": ("10.9.0.0/16",), "on-mgr": ("eth0",)},
}
#: How the command holds the value of a field that is not sent as ``--FIELD VALUE``.
SENT_AS = {
    "mtu": f"--opt {MTU}={{}}",
    "network-edit mtu": "--mtu {}",
    "network-edit encrypted": "--encrypted",
    "parent": "--opt parent={}",
    "encrypted": "--opt encrypted",
    "kind": "--driver {}",
    "vlan": "--opt parent=eth0.{}",
    **dict.fromkeys(("on-mgr", "on-w1", "on-w2"), "--opt parent={}"),
    "service": "{}",
    "network-shared ip-range": "--ip-range 10.9.8.0/26",  # the first node's share
}
NOT_IN_THE_LINE = ("text", "node", "ca-key")
FORM_IDS = [*FORMS, ssh.SPEC.id]
SWARM = world(links={name: Link(endpoint=name, node_id=name, state=LinkState.LIVE) for name in ("w1", "w2")})


def loaded(form_id: str) -> Form:
    """Returns a form as its page opens it. An edit form has values already."""
    spec = ssh.SPEC if form_id == ssh.SPEC.id else form(form_id)
    opened = make(spec.for_cluster(spec, SWARM), SWARM, api_version="1.52")
    worker = SWARM.nodes["w1"]
    back = Network(id="n-back", name="back", driver="overlay", scope="swarm")
    mounted = {"File": {"Name": "/old"}, "ConfigName": "old", "SecretName": "old"}
    rotated = Original("old", {}, Stored("old", "", {"web": [mounted]}))
    originals = {
        "service-edit": original_of(StoredService("s-web", "web", 1, copy.deepcopy(STORED), {"n-app": "app"})),
        "node-update": Original("w1", node.field_values(worker), worker),
        "swarm-update": Original("the swarm", {"task-history-limit": ("5",), "cert-expiry": ("2160h",)}),
        "network-edit": Original(back.name, {"NETWORK": (back.name,)}, back),
        "config-next": rotated,
        "secret-next": rotated,
    }
    if spec is ssh.SPEC:
        opened.load(ssh.form_data(worker, {}, None))
    else:
        opened.load(FormData(original=originals[form_id] if spec.edits else None))
    return opened


def entry(table: dict[str, str], opened: Form, field: Field) -> str:
    return table.get(f"{opened.spec.id} {field.name}") or table.get(field.name, "")


def samples(opened: Form, field: Field, rng: random.Random) -> Iterator[str]:
    """Yields every option of a choice that would change it, or one random value."""
    if field.input_type is InputType.SWITCH:
        yield "off" if field.flag.default == "true" else "on"
    elif field.input_type is InputType.CHOICE:
        texts = (choice.text for choice in opened.choices(field))
        yield from (text for text in texts if text and (text,) != opened.saved.get(field.name))
    else:
        pattern = entry(BY_NAME, opened, field)
        pattern = pattern or BY_TYPE[field.flag.type if field.flag is not None else types.STRING]
        # The first character is one that lists once took as a command.
        word = rng.choice("aen1") + "".join(rng.choices("abdeinsty", k=3))
        yield pattern.format(word=word, n=rng.randint(11, 99))


def assert_sent(opened: Form, field: Field, value: str) -> None:
    validation = opened.validation
    assert not validation.rows, "the sample is not valid"
    if opened.spec is ssh.SPEC:
        saved = {**ssh.entry(opened.view), "name": ssh.entry_name(opened.view)}[field.name]
        assert str(saved) == {"yes": "True", "no": "False"}.get(value, value)
        return
    if field.name in NOT_IN_THE_LINE:
        assert_sent_beside_the_line(opened, field, value)
        return
    words = shlex.split(validation.line)
    name = {"IMAGE": "image", "COMMAND": "args"}.get(field.name, field.name) if opened.spec.edits else field.name
    if sent_as := entry(SENT_AS, opened, field):
        assert f" {sent_as.format(value)} " in f"{' '.join(words)} "
    elif field.input_type is InputType.SWITCH:
        assert (f"--{name}" if value == "on" else f"--{name}=false") in words
    elif name.isupper():
        assert f" {value} " in f"{' '.join(words)} "
    else:
        assert {(f"--{name}", value), (f"--{name}-add", value)} & set(pairwise(words))


def assert_sent_beside_the_line(opened: Form, field: Field, value: str) -> None:
    sent = []
    opened.validation.write(lambda request: sent.append(request) or "")
    request = sent[0].parts[0] if isinstance(sent[0], RequestSequence) else sent[0]
    if field.name == "text":
        assert request.content == value.encode()
    elif field.name == "node":
        assert (request.node or "mgr") == value
    else:
        assert request.options.text(field.name) == value


@pytest.mark.parametrize("form_id", FORM_IDS)
def test_a_typed_value_reaches_the_command(form_id: str) -> None:
    rng, blank = random.Random(f"93 {form_id}"), loaded(form_id)
    fields = [field for field in all_fields(blank.spec).values() if not field.spec.read_only_reason]
    for field in fields:
        for value in samples(blank, field, rng):
            # An edit form also opens on a single section, where a list's rows are selected as a whole.
            for alone in (False, True) if blank.spec.edits and field.input_type is InputType.LIST else (False,):
                # GIVEN the cursor on the field
                opened = make(blank.spec, SWARM, api_version="1.52")
                opened.environment = replace(opened.environment, read_file=lambda _: b"A=1")
                opened.load(blank.fetched)
                needed = NEEDS.get(f"{form_id} {field.name}") or NEEDS.get(form_id, {})
                opened.fill({**opened.values, **{name: needed[name] for name in needed if name != field.name}})
                if alone:
                    opened.opened_field = field.name
                    opened.open_section(field.name)
                else:
                    opened.go(field.name, 0)
                # WHEN a value is typed, and the field is left
                type_in(opened, value)
                keys(opened, "tab")
                # THEN the command has exactly that value, and a list has kept its others
                try:
                    assert_sent(opened, field, value)
                    if field.input_type is InputType.LIST:
                        assert opened.values[field.name] == (*blank.initial_values.get(field.name, ()), value)
                except AssertionError as failure:
                    failure.add_note(f"typed {value!r} into {field.name}: {opened.validation.line} {opened.findings}")
                    raise
