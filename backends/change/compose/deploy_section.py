"""Builds a service's ``deploy`` section for ``docker stack deploy``.

Compose keys such as ``mem_limit`` and ``restart`` are converted to their equivalents under ``deploy``.
"""

from __future__ import annotations

from backends.change.compose.section import ModelSection
from backends.model.spec import Spec, ensure_dict

#: How many times a job is retried if the Compose file sets no limit. The deploy waits for the job, so it needs a limit.
JOB_ATTEMPTS = 3
_DEFAULT_CPU_PERIOD = 100_000
_RESOURCES = {
    "cpus": ("limits", "cpus"),
    "cpu_quota": ("limits", "cpus"),
    "mem_limit": ("limits", "memory"),
    "mem_reservation": ("reservations", "memory"),
    "pids_limit": ("limits", "pids"),
}
_ROLLOUTS = ("update_config", "rollback_config")


def deploy_section(service: ModelSection, awaited: bool) -> Spec:
    """Returns the ``deploy`` section of a service.

    ``awaited`` is true if another service depends on this service with ``service_completed_successfully``. The service
    then becomes a Swarm job.
    """
    section = service.child("deploy")
    deploy = section.take("mode", "endpoint_mode", "replicas", "labels")
    for key in _ROLLOUTS:
        if key in section.values and awaited:
            section.pop(key)
            section.note(key, "has no effect on a job")
        elif key in section.values:
            keys = ("parallelism", "delay", "failure_action", "monitor", "max_failure_ratio", "order")
            deploy[key] = section.child(key).take(*keys)
    if "restart_policy" in section.values:
        deploy["restart_policy"] = section.child("restart_policy").take("condition", "delay", "max_attempts", "window")
    placement = section.child("placement")
    deploy["placement"] = placement.take("constraints", "max_replicas_per_node")
    deploy["placement"]["preferences"] = [entry.take("spread") for entry in placement.entries("preferences")]
    deploy["resources"] = _resources(service, section.child("resources"))
    _scale(service, section, deploy)
    _restart(service, deploy, awaited)
    if awaited:
        _make_job(service, deploy)
    return deploy


def _resources(service: ModelSection, section: ModelSection) -> Spec:
    resources: Spec = {}
    if "limits" in section.values:
        resources["limits"] = section.child("limits").take("cpus", "memory", "pids")
    if "reservations" in section.values:
        resources["reservations"] = section.child("reservations").take("cpus", "memory", "generic_resources")
    for key, (kind, name) in _RESOURCES.items():
        value = service.pop(key)
        if value is None:
            continue
        if key == "cpu_quota":
            value = round(int(value) / int(service.pop("cpu_period", _DEFAULT_CPU_PERIOD)), 9)
        if name in resources.get(kind, ()):
            service.note(key, f"has no effect; resources.{kind}.{name} overrides it")
        elif float(value) <= 0:
            service.note(key, "has no effect; the default is already unlimited")
        else:
            ensure_dict(resources, kind)[name] = value
            service.note(key, f"becomes deploy.resources.{kind}.{name}", translated=True)
    for values in resources.values():
        values |= {name: str(values[name]) for name in ("cpus", "memory") if name in values}
    return resources


def _scale(service: ModelSection, section: ModelSection, deploy: Spec) -> None:
    scale, is_global = service.pop("scale"), str(deploy.get("mode")).startswith("global")
    if scale is not None and (is_global or section.is_written("replicas")):
        service.note("scale", f"has no effect; deploy.{'mode' if is_global else 'replicas'} overrides it")
    elif scale is not None:
        deploy["replicas"] = scale
        service.note("scale", "becomes deploy.replicas", translated=True)
    if is_global and deploy.pop("replicas", None) is not None and section.is_written("replicas"):
        section.note("replicas", "has no effect on a global service")


def _restart(service: ModelSection, deploy: Spec, awaited: bool) -> None:
    restart = service.pop("restart")
    if restart is None:
        return
    if "restart_policy" in deploy:
        service.note("restart", "has no effect; deploy.restart_policy overrides it")
        return
    name, _, attempts = str(restart).partition(":")
    conditions = {"no": "none", "false": "none", "always": "any", "unless-stopped": "any", "on-failure": "on-failure"}
    if name not in conditions or (attempts and not attempts.isdecimal()):
        fix = "use no, always, unless-stopped, on-failure or on-failure:N"
        service.fail("restart", f"has the unknown restart policy {restart}", fix)
        return
    condition = "on-failure" if awaited and conditions[name] == "any" else conditions[name]
    service.note("restart", f"becomes deploy.restart_policy.condition: {condition}", translated=True)
    deploy["restart_policy"] = {"condition": condition} | ({"max_attempts": int(attempts)} if attempts else {})


def _make_job(service: ModelSection, deploy: Spec) -> None:
    mode = deploy.get("mode", "replicated")
    deploy["mode"] = mode if mode.endswith("-job") else f"{mode}-job"
    if deploy["mode"] == "replicated-job":
        deploy.setdefault("replicas", 1)
    if deploy["mode"] != mode:
        service.note("", f"becomes a {deploy['mode']}: other services wait for it to complete", translated=True)
    policy = deploy.setdefault("restart_policy", {"condition": "none"})
    if policy.get("condition") != "none" and not policy.get("max_attempts"):
        policy |= {"condition": "on-failure", "max_attempts": JOB_ATTEMPTS}
        service.note("", f"is retried at most {JOB_ATTEMPTS} times; set max_attempts to change this", translated=True)
