"""Builds a case: the task of the service `app` has failed on the worker `w1`."""

from msgspec.structs import replace

from backends.diagnosis.why.case import Case, Unanswered
from backends.diagnosis.why.queries import ContainerFile, FileQuery, InspectQuery, LogQuery
from backends.model import Kind, Node, Service, Snapshot, Task
from backends.state.evaluation import services_health

NOW = 1_700_000_000.0
NODES = {
    "n0": Node(id="n0", hostname="m1", role="manager", state="ready", availability="active"),
    "n1": Node(id="n1", hostname="w1", role="worker", state="ready", availability="active"),
}


class _Answers(dict):
    """Any other file does not exist, and any other query cannot be answered."""

    def __contains__(self, query):
        return True

    def get(self, query):
        return super().get(query, ContainerFile() if isinstance(query, FileQuery) else Unanswered("no access", True))


def case_of(
    *log,
    error="task: non-zero exit (1)",
    task=None,
    container=None,
    image=None,
    files=None,
    spec=None,
    answers=None,
    snapshot=None,
    service_image="app:1",
    **service,
):
    """``task``, ``snapshot`` and ``service`` are fields; ``container``, ``image`` and ``spec`` (the task's) are JSON.

    The node is accessible only if ``container`` or ``files`` is given.
    """
    app = replace(Service(id="s1", name="app", image=service_image, replicas=1, desired=1, created=NOW - 60), **service)
    failed = Task(
        id="t1",
        service_id="s1",
        node_id="n1",
        slot=1,
        state="failed",
        desired_state="shutdown",
        error=error,
        container_id="c1",
        exit_code=1,
        image=app.image,
        created=NOW - 10,
        since=NOW - 2,
    )
    failed = replace(failed, **task or {})
    waiting = Task(
        id="t2", service_id="s1", node_id="n1", slot=1, state="ready", desired_state="ready", created=NOW - 2
    )
    fields = {"nodes": NODES, "services": {"s1": app}, "tasks": {"t1": failed}}
    fields["listed"] = dict.fromkeys((Kind.NODE, Kind.SERVICE, Kind.TASK, Kind.NETWORK), NOW)
    if failed.is_over:
        fields["tasks"]["t2"] = waiting
    for name, value in (snapshot or {}).items():
        fields[name] = fields[name] | value if name in fields else value
    known = {LogQuery("", Kind.TASK, "t1"): log, InspectQuery("", Kind.TASK, "t1"): {"Spec": spec or {}}}
    if container is not None or files is not None:
        known[InspectQuery("n1", Kind.CONTAINER, "c1")] = {"Id": "c1", "Image": app.image, **(container or {})}
    if image is not None:
        known[InspectQuery("n1", Kind.IMAGE, app.image)] = image
    known |= {FileQuery("n1", "c1", path): file for path, file in (files or {}).items()}
    state = Snapshot(**fields)
    return Case(state, app, services_health(state, NOW)["s1"], failed, NOW, _Answers(known | (answers or {})))
