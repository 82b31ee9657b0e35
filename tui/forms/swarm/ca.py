"""Form for ``docker swarm ca --rotate``. The new root certificate is generated, or supplied by the user."""

from __future__ import annotations

from collections.abc import Sequence

from backends.change.swarm.requests import SwarmCa
from backends.change.verbs import verb_for
from backends.util.wording import plural
from tui.forms.lines import caution, heading, quiet, wrapped
from tui.forms.spec import ExtraFields, FieldSpec, FormSpec, FormView, Values
from tui.text.ago import duration
from tui.text.span import BLANK, Line
from tui.views.locations import Location

_EFFECTS = (
    "All nodes get new certificates, one at a time. Tasks keep running.",
    "Join tokens change, because they contain a hash of the root CA certificate. Old tokens stop working.",
    "A node that is down gets its certificate when it returns, if its old one is still valid.",
)


def side(view: FormView, cells: int) -> Sequence[Line]:
    swarm, nodes = view.snapshot.swarm, view.snapshot.nodes
    out: list[Line] = [heading("Effects", quiet(plural(len(nodes), "node")), cells)]
    for text in _EFFECTS:
        out += wrapped(text, cells)
    down = [node.name for node in nodes.values() if node.state != "ready"]
    if down:
        out += [BLANK, caution(f"{plural(len(down), 'node')} down: {', '.join(sorted(down)[:3])}")]
    if swarm is not None and swarm.ca_expires is not None:
        left = swarm.ca_expires - view.ctx.now
        out += [
            BLANK,
            quiet(f"the root CA expires in {duration(left)}" if left > 0 else "the root CA has expired"),
        ]
    if swarm is not None and swarm.root_rotation:
        out += [BLANK, caution("a rotation is in progress")]
    return out


def _rotate(values: Values) -> Values:
    """Adds ``--rotate`` to the form's values. Without that flag, ``docker swarm ca`` only prints the certificate."""
    return {**values, "rotate": ("true",)}


SPEC = FormSpec(
    id="swarm-ca",
    command=verb_for(SwarmCa),
    title="certificate authority",
    view="nodes",
    button="Rotate",
    essentials=("cert-expiry", "ca-cert", "ca-key", "external-ca"),
    hidden=frozenset({"rotate"}),
    extra=ExtraFields(to_flags=_rotate),
    fields={
        "cert-expiry": FieldSpec("Certificate expiry"),
        "ca-cert": FieldSpec("Root certificate", "PEM file with the new root CA certificate; generated if empty."),
        "ca-key": FieldSpec(
            "Root key",
            "PEM file with the root CA's private key. Sent to the managers, never saved in dnet-tui's journal.",
        ),
        "external-ca": FieldSpec("External CA", "External signing endpoint: protocol=cfssl,url=https://…"),
    },
    side=side,
    done=lambda *_: Location("tokens"),
)
