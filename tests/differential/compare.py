"""Compares a prediction, as ``plan --json`` prints it, with the difference between two inventories."""

from __future__ import annotations

import re
from collections import Counter
from typing import NamedTuple

from backends.model.guard import GUARD_LABEL
from backends.model.storage import short_name
from tests.differential.inventory import TASK_LABEL, Inventory, is_active, is_rejected

_ENDS_TASK = ("stop", "replace", "move", "evict", "renew")
_NEW_TASK = ("start", "replace", "move", "evict", "renew")
#: Rejections of one service after one command that show a loop.
_LOOP = 15
_GENERATED = re.compile(r"[0-9a-f]{64}")


class Fact(NamedTuple):
    """Something that happened, or is predicted. An empty node is the swarm, or any node in a prediction."""

    action: str
    kind: str
    name: str
    node: str = ""


def mismatches(effects, before: Inventory, after: Inventory, *, complete=True):
    """Returns unpredicted changes and, if the command was ``complete``, predictions that did not come true."""
    observed = list(_observed(before, after))
    predicted = [(fact, effect) for effect in effects for fact in _promised(effect, before)]
    problems = [f"not predicted: {fact}" for fact in observed if not any(_covers(p, fact) for p, _ in predicted)]
    if complete:
        problems += [
            f"did not happen: {fact}"
            for fact, effect in predicted
            if effect["certain"] and not _is_optional(fact, effect) and not any(_covers(fact, o) for o in observed)
        ]
    problems += [*_data_left_behind(effects, before, after), *_outages(effects, before, after)]
    return problems + list(_new_tasks(effects, before, after, complete)) + list(_risk(effects, observed, before))


def unannounced_guards(facts, before: Inventory, after: Inventory):
    """A plan names the volumes that get a guard container in its rows ``guards`` and ``old copy``, not as effects."""

    def guarded(inventory):
        guards = (each for each in inventory.containers.values() if GUARD_LABEL in each["Labels"])
        return {name for guard in guards for name in guard["Mounts"]}

    row = " ".join(text for label, text in facts if label in ("guards", "old copy"))
    new = guarded(after) - guarded(before)
    return [f"not announced: a guard of {name}" for name in new if short_name(name) not in row]


def not_sent(effect):
    """What remains of an effect of a request that was never sent.

    Its service must be left alone. The rest may happen, since the last request carries the side effects of all.
    """
    return [] if effect["kind"] == "service" else [effect | {"certain": False}]


def warned_of_rejections(effects):
    return {effect["owner"] for effect in effects if effect["action"] in ("overcommit", "renew")}


def rejection_loops(warned, before: Inventory, after: Inventory, rejected):
    """IDs of the services whose tasks the swarm keeps rejecting, as a plan has ``warned``."""
    counts = Counter(service for id, service in rejected.items() if id not in before.tasks)
    return [id for id, service in after.services.items() if counts[id] >= _LOOP and service["Spec"]["Name"] in warned]


def _covers(predicted, observed):
    same = predicted[:2] == observed[:2] and predicted.node in ("", observed.node)
    pattern = r"\d+".join(map(re.escape, predicted.name.split("{{.Task.Slot}}")))
    return same and (predicted.name == "*" or bool(re.fullmatch(pattern, observed.name)))


def _is_optional(fact, effect):
    """A delayed removal may come at once; a field may have changed between two spellings of its zero value."""
    return fact.action == ("remove" if effect["delayed"] else "release") or fact.name.endswith((".Init", ".Isolation"))


def _promised(effect, before):
    action, kind, name, node = effect["action"], effect["kind"], effect["name"], effect["node"]
    if (kind, name) == ("network", "ingress"):
        return  # of a new swarm, which the lab's manager does not see
    if kind == "task":
        task = before.tasks.get(effect["id"])
        if task is not None and action in _ENDS_TASK and is_active(task):
            yield Fact("end", "task", effect["id"])
        if task is not None:
            yield Fact("remove", "task", effect["id"])
    elif action == "change":
        yield from (Fact("change", kind, f"{name} {path}") for path in effect["fields"])
    elif action in ("connect", "disconnect"):
        yield Fact(action, kind, f"{name} {effect['fields'][0].removeprefix('NetworkSettings.Networks.')}", node)
    elif (action, kind) == ("create", "volume") and not name:
        yield Fact(action, kind, f"{effect['owner']}:{effect['path']}" if effect["path"] else "*", node)
    elif (action, kind) == ("remove", "volume") and effect["owner"]:
        yield from (Fact(step, kind, name, node) for step in ("release", "remove"))
    elif (action, kind) == ("remove", "image"):
        yield Fact(action, kind, effect["id"], node)
    elif action == "pull":
        yield Fact("tag", kind, name, node)
    elif kind == "container" and TASK_LABEL in before.containers.get((node, effect["id"]), {}).get("Labels", ()):
        yield from [Fact(action, kind, name, node)] * (action in ("pause", "unpause"))  # else its task shows it
    elif action in ("create", "remove", "start", "stop", "restart", "pause", "unpause", "tag", "untag", "rotate"):
        if (kind, action) not in _NOT_IN_INVENTORY:
            yield Fact(action, kind, name, node)
    elif action in ("join", "leave"):
        yield Fact(action, kind, "", node)


#: Effects that only show through others: tasks, membership.
_NOT_IN_INVENTORY = {
    *(("service", action) for action in ("stop", "restart")),
    *(("swarm", action) for action in ("create", "remove")),
    *(("build cache", "remove"), ("previous spec", "remove")),
}


def _leaves(value, prefix=""):
    if isinstance(value, dict):
        return {k: v for key in value for k, v in _leaves(value[key], f"{prefix}{key}.").items()}
    return {prefix[:-1]: value} if value else {}


def _changed(kind, name, before, after):
    old, new = _leaves(before), _leaves(after)
    return [Fact("change", kind, f"{name} {path}") for path in {*old, *new} if old.get(path) != new.get(path)]


def _observed(before, after):
    for node, state in after.membership.items():
        if state != (was := before.membership[node]):
            yield Fact("start" if was == "locked" else "join" if state == "active" else "leave", "swarm", "", node)
    if before.swarm and after.swarm:
        yield from _of_swarm(before, after)
    yield from _of_containers(before, after)
    yield from _of_volumes(before, after)
    for old, new, action in ((before, after, "remove"), (after, before, "create")):
        for (node, id), name in old.networks.items():
            if (node, id) not in new.networks and (node or (before.swarm and after.swarm)):
                yield Fact(action, "network", name, node)
    for old, new, action in ((before, after, "untag"), (after, before, "tag")):
        for (node, id), tags in old.images.items():
            yield from (Fact(action, "image", tag, node) for tag in tags if tag not in new.images.get((node, id), ()))
    yield from (Fact("remove", "image", id, node) for node, id in before.images.keys() - after.images.keys())


def _of_swarm(before, after):
    yield from _changed("swarm", "", before.swarm["Spec"], after.swarm["Spec"])
    for name in ("worker join token", "manager join token", "root certificate", "unlock key"):
        if before.swarm[name] and after.swarm[name] and before.swarm[name] != after.swarm[name]:
            yield Fact("rotate", "swarm", name)
    for kind in ("service", "secret", "config", "node"):
        old, new = getattr(before, f"{kind}s"), getattr(after, f"{kind}s")
        for id, each in (old | new).items():
            name = each["Description"]["Hostname"] if kind == "node" else each["Spec"]["Name"]
            if id in old and id in new:
                yield from _changed(kind, name, old[id]["Spec"], new[id]["Spec"])
            elif id in old:
                yield Fact("remove", kind, name)
            else:
                yield Fact("join", "swarm", "", name) if kind == "node" else Fact("create", kind, name)
    for id, task in before.tasks.items():
        if _was_ended(task, after):
            yield Fact("end", "task", id)
        if id not in after.tasks:
            yield Fact("remove", "task", id)


def _of_containers(before, after):
    for (node, id), container in (after.containers | before.containers).items():
        old, new, name = before.containers.get((node, id)), after.containers.get((node, id)), container["Name"]
        was, now = (each["State"] if each else "" for each in (old, new))
        if {was, now} == {"running", "paused"} and old.get("StartedAt") == new.get("StartedAt"):
            yield Fact("pause" if now == "paused" else "unpause", "container", name, node)
        if TASK_LABEL in container["Labels"] or GUARD_LABEL in container["Labels"]:  # see unannounced_guards
            continue
        ran, runs = was in ("running", "paused"), now in ("running", "paused")
        if not old or not new:
            yield Fact("create" if new else "remove", "container", name, node)
        if ran != runs:
            yield Fact("start" if runs else "stop", "container", name, node)
        if old and new:
            if ran and runs and old["StartedAt"] != new["StartedAt"]:
                yield Fact("restart", "container", name, node)
            yield from _changed("container", name, *(_settings(each) for each in (old, new)))
            for first, second, action in ((old, new, "disconnect"), (new, old, "connect")):
                for network in set(first["Networks"]) - set(second["Networks"]):
                    yield Fact(action, "container", f"{name} {network}", node)


def _settings(container):
    # The restart policy is one field; the engine fills in OomKillDisable at the first start.
    host = container["HostConfig"] | {"RestartPolicy": str(container["HostConfig"]["RestartPolicy"])}
    return {"Name": container["Name"], "HostConfig": host}


def _of_volumes(before, after):
    yield from (Fact("remove", "volume", name, node) for node, name in before.volumes.keys() - after.volumes.keys())
    yield from (Fact("remove", "volume", name, node) for node, name in after.emptied)
    for node, name in after.volumes.keys() - before.volumes.keys():
        users = [c for (on, _), c in after.containers.items() if on == node and name in c["Mounts"]]
        if _GENERATED.fullmatch(name) and users:
            owner = users[0]["Labels"].get("com.docker.swarm.service.name", users[0]["Name"])
            name = f"{owner}:{users[0]['Mounts'][name]}"
        yield Fact("create", "volume", name, node)
    # The anonymous volume of a task that has ended, or has a successor, is still there and never used again.
    slots = {_slot(task) for id, task in after.tasks.items() if id not in before.tasks}
    newest = {_slot(task): id for id, task in sorted(before.tasks.items(), key=lambda pair: pair[1]["CreatedAt"])}
    for (node, id), container in before.containers.items():
        task = before.tasks.get(container["Labels"].get(TASK_LABEL))
        if task is None:
            continue
        ended = _was_ended(task, after)
        succeeded = (
            "JobIteration" not in task
            and _holds_its_slot(task)
            and newest[_slot(task)] == task["ID"]
            and _slot(task) in slots
        )
        for name in filter(_GENERATED.fullmatch, container["Mounts"]) if ended or succeeded else ():
            if (node, id) in after.containers or (node, name) not in after.volumes:
                yield Fact("release", "volume", name, node)


def _was_ended(task, after):
    """A pending task that finds a node and runs to completion was started, not ended."""
    now = after.tasks.get(task["ID"])
    if now is not None and (task["Status"]["State"], now["Status"]["State"]) == ("pending", "complete"):
        return False
    return is_active(task) and not (now is not None and is_active(now))


def _holds_its_slot(task):
    """It has ended, and its restart policy has left it at that."""
    condition, state = task["Spec"].get("RestartPolicy", {}).get("Condition"), task["Status"]["State"]
    return not is_active(task) and (condition == "none" or (condition, state) == ("on-failure", "complete"))


def _slot(task):
    return task["ServiceID"], task.get("Slot") or task.get("NodeID")


def _new_tasks(effects, before, after, complete):
    """New tasks are as many as predicted, and those that move go elsewhere."""
    if not (before.swarm and after.swarm):
        return
    new = [task for id, task in after.tasks.items() if id not in before.tasks]
    # A node may be written several times, and each time the swarm rejects the successor of what it rejected before.
    rejecting = warned_of_rejections(effects)
    again = Counter(after.service_of(task) for task in new if is_rejected(task))
    # So many successors of a service may stay pending, whichever they are.
    doubtful = Counter(effect["owner"] for effect in effects if effect["action"] == "evict" and not effect["certain"])
    started = Counter(after.service_of(task) for task in new)
    minimum, maximum = Counter(), Counter()
    for effect in effects:
        if effect["kind"] == "task" and effect["action"] in _NEW_TASK:
            minimum[effect["owner"]] += effect["count"] * (effect["certain"] and complete)
            maximum[effect["owner"]] += effect["count"]
            if effect["action"] in ("move", "evict") and effect["certain"] and complete:
                for task in (task for task in new if _slot(task) == _slot(before.tasks[effect["id"]])):
                    if is_rejected(task) and effect["owner"] in rejecting:
                        continue  # its own successor shows where the slot ends up
                    host = after.host(task.get("NodeID")) if task["Status"]["State"] != "pending" else ""
                    if effect["action"] == "move" and not host and doubtful[effect["owner"]] > 0:
                        doubtful[effect["owner"]] -= 1
                    elif host == effect["node"] or bool(host) != (effect["action"] == "move"):
                        yield f"{effect['action']} {effect['name']}: the new task is on {host or 'no node'}"
    for service in {*started, *minimum} - {""}:
        maximum[service] += again[service] if service in rejecting else 0
        if not minimum[service] <= started[service] <= maximum[service] and not maximum[""]:
            yield f"{started[service]} new tasks of {service}, predicted {minimum[service]} to {maximum[service]}"


def _named_volumes(task):
    mounts = task["Spec"].get("ContainerSpec", {}).get("Mounts", ())
    return {
        mount["Source"]
        for mount in mounts
        if mount["Type"] == "volume" and mount.get("Source") and not mount.get("ReadOnly")
    }


def _running(inventory):
    return [task for task in inventory.tasks.values() if task["Status"]["State"] == "running" and task.get("ServiceID")]


def _data_left_behind(effects, before, after):
    """A replica that ran before, or a service's first task, starts on a node that did not have its named volume."""
    warned = {(e["owner"].partition(".")[0], e["name"]) for e in effects if e["action"] == "abandon"}
    # The markers show whether a copy has the data.
    copied = {(e["node"], e["name"]) for e in effects if (e["action"], e["kind"]) == ("create", "volume")}
    for task in (task for task in _running(after) if task.get("Slot")):
        service, node = after.service_of(task), after.host(task["NodeID"])
        slot = [old for old in before.tasks.values() if _slot(old) == _slot(task)]
        ran = any(map(is_active, slot)) and any(
            old["Status"].get("ContainerStatus", {}).get("ContainerID") for old in slot
        )
        first = all(old["ServiceID"] != task["ServiceID"] for old in _running(before))
        for volume in _named_volumes(task) if ran or first else ():
            empty = (node, volume) not in before.volumes and volume in before.volumes.values()
            if empty and (service, volume) not in warned and (node, volume) not in copied:
                yield f"{service} started on {node} without the data in {volume}"


def _outages(effects, before, after):
    """A service that is left without a task counts as a loss, unless the plan says that this is uncertain."""
    left = {task.get("ServiceID") for task in after.tasks.values() if is_active(task)}
    doubtful = {e["owner"] for e in effects if e["action"] in _ENDS_TASK and not e["certain"]}
    for id in ({task["ServiceID"] for task in _running(before)} - left) & after.services.keys():
        name = after.services[id]["Spec"]["Name"]
        if name not in doubtful and all(effect["risk"] != "loses" for effect in effects):
            yield f"{name} lost its last task below the risk level loses"


def _risk(effects, observed, before):
    risks = {effect["risk"] for effect in effects}
    if (
        any(fact.kind == "volume" and fact.action in ("remove", "release") for fact in observed)
        and "loses" not in risks
    ):
        yield "data was lost below the risk level loses"
    renewed = {effect["id"] for effect in effects if effect["action"] == "renew"}
    never_ran = {id for id, task in before.tasks.items() if id in renewed and task["Status"]["State"] == "pending"}
    stopped = (f for f in observed if f.action in ("end", "stop", "restart", "pause") and f.name not in never_ran)
    if any(stopped) and not risks - {"none"}:
        yield "something stopped without confirmation"
