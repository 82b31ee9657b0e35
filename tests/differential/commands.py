"""Random docker and dnet-tui commands that suit the state of a lab."""

from __future__ import annotations

import json
import random
from pathlib import Path

from backends.model import REVISION_LABEL, STACK_LABEL, STOPPED_LABEL
from tests.differential.inventory import TASK_LABEL, Inventory
from tests.differential.projects import LabProject
from tests.lab.images import BOX, BOX_NEXT
from tests.lab.lab import Lab

#: An image with ``VOLUME /data``, as databases have.
DATABASE = "lab/database:1"
IMAGES = (BOX, BOX_NEXT, DATABASE)
#: Options that only shorten the swarm's waits.
QUICK = "-d --no-resolve-image --restart-delay 1ms --stop-grace-period 1s"
QUICK_ROLLOUT = "--update-monitor 1ms --rollback-monitor 1ms --update-parallelism 0 --rollback-parallelism 0"
#: A reservation that fits no node.
TOO_MUCH = "--reserve-memory 512t"
#: A dependency may have no node to run on.
_IMPATIENT = "--wait-timeout 6s"
_CONSTRAINTS = (
    *("node.hostname==manager1", "node.hostname==worker1", "node.hostname!=worker2"),
    *("node.role==worker", "node.labels.zone==a", "node.labels.zone!=b"),
)


def add_database_image(lab: Lab):
    for node in lab.engines:
        id = node.api("POST", "/containers/create", {"Image": BOX})["Id"]
        node.api("POST", f"/commit?container={id}&repo=lab/database&tag=1&changes=VOLUME+/data")
        node.api("DELETE", f"/containers/{id}")


class Commands:
    """Each method with a weight in ``WEIGHTS`` returns (node, line), or ``None`` where the state has no use for it."""

    def __init__(self, lab: Lab, seed: int, folder: Path, weights=None):
        self.lab, self.random, self.folder = lab, random.Random(seed), folder
        self.weights = weights or WEIGHTS
        self.state = Inventory()
        self.number = 0
        self.stacks = {}
        """The services of each stack's last file."""
        self.project = None

    def next(self, state: Inventory):
        self.state = state
        while True:
            (name,) = self.random.choices(list(self.weights), list(self.weights.values()))
            if command := getattr(self, name)():
                return command

    def pick(self, choices):
        choices = sorted(choices)
        return self.random.choice(choices) if choices else None

    def some(self, *choices, chance=0.25):
        return " ".join(choice for choice in choices if choice and self.random.random() < chance)

    def name(self, prefix):
        self.number += 1
        return f"{prefix}{self.number}"

    def node(self):
        return self.pick(self.lab.nodes)

    def named(self, kind):
        return self.pick(each["Spec"]["Name"] for each in getattr(self.state, kind).values())

    def spec(self, name):
        return next(service["Spec"] for service in self.state.services.values() if service["Spec"]["Name"] == name)

    def half(self):
        """A reservation of which a node fits one, but not two."""
        memory = max(node["Description"]["Resources"]["MemoryBytes"] for node in self.state.nodes.values())
        return f"--reserve-memory {memory * 6 // 10}"

    def overlay(self):
        return self.pick(name for (node, _), name in self.state.networks.items() if not node and name[:2] == "ov")

    # Services

    def service_create(self):
        if len(self.state.services) >= 5:
            return None
        mode = self.random.choice(("replicated",) * 5 + ("global", "global", "replicated-job", "global-job", "once"))
        options = f"--mode {mode}" if mode != "once" else "--restart-condition on-failure"
        options += f" --replicas {self.random.randint(0 if mode == 'replicated' else 1, 4)}" * ("global" not in mode)
        options += f" {QUICK_ROLLOUT}" * ("job" not in mode)
        overlay, secret = self.overlay(), self.named("secrets")
        options += " " + self.some(
            *("--mount type=volume,dst=/scratch", "--mount type=volume,src=shared,dst=/shared"),
            f"--mount type=volume,src=own{self.number},dst=/own",
            *(f"--constraint {self.pick(_CONSTRAINTS)}", "--mount type=tmpfs,dst=/data", "-e A=1 -e B=2"),
            *(overlay and f"--network {overlay}", secret and f"--secret {secret}"),
        )
        if mode == "replicated":
            options += " " + self.some("--restart-condition none", chance=0.15)
        options += " " + self.some(self.half(), chance=0.15)
        command = "true" if mode == "once" or "job" in mode else ""
        return "", f"service create {QUICK} --name {self.name('s')} {options} {self.pick(IMAGES)} {command}"

    def data_create(self):
        name = self.name("d")
        source = self.pick(("common", "common,readonly", f"own{name}", f"only{name}", f"{name}-{{{{.Task.Slot}}}}"))
        options = f"--name {name} --mount 'dst=/d,src={source}' {self.some('--pin-data', '--replicas 2')}"
        return len(self.state.services) < 4 and ("", f"service create {QUICK} {QUICK_ROLLOUT} {options} {BOX}")

    def data_keep(self):
        name = self.named("services")
        lines = (
            *(f"service update -d --force {option} {name}" for option in ("", "--pin-data")),
            f"dnet-tui move --replace {name} {self.node()}",
            f"dnet-tui backup {name} {self.folder / self.name('backup')}",
        )
        return name and ("", self.pick(lines))

    def maintenance(self):
        node, worker = self.node(), self.pick(("worker1", "worker2"))  # the test has no root on the manager's host
        if any(each["Spec"]["Availability"] == "drain" for each in self.state.nodes.values()):
            drained = (id for id, each in self.state.nodes.items() if each["Spec"]["Availability"] == "drain")
            return "", f"dnet-tui activate {self.state.host(self.pick(drained))}"
        lines = (f"drain --local-data wait {node}", "rebalance", f"maintain --local-data wait --run true {worker}")
        return "", f"dnet-tui {self.pick(lines)}"

    def service_update(self):
        if not (name := self.named("services")):
            return None
        spec, number = self.spec(name), self.random.randint(1, 3)
        constraint = self.pick(spec["TaskTemplate"].get("Placement", {}).get("Constraints", ()))
        port = 20000 + self.random.randint(0, 999)
        choices = [
            *(f"--env-add A={number}", "--env-rm B", f"--label-add l={number}", f"--container-label-add c={number}"),
            *(
                "--force",
                f"--image {self.pick(IMAGES)}",
                f"--limit-memory {number * 64}m",
                f"--dns-search-add d{number}",
            ),
            *(f"--constraint-add {self.pick(_CONSTRAINTS)}",) * 3,
            *(f"--constraint-rm {constraint}",) * (4 if constraint else 0),
            *(
                "--mount-add type=volume,dst=/scratch",
                "--mount-rm /scratch",
                f"--publish-add {port}:80",
                "--publish-rm 80",
            ),
            *("--placement-pref-add spread=node.labels.zone", f"--stop-signal SIG{self.pick(('TERM', 'KILL'))}"),
            *(f"--replicas {self.random.randint(0, 5)}",) * (3 if "Replicated" in spec["Mode"] else 0),
            "--reserve-memory 0" if spec["TaskTemplate"].get("Resources", {}).get("Reservations") else TOO_MUCH,
            self.half(),
            *(f"--update-order {self.pick(('start-first', 'stop-first'))}",) * ("UpdateConfig" in spec),
            *(f"--update-max-failure-ratio 0.{number}",) * ("UpdateConfig" in spec),
        ]
        options = " ".join(self.random.sample(choices, self.random.choice((1, 1, 2))))
        return "", f"service update -d --no-resolve-image {options} {name}"

    def service_scale(self):
        names = [s["Spec"]["Name"] for s in self.state.services.values() if "Replicated" in s["Spec"]["Mode"]]
        names = self.random.sample(sorted(names), min(len(names), self.random.choice((1, 1, 2))))
        return names and ("", "service scale -d " + " ".join(f"{name}={self.random.randint(0, 5)}" for name in names))

    def service_rollback(self):
        name = self.pick(s["Spec"]["Name"] for s in self.state.services.values() if "PreviousSpec" in s)
        return name and ("", f"service {self.pick(('rollback -d', 'update -d --rollback'))} {name}")

    def service_rm(self):
        return len(self.state.services) > 2 and ("", f"service rm {self.named('services')}")

    # Stacks

    def stack_deploy(self):
        stack = self.pick(("red", "blue"))
        if stack not in self.stacks and len(self.state.services) >= 6:
            return None
        services = self.stacks.setdefault(stack, {"app": {"image": BOX, "deploy": {}}})
        for _ in range(self.random.randint(0, 2)):
            self._edit(services)
        quick = {"monitor": "1ms", "parallelism": 0}
        for service in services.values():
            service["stop_grace_period"] = "1s"
            service["deploy"] |= {"restart_policy": {"delay": "1ms"}, "update_config": quick, "rollback_config": quick}
        (self.folder / "page.txt").write_text("page")
        file = {"services": services, "volumes": {"kept": {}}, "configs": {"page": {"file": "page.txt"}}}
        path = self.folder / f"{stack}.yaml"
        path.write_text(json.dumps(file))
        return "", f"stack deploy -d --resolve-image never {self.some('--prune', chance=0.5)} -c {path} {stack}"

    def _edit(self, services):
        name = self.pick(("app", "db"))
        service = services.setdefault(name, {"image": DATABASE, "deploy": {}})
        change = self.random.choice(
            (
                {"image": self.pick(IMAGES)},
                {"environment": {"A": str(self.random.randint(1, 2))}},
                {"volumes": self.random.choice(([], ["/scratch"], ["kept:/data"]))},
                {"configs": self.random.choice(([], ["page"]))},
                {"deploy": service["deploy"] | {"replicas": self.random.randint(0, 3)}},
                {"deploy": service["deploy"] | {"placement": {"constraints": [self.pick(_CONSTRAINTS)]}}},
                {"deploy": service["deploy"] | {"labels": {"l": str(self.random.randint(1, 2))}}},
                None,
            )
        )
        if change is not None:
            service |= change
        elif len(services) > 1:
            del services[name]

    def stack_rm(self):
        stack = self.deployed()
        self.stacks.pop(stack, None)
        return stack and ("", f"stack rm {stack}")

    def deployed(self, label=STACK_LABEL):
        """A stack that has a service with this label."""
        labels = (service["Spec"]["Labels"] for service in self.state.services.values())
        return self.pick(each[STACK_LABEL] for each in labels if label in each)

    # dnet-tui's commands for a whole stack

    def project_deploy(self):
        if self.project is None:
            services = {name: self._project_service(name) for name in ("db", "migrate", "web", "agent")}
            self.project = LabProject(self.folder, "green", **services)
        services = self.project.services
        if "migrate" in services:
            services["migrate"]["command"] = ["false" if self.random.random() < 0.15 else "true"]
        for _ in range(self.random.randint(0, 3)):
            self._edit_project(self.project)
        for name, service in services.items():  # a mode cannot be updated, and a rollback may have changed it
            for running in self.state.services.values():
                if name != "migrate" and running["Spec"]["Name"] == f"green_{name}":
                    service["deploy"]["mode"] = next(iter(running["Spec"]["Mode"])).lower()
            if service["deploy"]["mode"].startswith("global"):
                service["deploy"].pop("replicas", None)
        options = self.some("--prune", "--prune", "--skip-checks", chance=0.5)
        return "", self.project.deploy(f"{_IMPATIENT} {options}")

    def _project_service(self, name):
        if name == "migrate":
            return {"image": BOX, "command": ["true"], "deploy": {"mode": "replicated-job"}}
        mode = self.pick(("replicated", "global", "global" if name == "agent" else "replicated"))
        files = {"db": {"secrets": ["key"]}, "web": {"configs": ["page"]}}.get(name, {})
        return {"image": DATABASE if name == "db" else BOX, "deploy": {"mode": mode}, **files}

    def _edit_project(self, project):
        name, number = self.pick(("db", "migrate", "web", "agent")), str(self.random.randint(1, 3))
        if name not in project.services:
            project.services[name] = self._project_service(name)
        elif (chance := self.random.random()) < 0.3:
            project.contents[self.pick(project.contents)] = self.pick((number, self.name("content")))
        elif chance < 0.5 and len(project.services) > 1:
            del project.services[name]
        else:
            service = project.services[name]
            constraints = self.random.choice(([], [self.pick(_CONSTRAINTS)]))
            service |= self.random.choice(
                (
                    {"image": self.pick(IMAGES)},
                    {"environment": {"A": number}},
                    {"networks": [self.pick(("default", "bridge"))]},
                    {"volumes": self.random.choice(([], ["/scratch"], ["kept:/data"]))},
                    {"configs": self.random.choice(([], ["page"])), "secrets": self.random.choice(([], ["key"]))},
                    {"deploy": service["deploy"] | {"replicas": self.random.randint(name == "migrate", 3)}},
                    {"deploy": service["deploy"] | {"placement": {"constraints": constraints}}},
                    {"deploy": service["deploy"] | {"labels": {"l": number}}},
                )
            )

    def stack_rollback(self):
        labels = (config["Spec"]["Labels"] for config in self.state.configs.values())
        revision = self.pick((each[STACK_LABEL], each[REVISION_LABEL]) for each in labels if REVISION_LABEL in each)
        return revision and (
            "",
            f"dnet-tui rollback -d {_IMPATIENT} {revision[0]} {self.some(revision[1], chance=0.8)}",
        )

    def stack_operate(self):
        if (stack := self.deployed(STOPPED_LABEL)) and self.random.random() < 0.7:
            return "", f"dnet-tui start -d {_IMPATIENT} {stack}"
        stack, verb = self.deployed(), self.pick(("stop", "stop", "restart"))
        return stack and ("", f"dnet-tui {verb} -d {_IMPATIENT} {stack}")

    # Nodes and the swarm

    def node_update(self):
        node = self.pick(self.state.host(id) for id in self.state.nodes)
        spec = next(each["Spec"] for id, each in self.state.nodes.items() if self.state.host(id) == node)
        if spec["Availability"] != "active" and self.random.random() < 0.8:
            return "", f"node update --availability active {node}"
        choices = ["--availability drain", "--availability pause", "--label-add zone=a", "--label-add zone=b"]
        return "", f"node update {self.pick(choices + ['--label-rm zone'] * ('zone' in spec['Labels']))} {node}"

    def swarm_update(self):
        return "", self.pick(
            (
                *(f"swarm update --task-history-limit {limit}" for limit in (1, 2, 5)),
                *(f"swarm join-token {options}" for options in ("worker", "--rotate worker", "--rotate manager")),
                *("swarm ca", "swarm update --max-snapshots 1"),
            )
        )

    def data(self):
        noun = self.pick(("secret", "config"))
        if sum(STACK_LABEL not in each["Spec"]["Labels"] for each in getattr(self.state, f"{noun}s").values()) >= 2:
            return "", f"{noun} rm {self.named(f'{noun}s')}"
        (self.folder / "content").write_text("content")
        return "", f"{noun} create {self.name(noun)} {self.folder / 'content'}"

    # Objects of one node

    def containers(self, node, *, tasks=False):
        here = (each for (on, _), each in self.state.containers.items() if on == node)
        return {each["Name"]: each for each in here if (TASK_LABEL in each["Labels"]) == tasks}

    def container_run(self):
        node = self.node()
        others = self.containers(node)
        if len(others) >= 4:
            return None
        volume = self.pick(name for on, name in self.state.volumes if on == node)
        in_tasks = any(volume in each["Mounts"] for each in self.containers(node, tasks=True).values())
        network = self.pick(n for (on, _), n in self.state.networks.items() if on == node and n[:2] == "br")
        options = self.some(
            *("--rm", "-v /scratch", "--mount type=volume,dst=/more", f"-v {self.name('v')}:/named", "--label keep=1"),
            volume and not in_tasks and f"-v {volume}:/old",
            others and f"--volumes-from {self.pick(others)}",
            network and f"--network {network}",
        )
        verb = self.pick(("run -d", "run -d", "create"))
        return node, f"{verb} --stop-timeout 1 --name {self.name('c')} {options} {self.pick(IMAGES)}"

    def container_act(self):
        node = self.node()
        containers = self.containers(node)
        if not (name := self.pick(containers)):
            return None
        verbs = {
            "running": (
                "stop",
                "restart",
                "kill",
                "kill -s TERM",
                "kill -s WINCH",
                "pause",
                "start",
                "rm -f",
                "rm -fv",
            ),
            "paused": ("unpause", "unpause", "stop -t 0", "rm -fv"),
        }.get(containers[name]["State"], ("start", "start", "restart", "stop", "rm", "rm -v", "wait"))
        verb = self.pick((*verbs, "rename", f"update --cpu-shares {self.random.randint(1, 2) * 256}"))
        second = self.pick(containers.keys() - {name}) if verb == "rm -fv" and self.random.random() < 0.5 else ""
        return node, f"{verb} {name} {self.name('c') if verb == 'rename' else second or ''}"

    def task_container_act(self):
        node = self.node()
        name = self.pick(n for n, each in self.containers(node, tasks=True).items() if each["State"] == "running")
        return name and (node, f"{self.pick(('stop -t 1', 'kill', 'rm -f', 'rm -fv'))} {name}")

    def network(self):
        node = self.node()
        bridges = [name for (on, _), name in self.state.networks.items() if on == node and name[:2] == "br"]
        overlays = [name for (on, _), name in self.state.networks.items() if not on and name[:2] == "ov"]
        containers = self.containers(node)
        name, bridge = self.pick(containers), self.pick(bridges)
        attached = name and bridge in containers[name]["Networks"]
        return self.random.choice(
            (
                len(bridges) < 2 and (node, f"network create {self.name('br')}"),
                len(overlays) < 2 and ("", f"network create -d overlay {self.name('ov')}"),
                bridge and (node, f"network rm {bridge}"),
                overlays and ("", f"network rm {self.pick(overlays)}"),
                *(name and bridge and (node, f"network {'dis' * bool(attached)}connect {bridge} {name}"),) * 3,
            )
        )

    def volume(self):
        node = self.node()
        name = self.pick(name for on, name in self.state.volumes if on == node)
        if name and self.random.random() < 0.6:
            return node, f"volume rm {name}"
        return node, f"volume create {self.some('--label keep=1')} {self.some(self.name('v'), chance=0.8)}"

    def image(self):
        node = self.node()
        images = {id: tags for (on, id), tags in self.state.images.items() if on == node}
        scratch = sorted((tag, id) for id, tags in images.items() for tag in tags if tag.startswith("scratch"))
        new = f"scratch{self.random.randint(1, 2)}:{self.random.randint(1, 2)}"
        if not scratch:
            return node, f"tag {BOX} {new}"
        tag, id = self.random.choice(scratch)
        own = all(each.startswith("scratch") for each in images[id])
        return node, self.pick((f"tag {tag} {new}", f"rmi {tag}", f"rmi {self.some('-f')} {id[7:19] if own else tag}"))

    def commit(self):
        """Not a command of the product: an image that only this node has, for ``rmi`` and ``prune``."""
        return self.node(), f"!commit scratch{self.random.randint(1, 2)}:{self.random.randint(1, 2)}"

    def prune(self):
        noun = self.pick(("container", "volume", "network", "image", "builder"))
        options = {"image": "-a --filter label=scratch", "builder": ""}.get(noun)
        if options is None:
            options = self.some("--filter label!=keep")
        return self.node(), f"{noun} prune -f {self.some(options, chance=0.7)}"


WEIGHTS = {
    **{"service_create": 8, "service_update": 14, "service_scale": 6, "service_rollback": 4, "service_rm": 3},
    **{"stack_deploy": 8, "stack_rm": 1, "node_update": 6, "swarm_update": 2, "data": 3},
    **{"container_run": 9, "container_act": 14, "task_container_act": 2},
    **{"network": 7, "volume": 4, "image": 5, "commit": 3, "prune": 6},
    **{"project_deploy": 5, "stack_rollback": 3, "stack_operate": 4},
}
#: Services with named volumes, and whatever may separate the two.
DATA_WEIGHTS = {
    **{"data_create": 8, "data_keep": 8, "service_update": 5, "service_scale": 3, "service_rollback": 2},
    **{"service_rm": 2, "node_update": 5, "task_container_act": 2},
}
#: Mostly commands for a whole stack, with the changes by hand that they must cope with.
STACK_WEIGHTS = {
    **{"project_deploy": 12, "stack_rollback": 9, "stack_operate": 12, "stack_deploy": 3, "stack_rm": 0.3},
    **{"service_update": 4, "service_scale": 1, "service_rollback": 1, "service_rm": 1, "node_update": 3},
}
MAINTENANCE_WEIGHTS = {"service_create": 3, "data_create": 1, "service_rm": 1, "maintenance": 7}
