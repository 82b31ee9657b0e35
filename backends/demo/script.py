"""Keeps the simulated swarm busy: a crash loop, repeated rollouts, flapping health checks and user edits."""

from __future__ import annotations

from collections.abc import Callable

from backends.demo import container_ops
from backends.demo.engine_json import Obj, copied, equivalent
from backends.demo.make.storage import add_config
from backends.demo.make.task import set_state
from backends.demo.scenario import Scene
from backends.demo.swarm import cluster
from backends.demo.world import FakeHost


def start(scene: Scene) -> None:
    """Starts the scripted activity in the simulated swarm, such as crashing tasks and a rolling update."""
    activity = DemoActivity(scene)
    activity.after(0.8, activity.crash_loop)
    activity.after(3.0, activity.resume_rollout)
    activity.every(11.0, activity.probes)
    activity.every(23.0, activity.visitor)
    activity.every(41.0, activity.labels)
    activity.every(67.0, activity.temporary_config)
    activity.every(1.0, activity.restart_rollout)


class DemoActivity:
    """Scripted activity in the simulated swarm, such as crashing tasks; deterministic for a given seed."""

    def __init__(self, scene: Scene) -> None:
        self.scene = scene
        self.world = scene.world
        self._since_rollout = 0
        self._round = 0
        self.after = scene.world.schedule.after

    def every(self, period: float, step: Callable[[], None]) -> None:

        def again() -> None:
            step()
            self.after(period, again)

        self.after(period, again)

    def crash_loop(self) -> None:
        """Makes the tasks of the simulated service ``shop_worker`` fail about every eight seconds."""
        service = self.world.get("service", "shop_worker")
        if service is None:
            return
        for task in self.world.tasks_of(service["ID"]):
            state, desired = task["Status"]["State"], task["DesiredState"]
            if desired == "running" and state == "failed":
                self.scene.orchestrator.restart(task)
            elif state in ("starting", "ready") and desired in ("running", "ready"):
                self.after(self.world.random.uniform(0.5, 4.0), lambda t=task: self.scene.orchestrator.wake(t))  # type: ignore[misc]

    def resume_rollout(self) -> None:
        """Continues the rolling update of the simulated service ``shop_api``.

        When the demo starts, the update has reached the service's fourth replica.
        """
        service = self.world.get("service", "shop_api")
        if service is None:
            return
        template = service["Spec"]["TaskTemplate"]
        live = [t for t in self.world.tasks_of(service["ID"]) if t["DesiredState"] == "running"]
        for task in live:
            if task["Slot"] == 4 and task["Status"]["State"] == "starting":
                set_state(self.world, task, "running")
            elif task["Slot"] == 4:
                self.scene.orchestrator.end(task)
        rest = sorted(
            (t for t in live if not equivalent(t["Spec"], template) and t["Slot"] > 4), key=lambda t: t["Slot"]
        )
        self.scene.rollouts.start(service, pending=rest)

    def restart_rollout(self) -> None:
        """Rolls out the previous spec of ``shop_api`` if no update has run for a minute. Called every second."""
        service = self.world.get("service", "shop_api")
        if service is None or (service.get("UpdateStatus") or {}).get("State") == "updating":
            self._since_rollout = 0
            return
        self._since_rollout += 1
        if self._since_rollout >= 60 and service.get("PreviousSpec"):
            self._since_rollout = 0
            spec = copied(service["PreviousSpec"])
            spec["Mode"] = copied(service["Spec"]["Mode"])
            self.scene.rollouts.update(service, spec)

    def _checked(self, host: FakeHost) -> list[Obj]:
        return [c for c in host.containers.values() if c["State"]["Status"] == "running" and "Health" in c["State"]]

    def probes(self) -> None:
        """Emits the exec events of routine health checks, which the UI's event list should hide."""
        for host in self.world.hosts.values():
            # One that was paused comes first, since only a check makes it healthy again.
            checked = sorted(self._checked(host), key=lambda each: each["State"]["Health"]["Status"] != "unhealthy")
            for container in checked[:2]:
                container_ops.probe(self.world, host, container)

    def visitor(self) -> None:
        """Generates Docker events for the demo's standalone container ``toolbox``.

        One call restarts the container. The next call briefly connects it to an overlay network, and so on in turn.
        """
        self._round += 1
        host = self.world.hosts["manager-1"]
        container = next((c for c in host.containers.values() if c["Name"] == "/toolbox"), None)
        network = self.world.get("network", "myoverlaynetwork")
        if container is None or network is None or not container["State"]["Running"]:
            return
        if self._round % 2:
            container_ops.stop(self.world, host, container)
            self.after(2.0, lambda: container_ops.start(self.world, host, container))
            return
        if "myoverlaynetwork" not in container["NetworkSettings"]["Networks"]:
            container_ops.connect(self.world, host, network, container, {})

            def disconnect() -> None:
                if "myoverlaynetwork" in container["NetworkSettings"]["Networks"]:
                    container_ops.disconnect(self.world, host, network, container)

            self.after(9.0, disconnect)

    def labels(self) -> None:
        """Toggles the label ``maintenance`` on the node ``manager-2``."""
        node = self.world.nodes.get(self.world.hosts["manager-2"].node_id)
        if node is None:
            return
        spec = copied(node["Spec"])
        if spec["Labels"].pop("maintenance", None) is None:
            spec["Labels"]["maintenance"] = "planned"
        cluster.update_node(self.world, self.scene.orchestrator, node, spec)

    def temporary_config(self) -> None:
        """Creates a swarm config and removes it 30 seconds later."""
        name = f"shop_nginx_v{3 + self._round}"
        if self.world.get("config", name):
            return
        config = add_config(self.world, name, "server { listen 8080; }\n", stack="shop")
        self.world.emit_swarm("config", "create", config["ID"], {"name": name})

        def remove() -> None:
            if self.world.configs.pop(config["ID"], None) is not None:
                self.world.touch("config", config["ID"])
                self.world.emit_swarm("config", "remove", config["ID"], {"name": name})

        self.after(30.0, remove)
