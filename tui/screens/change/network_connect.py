"""The dialog for connecting a container to a network (key ``a``), and the function that disconnects a container."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from types import MappingProxyType

from msgspec.structs import replace as changed

from backends.change.line import parse_line
from backends.change.network.requests import NetworkConnect, NetworkDisconnect
from backends.change.network.users import name_of, seen_from
from backends.change.network_survey import Survey, survey
from backends.change.request import Request
from backends.model import Container, Endpoint, Key, Kind, Network, Snapshot
from backends.state.relations import relations
from backends.util.errors import BackendError
from backends.util.quoting import command_line
from tui.forms.draw import command_rows, field_rows, side_rows
from tui.forms.keys import modes, press
from tui.forms.model import Form, new_form
from tui.forms.network.connect import container_of, container_text, network_of, spec_for
from tui.screens.change.flow import ChangeCallbacks
from tui.screens.change.protocol import ChangeDialogUi
from tui.screens.dialog import Button, Dialog
from tui.screens.name_picker import NamePicker
from tui.text.fit import fit, line_width, wrap, wrap_line
from tui.text.span import BLANK, Line, line
from tui.views.render import RenderContext

#: Minimum width for showing the preview beside the fields.
_SIDE_BY_SIDE_WIDTH = 96
_PREVIEW_WIDTH = 34
#: Fields whose suggestions open automatically while they are empty.
_AUTO_SUGGEST = frozenset({"NETWORK", "CONTAINER", "ip"})
#: Actions that wrap from the last field to the first.
_FORWARD_ACTIONS = frozenset({"form.next", "form.down", "form.section", "form.section-before"})
#: Minimum screen height for a blank row below each field.
_SPACIOUS_HEIGHT = 40


class ConnectDialog(Dialog):
    """Dialog for ``docker network connect``. It can be opened from a container or from a network."""

    docked, fills_screen = False, True
    width = 122
    fields = 1

    def __init__(
        self, ui: ChangeDialogUi, key: Key, form: Form | None = None, taken: Sequence[tuple[str, str]] = ()
    ) -> None:
        """Creates the dialog. ``key`` identifies the container or network from which the user opened it.

        ``form`` and ``taken`` are for reopening the dialog after a failed attempt. ``form`` holds the user's earlier
        input. ``taken`` lists the (network ID, IP address) pairs that Docker rejected as already in use.
        """
        self._ui, self._key = ui, key
        self._taken = tuple(taken)
        self._survey: Survey | None = None
        self._surveyed_network = key.id if key.kind is Kind.NETWORK else ""
        """ID of the network whose endpoints were most recently requested from the nodes."""
        if form is not None:
            self._form = form
            network = network_of(form.view)
            self._surveyed_network = network.id if network is not None else self._surveyed_network
        else:
            self._form = self._initial_form()
        ui.start_task(self._load_endpoints(), "networks")

    def _initial_form(self) -> Form:
        ui, key = self._ui, self._key
        snapshot = ui.ctx.snapshot
        container = key.kind is Kind.CONTAINER
        spec = spec_for(key.kind, f"to change it, press esc, select another {key.kind.value} and press 'a'")
        form = new_form(spec, ui.ctx, ui.cluster.engine, ui.keymap.mode_keys)
        if container and key.id in snapshot.containers:
            form.fill({"CONTAINER": (container_text(snapshot.containers[key.id], snapshot),)}, undo=False)
        elif key.id in snapshot.networks:
            form.fill({"NETWORK": (snapshot.networks[key.id].name,)}, undo=False)
        form.go("NETWORK" if container else "CONTAINER")
        form.list_all()
        return form

    async def _load_endpoints(self) -> None:
        """Queries every node for its network endpoints, then updates the dialog.

        The dialog shows cached data while the query runs.
        """
        network = self._surveyed_network
        try:
            result = await survey(self._ui.cluster, network)
        except BackendError:
            return
        if network != self._surveyed_network:
            return  # another network was selected in the meantime and is being queried
        self._survey = replace(result, snapshot=_with_taken(result.snapshot, self._taken))
        if self._ui.dialog.content is self:
            form = self._form
            self._follow(self._ui.ctx)
            suggest = (
                self.at == 0 and form.field is not None and form.field.name in _AUTO_SUGGEST and not form.edit.text
            )
            if suggest and form.suggestions is not None:
                form.refresh_suggestions()  # keeps the selection
            elif suggest:
                form.list_all()
            self._ui.dialog.redraw()

    def _follow(self, ctx: RenderContext) -> None:
        """Refreshes the containers and networks that the form offers, using the latest cluster state."""
        latest = self._survey.snapshot if self._survey is not None else ctx.snapshot
        snapshot = seen_from(latest, self._node_id)
        now = self._form.ctx.snapshot
        if now.containers is not snapshot.containers or now.engine is not snapshot.engine:
            self._form.ctx = replace(ctx, snapshot=snapshot)
            self._form.refresh_suggestions()

    @property
    def _node_id(self) -> str:
        """The ID of the node on which ``docker network connect`` will run.

        This is the container's node or, until a container is chosen, the network's node.
        """
        snapshot = self._survey.snapshot if self._survey is not None else self._ui.ctx.snapshot
        if self._key.kind is Kind.CONTAINER:
            container = snapshot.containers.get(self._key.id)
            return container.node_id if container is not None else ""
        chosen = container_of(self._form.view)
        network = snapshot.networks.get(self._key.id)
        return chosen.node_id if chosen is not None else network.node_id if network is not None else ""

    @property
    def _remote_suffix(self) -> str:
        """Text such as ``on manager-2``, naming the node on which ``docker network connect`` will run.

        Empty for the node that dnet-tui is directly connected to.
        """
        snapshot = self._ui.ctx.snapshot
        node_id = self._node_id
        return f"on {snapshot.node_name(node_id)}" if node_id not in ("", snapshot.node_id) else ""

    # Drawing

    def title(self) -> str:
        snapshot = self._ui.ctx.snapshot
        if self._key.kind is Kind.CONTAINER:
            container = snapshot.containers.get(self._key.id)
            return f"Connect {container.name if container is not None else self._key.id[:12]} to a network"
        network = snapshot.networks.get(self._key.id)
        return f"Connect a container to {network.name if network is not None else self._key.id[:12]}"

    def note(self) -> str:
        return self._ui.ctx.snapshot.node_name(self._node_id)

    def body(self, ctx: RenderContext, cells: int) -> Sequence[Line]:
        self._follow(ctx)
        form, height = self._form, self._ui.size.height
        spacious = height >= _SPACIOUS_HEIGHT
        beside = cells >= _SIDE_BY_SIDE_WIDTH
        room = cells - _PREVIEW_WIDTH - 4 if beside else cells
        top: list[Line] = [BLANK] if spacious else []
        top.append((("Adds an interface immediately, without a restart.", ""),))
        left = [*field_rows(form, room, roomy=spacious).lines]
        if not spacious:
            left = [BLANK, *left, BLANK]
        left.append(self._sections(room))
        side = side_rows(form, _PREVIEW_WIDTH if beside else cells)
        if not beside:
            rows = [*top, *left]
            left_over = height - 2 - len(rows) - 4
            return [*rows, *([BLANK, *side[: max(0, left_over)]] if left_over > 3 else [])]
        count = max(len(left), len(side) + 1)
        pad = [(), *side] if spacious else side
        return [
            *top,
            *(
                line(
                    fit(left[n] if n < len(left) else (), room),
                    ("  │ ", "line"),
                    pad[n] if n < len(pad) else (),
                )
                for n in range(count)
            ),
        ]

    def _sections(self, cells: int) -> Line:
        form = self._form
        number = form.page + 1
        title = form.group.title if form.page else "more: IPv6, link-local, links, driver options"
        where = f", {number} of {len(form.groups)}" if form.page else ""
        key = form.keys.shown("form.section")
        row = line((f"{key} ", "strong bold"), (f"{title}{where}", "muted"))
        return row if line_width(row) <= cells else ((f"{key} more", "muted"),)

    def foot(self, ctx: RenderContext, cells: int) -> Sequence[Line]:
        """Renders the bottom of the dialog: the equivalent docker command, and any error not tied to one field."""
        suffix = self._remote_suffix
        rows = command_rows(self._form, cells - 10, 3)
        out = [line((f"{'command' if n == 0 else '':<10}", "muted"), row) for n, row in enumerate(rows)]
        if suffix:
            out[-1:] = wrap_line(line(out[-1], (f"   {suffix}", "muted")), cells, indent=10)
        general = [f.message for f in self._form.findings if not f.flag]
        out += [((row, "err"),) for text in general[:1] for row in wrap(text, cells, limit=2)]
        return [((("─" * cells), "line"),), *out]

    def buttons(self) -> Sequence[Button]:
        return (
            Button("Connect", "go", "" if self.at else self._form.keys.shown("form.enter")),
            Button("Cancel", "cancel"),
        )

    def keys(self) -> Sequence[tuple[str, str]]:
        key = self._form.keys.shown
        suggests = self._form.view.focused in _AUTO_SUGGEST or self._form.can_suggest
        return [(key("form.next"), "next"), *[(key("form.values"), "suggestions")] * suggests]

    # Keys

    def intercept_key(self, key: str, character: str | None) -> bool:
        form = self._form
        if self.at > 0:
            if key == "shift+tab" and self.at == 1:
                self.at = 0
                return True
            return False
        action = form.keys.find(key, modes(form))
        match action.id if action is not None else "":
            case "" if key in ("escape", "ctrl+c"):
                return False
            case "form.next" if form.at >= len(form.group.fields) - 1:
                form.close_list()
                self.at = 1
            case "form.enter" | "form.send":
                self._send()
            case "form.offer":
                if not form.accept_offer():
                    self._ui.hint("no suggestion for this field")
            case "form.error":
                form.next_error()
            case "form.copy":
                self._ui.copy(form.validation.line, "the docker command", command=True)
            case name:
                before = form.field
                press(form, key, character)
                if form.field is None:
                    form.focus(0 if name in _FORWARD_ACTIONS else len(form.group.fields) - 1)
                # An empty field shows its choices at once.
                current = form.field
                suggest = current is not None and current is not before and current.name in _AUTO_SUGGEST
                if suggest and not form.edit.text:
                    form.list_all()
        self._follow(self._ui.ctx)
        self._reload_if_network_changed()
        return True

    def _reload_if_network_changed(self) -> None:
        """If the user has selected a different network, starts loading the IP addresses that are in use on it."""
        network = network_of(self._form.view)
        if network is not None and network.id != self._surveyed_network:
            self._surveyed_network = network.id
            self._ui.start_task(self._load_endpoints(), "networks")

    def paste(self, text: str) -> None:
        self._form.paste(text)

    def on_button(self, act: str) -> None:
        if act == "go":
            self._send()
        else:
            self._ui.close_dialog(self)
            self._ui.hint("cancelled, nothing was sent")

    def _send(self) -> None:
        form, ui = self._form, self._ui
        form.close_list()
        validation = form.validation
        if validation.missing:
            self.at = 0
            form.go(validation.missing[0])
            form.list_all()
            return
        if validation.errors or not isinstance(validation.request, NetworkConnect):
            self.at = 0
            if not form.next_error() and validation.errors:
                ui.hint(validation.errors[0].message)
            return
        network = network_of(form.view)
        key, node_id, taken = self._key, self._node_id, self._taken
        address = validation.request.options.text("ip")
        if network is not None and address:
            taken = (*taken, (network.id, address))
        ui.close_dialog(self)

        def refused(message: str, flag: str, original: str) -> None:
            form.refuse(message, flag, f"engine error: {original}" if original and original not in message else "")
            # The form accepted the address, so our own check refuses it only after seeing newer endpoints.
            in_use = "already in use" in original.lower() if original else flag == "ip"
            ui.prompts.offer(ConnectDialog(ui, key, form, taken if in_use else self._taken))

        name = network.name if network is not None else validation.request.network
        title = f"Connect {validation.request.container} to {name}"
        on = ChangeCallbacks(refused=refused)
        ui.parts.change_flow.request(validation.request, (key,), node=node_id, title=title, on=on)


def _with_taken(snapshot: Snapshot, taken: Sequence[tuple[str, str]]) -> Snapshot:
    """Returns a copy of ``snapshot`` with more IP addresses marked as in use, so that the form does not suggest them.

    ``taken`` lists the (network ID, IP address) pairs that Docker rejected as already in use.
    """
    networks = dict(snapshot.networks)
    for network_id, address in taken:
        network = networks.get(network_id)
        if network is not None:
            end = Endpoint(container_id="", name="an unknown endpoint", ipv4=address)
            networks[network_id] = changed(network, endpoints=(*network.endpoints, end))
    return replace(snapshot, networks=MappingProxyType(networks)) if taken else snapshot


class _NetworkPicker(NamePicker):
    headings = ("NETWORK", "ADDRESS")

    def __init__(self, ui: ChangeDialogUi, container: Container, networks: Sequence[Network]) -> None:
        keys = {network.name: network.key for network in networks}
        super().__init__(ui, sorted(keys), lambda name: disconnect(ui, keys[name], container.key))
        self._container = container

    def title(self) -> str:
        return f"Disconnect {self._container.name} from a network"

    def row(self, name: str, ctx: RenderContext) -> Sequence[Line]:
        address = next((one.ipv4 or one.ipv6 for one in self._container.networks if one.network == name), "")
        return line(name), line((address, "muted"))


def choose_disconnect(ui: ChangeDialogUi, key: Key) -> None:
    """Disconnects a container from its only network, or from the one that the user chooses."""
    snapshot = ui.ctx.snapshot
    if (container := snapshot.containers.get(key.id)) is None:
        ui.show_message("The container no longer exists.", bad=True)
        return
    related = relations(snapshot)
    networks = [network for network in snapshot.networks.values() if related.attachment(container, network)]
    if len(networks) > 1:
        ui.open_dialog(_NetworkPicker(ui, container, networks))
    elif networks:
        disconnect(ui, networks[0].key, key)
    else:
        ui.show_message(f"No network of {container.name} is known.", bad=True)


def disconnect(ui: ChangeDialogUi, network_key: Key, holder: Key) -> None:
    """Disconnects a container from a network, after asking the user to confirm.

    ``holder`` is normally the container's key. It can also be the key of an endpoint that a deleted container left
    behind. Such an endpoint is removed with ``--force``.
    """
    snapshot, holder_id = ui.ctx.snapshot, holder.id
    network = snapshot.networks.get(network_key.id)
    if network is None:
        ui.show_message("The network no longer exists.", bad=True)
        return
    network_name = name_of(network, snapshot)
    container = snapshot.containers.get(holder_id)
    if container is not None:
        request: Request = NetworkDisconnect(network=network_name, container=container.name)
        node_id = container.node_id
    elif holder_id.startswith("endpoint/"):
        name = holder_id.rpartition("/")[2]
        end = next((e for e in network.endpoints if name in (e.endpoint_id, e.name, e.container_id)), None)
        if end is None:
            ui.show_message("The endpoint no longer exists.", bad=True)
            return
        # Its container no longer exists, so the engine removes the endpoint only with --force.
        line = command_line("docker network disconnect --force", network_name, end.name or end.container_id)
        parsed = parse_line(line)
        if not isinstance(parsed, Request):
            ui.show_message(parsed[0].message, bad=True)
            return
        request, node_id = parsed, end.node_id
    else:
        task = relations(snapshot).task_with_container(holder_id)
        request = NetworkDisconnect(network=network_name, container=holder_id)
        node_id = task.node_id if task is not None else ""
    targets = (network.key, *((container.key,) if container is not None else ()))
    ui.parts.change_flow.request(request, targets, node=node_id)
