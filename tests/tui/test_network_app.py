"""Network changes on the simulated swarm with two connected engines: connect, disconnect, remove, prune, create."""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import AsyncIterator, Callable
from dataclasses import dataclass, replace
from typing import Any

import pytest
from textual import events
from textual.pilot import Pilot

from backends.change.network_survey import Survey
from backends.cluster.combined import EngineCluster
from backends.demo.ip_routes import DemoRoutes
from backends.demo.make.network import add_local_network
from backends.engine.client import SdkEngine
from backends.engine.contexts import EndpointSpec
from backends.model import LinkState, Service, ServiceNetwork
from backends.nodes.transport.base import transport_for
from tests.fake import FakeServer
from tests.fake.handlers import stale_endpoints
from tests.tui.stage import FakeSessionFactory, screen_text
from tui.actions.keys.keymap import Keymap
from tui.actions.registry import actions_for
from tui.app.app import DnetApp
from tui.screens.change.network_in_use import NetworkInUseDialog
from tui.views.locations import Location
from tui.views.tables.registry import TABLES
from tui.widgets.frame.session import Mark, Session


@dataclass
class Stage:
    """The app on a simulated swarm of which two engines are connected."""

    app: DnetApp
    pilot: Pilot[Any]
    server: FakeServer

    async def until(self, condition: Callable[[], bool], what: str) -> None:
        """Waits for a condition; fails with the screen after a minute."""
        try:
            async with asyncio.timeout(60):
                while not condition():
                    await self.pilot.pause(0.02)
        except TimeoutError:
            pytest.fail(f"timed out waiting for {what}:\n{screen_text(self.app)}")

    async def see(self, *texts: str) -> None:
        for text in texts:
            await self.until(lambda text=text: text in screen_text(self.app), text)  # type: ignore[misc]

    async def gone(self, text: str) -> None:
        await self.until(lambda: text not in screen_text(self.app), f"the end of {text}")

    async def press(self, *keys: str) -> None:
        await self.pilot.press(*keys)

    async def type(self, text: str) -> None:
        """Types a text, character by character."""
        await self.pilot.press(*({" ": "space", ".": "full_stop", "-": "minus", "/": "slash"}.get(c, c) for c in text))

    async def line(self, text: str) -> None:
        """Types a line at ``:`` and runs it."""
        self.app.workspace.edit_command(text)
        await self.see(text[-20:])
        await self.press("enter")

    def cursor(self, name: str) -> None:
        """Puts the cursor on a row."""
        snapshot = self.app.workspace.session.cluster.snapshot
        objects: list[Any] = [*snapshot.containers.values(), *snapshot.networks.values()]
        key = next(obj.key for obj in objects if obj.name == name)
        location = self.app.workspace.location
        self.app.workspace.go(Location(location.view, location.scope, cursor=key), replace=True)

    def network(self, name: str, host: str = "") -> dict[str, Any] | None:
        world = self.server.world
        table = world.hosts[host].networks if host else world.networks
        return next((n for n in table.values() if n["Name"] == name), None)

    def endpoints(self, host: str, container: str) -> dict[str, Any]:
        """The endpoints of a container as its engine has them."""
        containers = self.server.world.hosts[host].containers.values()
        attrs = next(b for b in containers if b["Name"] == f"/{container}")
        endpoints: dict[str, Any] = attrs["NetworkSettings"]["Networks"]
        return endpoints

    def journal(self) -> list[tuple[str, str, str]]:
        entries = self.app.workspace.parts.change_flow.changer.journal.tail()
        return [(entry.line, entry.what, entry.outcome) for entry in entries]


@contextlib.asynccontextmanager
async def stage(
    view: str,
    *,
    second: str = "worker-1",
    mark: Mark = "",
    readonly: bool = False,
    size: tuple[int, int] = (160, 48),
) -> AsyncIterator[Stage]:
    """``second`` is the other node whose engine is connected."""
    async with FakeServer("demo") as server, FakeServer(server.scene, node=second) as other:
        first, far = (SdkEngine(transport_for(EndpointSpec(f"unix://{one.socket_path}"))) for one in (server, other))
        cluster = EngineCluster(first, routes=DemoRoutes)
        session = Session(cluster=cluster, context="lab", mark=mark, readonly=readonly)
        app = DnetApp(session, FakeSessionFactory(), Keymap(actions_for(TABLES)), start=Location(view))
        async with app.run_test(size=size) as pilot:
            s = Stage(app, pilot, server)
            await s.see("registry-cache" if view == "containers" else "myoverlaynetwork")
            node = server.world.hosts[second].node_id
            cluster.add(node, far)
            await s.until(
                lambda: node in cluster.snapshot.links and cluster.snapshot.links[node].state is LinkState.LIVE,
                f"the engine of {second}",
            )
            yield s


async def test_a_networks_page_shows_the_alias_of_a_container_that_joins() -> None:
    async with stage("networks") as s:
        # GIVEN the page of a network, and a container list that omits aliases
        s.cursor("myoverlaynetwork")
        await s.press("d")
        await s.see("myoverlaynetwork › describe")
        # WHEN a container joins THEN its alias appears
        await s.line("docker network connect --alias layers myoverlaynetwork registry-cache")
        await s.see("registry-cache   manager-1   alias layers")


async def test_the_run_form_knows_the_addresses_of_load_balancers() -> None:
    async with stage("containers") as s:
        # GIVEN the address of another node's load balancer, which only that node reports
        address = s.server.world.balancers[s.network("myoverlaynetwork")["Id"], "worker-1"]
        await s.press("n")
        await s.see("Where it runs")
        form = s.app.workspace.page.form
        # WHEN the form asks for it THEN it is refused, and a free one is offered
        form.fill({"IMAGE": ("nginx",), "network": ("myoverlaynetwork",), "ip": (address,)})
        form.go("ip")
        await s.press("end")
        await s.see(f"Address already in use: {address} (the load balancer")
        await s.press("ctrl+o")
        # THEN it is not the first gap, which the load balancer of a node that is not connected has
        await s.see("probably free")
        assert form.view.text("ip") == "10.0.9.200"
        after_ip = form.spec.fields["network"].suggest(form.view, "name=myoverlaynetwork,ip=")
        assert after_ip[0].text == "name=myoverlaynetwork,ip=10.0.9.200"


async def test_container_is_connected_with_alias_and_ip_then_disconnected() -> None:
    async with stage("containers") as s:
        # GIVEN the cursor on a container
        await s.until(lambda: any(c.name == "registry-cache" for c in _containers(s)), "it")
        s.cursor("registry-cache")
        # WHEN a is pressed THEN joinable networks are offered, and the others are counted by reason
        await s.press("a")
        await s.see("Connect registry-cache to a network", "myoverlaynetwork  overlay", "not attachable")
        # WHEN one is taken, an alias typed, and the address left to choose
        await s.press("down", "tab")
        await s.see("Resulting interfaces", "automatic       myoverlaynetwork", "Can reach", "mysql and webapp1")
        await s.press("tab")
        await s.type("cache")
        await s.see("✓ free", "Reachable from", "as cache")
        await s.press("tab")
        # THEN free addresses are offered, and a used one names its owner
        await s.see("probably free", "10.0.9.200", "in use: the load balancer on worker-1")
        await s.type("10.0.9.200")
        await s.see("docker network connect --alias cache --ip 10.0.9.200 myoverlaynetwork registry-cache")
        # WHEN it is done THEN there is no prompt, and it is on it
        await s.press("enter")
        await s.see("registry-cache connected to myoverlaynetwork")
        end = s.endpoints("manager-1", "registry-cache")["myoverlaynetwork"]
        assert (end["IPAddress"], end["Aliases"]) == ("10.0.9.200", ["cache"])
        # WHEN it is detached among its networks
        s.app.workspace.go(Location("networks", (_key(s, "registry-cache"),)))
        await s.until(lambda: "10.0.9.0/24" in screen_text(s.app), "its networks")
        s.cursor("myoverlaynetwork")
        await s.press("ctrl+d")
        # THEN the prompt says what breaks, and shows the undo command
        await s.see(
            "Disconnect registry-cache from myoverlaynetwork?", "loses its address 10.0.9.200 and the name cache"
        )
        await s.press("d")
        await s.see("gateway     stays bridge", "docker network connect --alias cache myoverlaynetwork registry-cache")
        await s.press("y")
        await s.see("registry-cache disconnected from myoverlaynetwork")
        assert "myoverlaynetwork" not in s.endpoints("manager-1", "registry-cache")
        assert [outcome for _, _, outcome in s.journal()] == ["done", "done"]


async def test_selected_network_stays_selected_when_nodes_respond() -> None:
    async with stage("containers") as s:
        await s.until(lambda: any(c.name == "registry-cache" for c in _containers(s)), "it")
        s.cursor("registry-cache")
        await s.press("a")
        await s.see("myoverlaynetwork  overlay")
        # GIVEN a network selected in the list
        await s.press("down")
        # WHEN the nodes respond THEN tab takes it anyway
        await s.app.workspace.dialog.content._load_endpoints()
        await s.press("tab")
        await s.see("docker network connect myoverlaynetwork registry-cache")


async def test_address_in_use_reopens_the_dialog_with_the_next_free_one() -> None:
    async with stage("containers") as s:
        await s.until(lambda: any(c.name == "registry-cache" for c in _containers(s)), "it")
        s.cursor("registry-cache")
        await s.press("a")
        await s.see("myoverlaynetwork  overlay")
        await s.press("down", "tab", "tab", "tab")
        await s.see("probably free")
        # WHEN the address belongs to a load balancer on a node that was not queried
        await s.type("10.0.9.10")
        await s.press("enter")
        # THEN the dialog is there again as it was filled in, with the engine's refusal and another offer
        await s.see("Address already in use", "10.0.9.10", "10.0.9.200")
        assert "myoverlaynetwork" not in s.endpoints("manager-1", "registry-cache")
        # WHEN the suggestion is taken THEN it is done
        await s.press("ctrl+o", "enter")
        await s.see("registry-cache connected to myoverlaynetwork")
        assert s.endpoints("manager-1", "registry-cache")["myoverlaynetwork"]["IPAddress"] == "10.0.9.200"


async def test_remote_container_is_connected_through_its_own_engine() -> None:
    async with stage("containers", second="manager-2") as s:
        # GIVEN a container on another node
        name = "adminer"
        await s.until(lambda: any(c.name == name for c in _containers(s)), name)
        s.cursor(name)
        # WHEN it is connected from here
        await s.press("a")
        await s.see(f"Connect {name} to a network", "myoverlaynetwork  overlay", "on manager-2")
        await s.press("down", "tab", "enter")
        await s.see(f"{name} connected to myoverlaynetwork")
        # THEN the engine of its node has done it, and the journal says where
        assert "myoverlaynetwork" in s.endpoints("manager-2", name)
        assert s.journal()[-1][1].endswith("on manager-2")
        # WHEN it is detached by a typed line THEN it is found there too
        await s.until(
            lambda: any(c.name == name and len(c.networks) == 2 for c in _containers(s)), "its second network"
        )
        await s.line(f"docker network disconnect myoverlaynetwork {name}")
        await s.see(f"Disconnect {name} from myoverlaynetwork?")
        await s.press("y")
        await s.see(f"{name} disconnected from myoverlaynetwork")
        assert "myoverlaynetwork" not in s.endpoints("manager-2", name)


async def test_network_in_use_lists_its_users_and_detaches_by_number() -> None:
    async with stage("networks") as s:
        s.cursor("myoverlaynetwork")
        # WHEN it is to be removed
        await s.press("ctrl+d")
        # THEN all who hold it are named, and nothing was sent
        await s.see("The network is in use by 2 services. Nothing was removed.", "webapp1.3", "10.0.9.8")
        await s.see("mysql and webapp1 would lose connections", "not checked")
        assert s.journal() == []
        # WHEN a number is pressed THEN that one needs confirmation
        await s.press("2")
        await s.see("Update webapp1?")
        await s.press("d")
        await s.see("docker service update --network-rm myoverlaynetwork webapp1")
        await s.press("escape")
        await s.gone("Update webapp1?")
        assert s.network("myoverlaynetwork") is not None


async def test_every_user_of_a_network_can_be_selected() -> None:
    async with stage("networks") as s:
        # GIVEN twelve services on a network
        snapshot = _snapshot(s)
        network = next(one for one in snapshot.networks.values() if one.name == "myoverlaynetwork")
        attached = (ServiceNetwork(target=network.id),)
        services = {name: Service(id=name, name=name, networks=attached) for name in (f"web{n}" for n in range(10, 22))}
        result = Survey(replace(snapshot, services=services, tasks={}, containers={}))
        dialog = NetworkInUseDialog(s.app.clusters.current, network, result)
        # WHEN the cursor moves down to the last
        for _ in range(11):
            dialog.press("down", None)
        # THEN the button detaches that one
        assert dialog.buttons()[1].label == "Detach from web21"


async def test_unused_network_is_removed_after_its_plan_with_an_undo() -> None:
    async with stage("networks") as s:
        await s.line("docker network create --label team=shop --subnet 172.30.0.0/16 lonely")
        await s.until(lambda: any(n.name == "lonely" for n in _snapshot(s).networks.values()), "lonely")
        s.cursor("lonely")
        # WHEN it is removed THEN its plan comes first, with Cancel under the cursor
        await s.press("ctrl+d")
        await s.see("details and command", "Nothing uses lonely")
        await s.press("d")
        await s.see("--label team=shop lonely")
        await s.press("enter")
        await s.see("cancelled, nothing was sent")
        assert s.network("lonely", "manager-1") is not None
        await s.press("ctrl+d")
        await s.see("details and command")
        await s.press("tab", "enter")
        await s.until(lambda: s.network("lonely", "manager-1") is None, "its end")
        # THEN the journal has the line that makes it again
        undo = s.app.workspace.parts.change_flow.changer.journal.tail()[-1].undo
        assert "docker network create" in undo
        assert "--subnet 172.30.0.0/16" in undo


async def test_prune_removes_marked_networks_and_spares_stopped_containers() -> None:
    async with stage("networks") as s:
        # WHEN networks are pruned
        await s.line("prune")
        # THEN the networks to remove and to keep are listed with reasons
        await s.see("Prune networks", "build_default", "its compose project has no container", "worker-1")
        await s.see("report_default", "(stopped) needs it", "not checked")
        # THEN Cancel has the focus: enter does nothing
        await s.press("enter")
        await s.see("cancelled, nothing was sent")
        assert s.network("build_default", "worker-1") is not None
        # WHEN it is confirmed THEN it goes on its node, and what is needed stays
        await s.line("prune")
        await s.see("Prune networks", "y remove 1 network")
        await s.press("tab", "enter")
        await s.see("1 network removed: build_default.")
        assert s.network("build_default", "worker-1") is None
        assert s.network("report_default", "worker-1") is not None
        line = "docker -H ssh://worker-1 network rm build_default"
        assert s.journal() == [(line, "network build_default on worker-1", "done")]


async def test_a_long_prune_list_follows_the_cursor_and_still_scrolls() -> None:
    async with stage("networks", size=(160, 30)) as s:
        for number in range(30):
            add_local_network(s.server.world, s.server.world.hosts["worker-1"], f"spare-{number:02}")
        await s.line("prune")
        await s.see("Prune networks", "spare-00")
        await s.press(*["down"] * 30)
        await s.see("] spare-29")
        await s.press("d", "end")
        await s.see("report_default")


async def test_prune_in_production_requires_typed_confirmation() -> None:
    async with stage("networks", mark="production") as s:
        await s.line("prune")
        await s.see("PRODUCTION", "Type prune to continue")
        # WHEN the button is pressed before THEN it says so, and nothing goes
        await s.press("tab", "enter")
        await s.see('type "prune" to confirm')
        await s.type("prune")
        await s.press("enter")
        await s.see("1 network removed: build_default.")


async def test_a_read_only_session_connects_removes_and_prunes_nothing() -> None:
    async with stage("networks", readonly=True) as s:
        s.cursor("myoverlaynetwork")
        for keys in (("a",), ("ctrl+d",), ("n",)):
            await s.press(*keys)
            await s.until(lambda: "only" in screen_text(s.app).splitlines()[-2] + _toast(s), "why not")
            await s.press("escape")
        assert s.app.workspace.dialog.content is None
        assert s.journal() == []


async def test_overlay_is_created_after_its_subnet_is_fixed() -> None:
    async with stage("networks") as s:
        # GIVEN the form of a new network
        await s.press("n")
        await s.see("new network", "Subnets in use", "10.20.0.0/16")
        await s.type("shop")
        await s.press("tab", "tab")
        await s.see("containers across all nodes")
        # WHEN a subnet is typed that the nodes themselves are on
        await s.type("10.20.0.0/16")
        await s.see("nodes would lose contact", "10.20.0.0/16 vs. subnets in use", "down, skipped")
        # THEN it cannot be created, and the suggestion fixes it
        await s.press("ctrl+s")
        assert s.network("shop") is None
        await s.press("ctrl+o")
        await s.see("253 addresses")
        await s.press("ctrl+s")
        await s.until(lambda: s.network("shop") is not None, "the network")
        network = s.network("shop")
        assert network is not None
        assert network["Driver"] == "overlay"
        # THEN the list is shown with it under the cursor
        await s.until(lambda: s.app.workspace.location.view == "networks", "the list")


def _snapshot(s: Stage) -> Any:
    return s.app.workspace.session.cluster.snapshot


def _containers(s: Stage) -> Any:
    return _snapshot(s).containers.values()


def _key(s: Stage, name: str) -> Any:
    return next(c.key for c in _snapshot(s).containers.values() if c.name == name)


def _toast(s: Stage) -> str:
    return screen_text(s.app)


async def test_bridge_is_created_on_the_chosen_node() -> None:
    async with stage("networks") as s:
        await s.press("n")
        await s.see("Name is required")
        await s.type("far_net")
        # WHEN the bridge driver is chosen, and the other node in the last field
        await s.press("tab", "b", "shift+tab")
        await s.press("shift+tab", "shift+tab")
        await s.see("2 choices")
        await s.press("right", "ctrl+s")
        # THEN it is created on that node, and not on this one
        await s.until(lambda: s.network("far_net", "worker-1") is not None, "the network on worker-1")
        assert s.network("far_net", "manager-1") is None


async def test_stale_endpoint_is_disconnected_by_force() -> None:
    async with stage("networks") as s:
        # GIVEN an endpoint without its container
        network = s.network("myoverlaynetwork")
        assert network is not None
        end = {"Name": "ghost", "EndpointID": "e" * 64, "MacAddress": "", "IPv4Address": "10.0.9.77/24"}
        host = s.server.world.hosts["manager-1"]
        stale_endpoints(host, network)["f" * 64] = {**end, "IPv6Address": ""}
        # WHEN the network is to be removed THEN the endpoint is listed as stale, and force-disconnected
        s.cursor("myoverlaynetwork")
        await s.press("ctrl+d")
        await s.see(
            "and 1 stale endpoint. Nothing was removed.", "ghost", "stale", "safe to remove: its container is gone"
        )
        await s.press("3")
        await s.see("y disconnect")
        await s.press("d")
        await s.see("docker network disconnect --force myoverlaynetwork")
        await s.press("y")
        await s.until(lambda: not stale_endpoints(host, network), "the end of what was left")


async def test_pasted_connect_command_fills_the_connect_form() -> None:
    async with stage("networks", second="manager-2") as s:
        await s.press("n")
        await s.see("Name is required")
        # WHEN a docker command that connects a container of another node is pasted into any form
        s.app.main.on_paste(events.Paste("docker network connect --alias adm --ip 10.0.9.99 myoverlaynetwork adminer"))
        # THEN the form of that verb is filled in, and done on the node of the container
        await s.see("connect a container", "10.0.9.99", "Resulting interfaces")
        await s.until(lambda: ", using the names adm" in screen_text(s.app), "the alias")
        await s.press("ctrl+s")
        await s.until(lambda: "myoverlaynetwork" in s.endpoints("manager-2", "adminer"), "the endpoint")
        assert s.endpoints("manager-2", "adminer")["myoverlaynetwork"]["Aliases"] == ["adm"]
        await s.until(lambda: s.app.workspace.location.view == "endpoints", "its endpoints")


async def test_address_count_follows_connect_and_disconnect() -> None:
    # GIVEN the list of networks with a new one, where no list of containers was shown before
    async with stage("networks") as s:

        async def used(count: str) -> None:
            def shown() -> bool:
                return any(" quay  " in row and f" {count} of " in row for row in screen_text(s.app).split("\n"))

            await s.until(shown, f"{count} used")

        await s.line("network create quay")
        await used("0")
        # WHEN a container is connected THEN its address is counted
        await s.line("network connect quay cert-watcher")
        await used("1")
        # WHEN it is disconnected THEN the network is updated too
        await s.line("network disconnect quay cert-watcher")
        await s.see("Disconnect cert-watcher from quay?", "loses its address")
        await s.press("y")
        await used("0")


async def test_container_is_disconnected_from_its_menu() -> None:
    async with stage("containers") as s:
        # GIVEN a container on two networks
        await s.until(lambda: any(c.name == "registry-cache" for c in _containers(s)), "it")
        await s.line("docker network connect myoverlaynetwork registry-cache")
        await s.see("registry-cache connected to myoverlaynetwork")
        await s.until(lambda: any(c.name == "registry-cache" and c.networks[1:] for c in _containers(s)), "both")
        s.cursor("registry-cache")
        # WHEN the menu's first match is run, and a network is chosen
        await s.press("ctrl+p", *"disconnect", "enter")
        await s.see("Disconnect registry-cache from a network")
        await s.press(*"myo", "enter")
        await s.see("Disconnect registry-cache from myoverlaynetwork?")
        await s.press("y")
        # THEN it leaves that network, and the list of its networks shows the key
        await s.see("registry-cache disconnected from myoverlaynetwork")
        s.app.workspace.go(Location("networks", (_key(s, "registry-cache"),)))
        await s.see("^d disconnect")


async def test_the_edit_form_closes_when_its_procedure_starts() -> None:
    async with stage("networks", size=(80, 24)) as s:
        # GIVEN an edited overlay
        s.cursor("myoverlaynetwork")
        await s.see("n new  a connect  e edit")
        await s.press("E")
        await s.see("it is recreated under its name")
        await s.type("1400")
        await s.see("containers get 1350")
        # WHEN its plan is confirmed THEN the list is behind the procedure's dialog
        await s.press("ctrl+s")
        await s.see("default → 1400")
        await s.press("y")
        await s.until(lambda: s.app.workspace.location.view == "networks", "the list")
