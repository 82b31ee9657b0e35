"""Faults after which Swarm does not try again by itself, and jobs."""

from tests.lab.spec import NEVER_PAUSE_ROLLBACK
from tests.walk.service_faults import ServiceFault

_JOB = "docker service create -d --no-resolve-image --name xapp --constraint node.hostname==worker1 --mode"
_NEEDS = "$BOX sh -c ': ${DB_HOST:?}'"
_UNDONE = f"""serve xapp worker1 --update-failure-action rollback --update-monitor 3s --rollback-monitor 1s \
{NEVER_PAUSE_ROLLBACK} $BOX
docker service update -d --env-add A=1 {{}} xapp
until docker service inspect xapp | grep -q rollback_completed; do sleep 1; done"""

FAULTS = {
    "job": ServiceFault(f"{_JOB} replicated-job {_NEEDS}", "variable-missing", "DB_HOST="),
    "global-job": ServiceFault(f"{_JOB} global-job --restart-condition none {_NEEDS}", "variable-missing", "DB_HOST="),
    "job-on-node": ServiceFault(
        f"{_JOB} replicated-job --restart-condition none --mount type=bind,src=/run/xjob,dst=/a $BOX true",
        "bind-source-missing",
        "mkdir",
    ),
    "rolled-back": ServiceFault(_UNDONE.format("-w www"), "bad-workdir", "A=1"),
    "rolled-back-on-node": ServiceFault(
        _UNDONE.format("--mount-add type=bind,src=/run/xundone,dst=/a"), "bind-source-missing", "mkdir"
    ),
    "older-spec": ServiceFault(
        "app --constraint node.labels.xtier==a $BOX; has xapp Pending; docker service update -d --label-add a=1 xapp",
        "missing-label",
        "worker1; docker service update --force",
        undo="docker node update --label-rm xtier worker1",
    ),
}
