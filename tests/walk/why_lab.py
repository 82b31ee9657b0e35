"""Checks a ``ServiceFault`` on a real swarm. Each ``why`` starts Python, so most waiting is done on the Engine API."""

import json
import os
import re
import time

from backends.change.line import parse_line
from backends.change.request import Request
from backends.model.task import CANCELLED
from backends.state.slots import SETTLING
from tests.evidence.plugin import diagnose, recorded
from tests.lab import lab as labs
from tests.lab.node import CommandError
from tests.lab.spec import LabSpec, NodeSpec
from tests.walk.fix_lab import CLEAN_UP, IPVS_TABLE, confirmed, run_steps
from tests.walk.packet_faults import OUT, M, W
from tests.walk.packet_lab import Bench
from tests.walk.test_headless_walk import objects

_TIMEOUT = float(os.environ.get("DNET_WHY_TIMEOUT", "150"))
#: Seconds between API calls, and for which the tasks must stay the same.
_POLL, _STEADY = 0.4, 3.0
#: Seconds after which a fix that has not worked yet may have met a race in Docker.
_SUSPICIOUS = 20.0
#: A command that may start a task without its data is only advice.
_CONDITIONAL = r"Only then run(?: on (\S+))?: (.+)"
_COMMAND = r"""(?:'[^']*'|"[^"]*"|\\.|[^;&])+"""


class FaultLab:
    """Keeps its swarm from one fault to the next, unless a check fails or a fault damages it."""

    def __init__(self):
        self._bench = None

    def check(self, fault):
        if has_own_swarm := fault.nodes or IPVS_TABLE in fault.needs:
            self.close()
        self._bench, is_clean = self._bench or _start(fault), False
        try:
            _check(self._bench, fault)
            if not (fault.damages or has_own_swarm):
                _clean_up(self._bench, fault)
                is_clean = True
        except Exception:
            print(_tasks_text(self._bench))
            print(self._bench.run(M, "timeout 5 docker service logs --tail 3 xapp 2>&1", check=False))
            run_steps(self._bench, fault.undo, must_work=False)  # a sysctl outlasts the swarm
            raise
        finally:
            if not is_clean:
                self.close()

    def close(self):
        bench, self._bench = self._bench, None
        if bench:
            bench.lab.down()


def _start(fault):
    worker = NodeSpec(W, engine=os.environ.get("DNET_WHY_ENGINE", "current"))
    nodes = (NodeSpec(M, role="manager"), worker, NodeSpec(OUT, role="none", engine=False, ssh=False), *fault.nodes)
    lab = labs.up(
        LabSpec(f"why-{os.getpid()}", nodes, sample=False, nat=IPVS_TABLE not in fault.needs), owner=os.getpid()
    )
    for node in lab.engines:
        node.add_systemctl()
    return Bench(lab)


def _clean_up(bench, fault):
    run_steps(bench, fault.undo, must_work=False)
    for kind in ("services", "secrets", "configs"):
        for one in _get(bench, kind):
            bench.lab.manager.api("DELETE", f"/{kind}/{one['ID']}")
    run_steps(bench, (W, "docker ps -aq -f name=^x | xargs -r docker rm -f", M, CLEAN_UP), must_work=False)


def _check(bench, fault):
    def is_explained(code, report):
        assert not report.get("confirmed") or report["cause"] == fault.cause, json.dumps(report, indent=1)
        if any("No such container" in text for text in report.get("unchecked", ())):
            return False  # on a busy machine, Swarm may delete the task before its files are read
        return (code, report.get("cause"), report.get("confirmed")) == (fault.code, fault.cause, fault.confirmed)

    # GIVEN a fault WHEN it is diagnosed THEN its cause has a fix
    run_steps(bench, fault.inject)
    _await_symptom(bench)
    report = _why(bench, fault.name, is_explained)
    print(json.dumps(report, indent=1, ensure_ascii=False))
    assert fault.says in report["message"]
    assert fault.fix in (report["fix"] or report["advice"])
    alone = _why(bench, fault.name, lambda code, _: code == fault.code, ssh=False)
    print("alone:", alone["message"], "|", alone["fix"])
    assert alone["cause"] == (fault.alone or fault.cause)
    # WHEN the fix is run
    report = alone if fault.fixed_alone else report
    node, fix, retry = report["fix_on"], report["fix"], report.get("retry", "")
    if not fix and (advised := re.search(_CONDITIONAL, report["advice"])):
        node, fix = advised.groups()
    if fault.other_fix:
        (line,) = (line for line in report["evidence"] if fault.other_fix in line)
        fix = line.removeprefix("another fix: ").partition("  # ")[0]
    for placeholder, value in fault.values:
        fix = fix.replace(placeholder, value)
    for command in map(str.strip, re.findall(_COMMAND, f"{fix}; {retry}")):
        # A node outside the swarm is out of dnet-tui's reach, and it runs docker exec in a shell on the node.
        if re.match("dnet-tui |docker (?!swarm join|exec )", command):
            assert isinstance(parsed := parse_line(command), Request), (command, parsed)
    fix, retry = (confirmed(line) for line in (fix, retry))
    run_steps(bench, fault.by_hand)
    _run_fix(bench, node or M, fix)
    run_steps(bench, retry)
    # THEN Docker and ``why`` agree that it is healthy, and it stays so
    working = _await_steady(bench)
    _why(bench, fault.name, _is_repaired, pause=SETTLING / 2 - 2)
    assert _working(bench) == working, "the tasks did not last"
    run_steps(bench, fault.proof or ())


def _is_repaired(code, report):
    """Many of these services publish a port, and only sleep."""
    return (code, report.get("cause") or "") in ((0, ""), (1, "port-closed"))


def _run_fix(bench, node, fix):
    """Resumes an update that paused only because a busy engine cancelled the start of a task."""
    try:
        bench.lab.nodes[node].run("sh", "-ec", fix, timeout=_TIMEOUT)
    except CommandError as error:
        paused = re.search(r"update paused due to .* task (\w+)", str(error))
        if not paused or CANCELLED not in (task := _get(bench, f"tasks/{paused[1]}"))["Status"].get("Err", ""):
            raise
        _run_fix(bench, M, f"docker service update --force {task['ServiceID']}")


def _why(bench, name, is_done, *, ssh=True, pause=3):
    """Repeats ``why``, less and less often, until ``is_done`` accepts its exit code and diagnosis."""
    deadline, kept = time.monotonic() + _TIMEOUT, len(recorded)
    environment = {"DNET_TUI_SSH": str(ssh).lower(), "PYTHONDONTWRITEBYTECODE": ""}
    while True:
        done = diagnose(bench.lab, "why", "--json", "--timeout", "60", *name.split(), **environment)
        assert b"Traceback" not in done.stderr, done.stderr.decode()
        assert b"internal error" not in done.stdout, done.stdout.decode()
        report = next((one for one in objects(done) if name in ("", one.get("name"))), {})
        if is_done(done.returncode, report):
            return report
        del recorded[kept:]
        assert time.monotonic() < deadline, f"exit code {done.returncode}: {(done.stdout + done.stderr).decode()}"
        time.sleep(pause)
        pause += pause < 7


def _get(bench, path):
    return bench.lab.manager.api("GET", f"/{path}")


def _tasks(bench, service):
    return [task for task in _get(bench, "tasks") if task["ServiceID"] == service["ID"]]


def _tasks_text(bench):
    return bench.run(M, "docker node ls; docker service ps --no-trunc $(docker service ls -q)", check=False)


def _await_symptom(bench):
    """Returns when a task has an error, or at the latest when one would have: many faults cause none."""
    services, deadline = {one["ID"] for one in _get(bench, "services")}, time.monotonic() + 6
    while services and time.monotonic() < deadline:
        time.sleep(_POLL)
        if any(task["Status"].get("Err") for task in _get(bench, "tasks") if task["ServiceID"] in services):
            return


def _replicas(bench, service):
    """Returns the newest task's ID for each replica, or ``None`` unless all run or, where they may, have completed."""
    spec, (mode, options) = service["Spec"], *service["Spec"]["Mode"].items()
    may_end = spec["TaskTemplate"].get("RestartPolicy", {}).get("Condition", "any") != "any"
    good = {"complete"} if "Job" in mode else {"running", "complete"} if may_end else {"running"}
    tasks = sorted(_tasks(bench, service), key=lambda task: task["CreatedAt"])
    newest = {task["NodeID"] if "Global" in mode else task.get("Slot"): task for task in tasks}.values()
    states = {task["ID"]: task["Status"]["State"] for task in newest if task["DesiredState"] != "remove"}
    ids = {id for id, state in states.items() if state in good}
    wanted = options.get("Replicas", options.get("TotalCompletions", len(states) or 1))
    is_updated = service.get("UpdateStatus", {}).get("State", "completed").endswith("completed")
    return ids if is_updated and len(ids) == wanted else None


def _working(bench):
    """Returns the tasks of each service, or ``None`` unless all services (without any: all nodes) are well."""
    nodes = {(node["Status"]["State"], node["Spec"]["Availability"]) for node in _get(bench, "nodes")}
    tasks = {service["ID"]: _replicas(bench, service) for service in _get(bench, "services")}
    return tasks if None not in tasks.values() and (tasks or nodes == {("ready", "active")}) else None


def _await_steady(bench):
    before, since = None, time.monotonic()
    deadline, next_repair = since + _TIMEOUT, since + _SUSPICIOUS
    while True:
        if (working := _working(bench)) is None or working != before:
            assert time.monotonic() < deadline, "Docker does not show all replicas and nodes as working"
            if time.monotonic() > next_repair:
                bench.lab.nodes[W].kill_disconnected_tasks()
                next_repair += _SUSPICIOUS
            before, since = working, time.monotonic()
        elif time.monotonic() - since >= _STEADY:
            return working
        time.sleep(_POLL)
