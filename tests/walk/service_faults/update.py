from backends.model.base import STOPPED_CONSTRAINT, STOPPED_LABEL
from tests.walk.packet_faults import M, W
from tests.walk.service_faults import ServiceFault
from tests.walk.service_faults.program import bound
from tests.walk.service_faults.scheduling import MOST_MEMORY

_SERVE = "serve xapp worker1"
_FORCE = "docker service update -d --force xapp"
_PORT = "-p published=8099,target=80,mode=host"
_POLITE = """$BOX sh -c 'trap "exit 0" TERM; sleep 999 & wait'"""
_DRAIN = """docker node update --availability drain worker1
until ! docker service ps --format '{{.CurrentState}}' xapp | grep -q Running; do sleep 1; done
docker node update --availability active worker1"""


def _start_first(options, says):
    inject = f"{_SERVE} --update-order start-first {options} $BOX; {_FORCE}"
    return ServiceFault(inject, "start-first-blocked", "--update-order stop-first", says)


FAULTS = {
    "own-port": _start_first(_PORT, "port 8099"),
    "own-port-global": _start_first(f"--mode global {_PORT}", "port 8099"),
    "own-memory": _start_first(MOST_MEMORY, "memory"),
    "own-place": _start_first("--replicas-max-per-node 1", "per node"),
    "slow-stop": ServiceFault(
        f"{_SERVE} --stop-grace-period 1h {_PORT} $BOX sleep 999; {_FORCE}", "slow-stop", "docker kill"
    ),
    "paused": ServiceFault(
        (
            *(M, f"{_SERVE} --replicas 2 --restart-delay 1s $BOX"),
            *(M, "docker service update -d --mount-add type=bind,src=/run/xdir,dst=/x xapp; has xapp Rejected"),
            *(W, "mkdir /run/xdir; sleep 40"),
        ),
        "update-paused",
        "docker service update xapp",
        undo=(W, "rmdir /run/xdir"),
    ),
    "one-shot": ServiceFault(
        f"app --replicas 3 --update-delay 8s --restart-condition none --update-monitor 20s $BOX sleep 4; "
        f"has xapp Running.*Running; {_FORCE}",
        "one-shot-update",
        "--update-failure-action continue",
    ),
    "clean-exit": ServiceFault(
        (
            M,
            f"{_SERVE} --restart-condition on-failure {_PORT} {_POLITE}",
            W,
            "sleep 36; docker stop -t 9 $(id_of xapp)",  # long enough to count as having worked
        ),
        "not-restarted",
        "--restart-condition any",
    ),
    "drain": ServiceFault(f"{_SERVE} --restart-condition none $BOX; {_DRAIN}", "not-restarted", "--restart-condition"),
    "attempts": ServiceFault(
        f"{_SERVE} --restart-max-attempts 1 $BOX; {_DRAIN}; has xapp Running.*Running; {_DRAIN}",
        "not-restarted",
        "--restart-max-attempts 0",
    ),
    "restart-delay": ServiceFault(
        (M, f"{_SERVE} --restart-delay 1h {_PORT} {_POLITE}", W, "sleep 11; docker stop -t 9 $(id_of xapp)"),
        "long-delay",
        "--restart-delay 5s",
        confirmed=False,
    ),
    "delay": ServiceFault(f"{_SERVE} --replicas 2 --update-delay 1h $BOX; {_FORCE}", "long-delay", "--update-delay"),
    "scaled-to-0": ServiceFault("app --replicas 0 $BOX", "stopped", "--replicas 1", code=0),
    "stack-stopped": ServiceFault(
        f"app --mode global --constraint {STOPPED_CONSTRAINT} --label {STOPPED_LABEL}=global $BOX",
        "stopped",
        "--label-rm",
        code=0,
    ),
    "replicas-stopped": ServiceFault(
        f"app --replicas 0 --label {STOPPED_LABEL}=2 $BOX", "stopped", "--replicas 2 --label-rm", code=0
    ),
    "rollback-order": _start_first(f"--rollback-order start-first {_PORT}", "port 8099")._replace(
        fix="--rollback-order stop-first"
    ),
    # The engine's own "context canceled" comes from a race, so a path puts these words into the task's error.
    "interrupted": ServiceFault(
        (
            *bound("", "--replicas 2 --restart-delay 9s", "true"),
            M,
            """has xapp Running.*Running; docker service update -d --args '"/data/context canceled/sleep" 999' xapp
            has xapp Failed""",
            *(W, "install -D /bin/busybox '/home/x/data/context canceled/sleep'; sleep 12"),
        ),
        "update-paused",
        "--force",
        "interrupted",
    ),
    "no-history": ServiceFault(
        (M, "docker swarm update --task-history-limit 0", *bound("", "--restart-delay 9s", "[ -e /data/a ]")),
        "no-history",
        "--task-history-limit 5",
        by_hand=(W, "touch /home/x/data/a"),  # the fix only reveals the error
    ),
    "recovering": ServiceFault(
        (*bound("", "", "echo >>/data/a; [ $(wc -l </data/a) -gt 3 ]"), M, "sleep 12"), "recovering", "nothing is left"
    ),
}
