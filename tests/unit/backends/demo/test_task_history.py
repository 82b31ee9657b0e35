"""The simulated swarm's limit on old tasks."""

from backends.demo.swarm.orchestrator import Orchestrator
from tests.fake import FakeServer


async def test_old_task_is_removed_even_if_its_container_was_started_again() -> None:
    async with FakeServer("demo") as server:
        # GIVEN an old task whose container runs, and no room for history
        world = server.world
        task, (_, container) = next((one, at) for one in world.tasks.values() if (at := world.container_of(one)))
        task["DesiredState"], task["Status"]["State"], container["State"]["Running"] = "shutdown", "failed", True
        world.cluster["Spec"].setdefault("Orchestration", {})["TaskHistoryRetentionLimit"] = 0
        # WHEN the history is pruned THEN the task goes
        Orchestrator(world).prune_history(world.services[task["ServiceID"]], task.get("Slot", 0))
        assert task["ID"] not in world.tasks
