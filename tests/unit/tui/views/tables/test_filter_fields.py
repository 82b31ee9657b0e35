"""What the filters of the Ports and Events lists match."""

from backends.model import Event, Node, Service, Snapshot
from backends.state.ports import PublishedAt
from backends.state.store import EventRing
from tui.views.filter import compile_filter
from tui.views.render import RenderContext
from tui.views.tables.events import EventRow, events_table
from tui.views.tables.network.ports import PORTS

WEB = Service(id="s", name="web", env=("PASSWORD=hunter2hunter2",))
CTX = RenderContext(Snapshot(services={"s": WEB}, nodes={id: Node(id=id, hostname=id) for id in ("m1", "w1")}), 0)


def test_an_ingress_port_is_on_every_node():
    matches = compile_filter("node=w1", PORTS).predicate
    assert [matches(PublishedAt(80, "tcp", 80, mode, "s"), CTX) for mode in ("ingress", "host")] == [True, False]


def test_a_secret_in_an_exec_is_not_found():
    labels = {"com.docker.swarm.service.id": "s"}
    event = Event(time=1, type="container", action="exec_start: echo hunter2hunter2", id="c", attributes=labels)
    row, table = EventRow(number=1, event=event), events_table(EventRing())
    texts = ("echo", "hunter2", "action=hunter2hunter2")
    assert [text for text in texts if compile_filter(text, table).predicate(row, CTX)] == ["echo"]
