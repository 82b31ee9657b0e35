"""Random compose files that use every key which ``docker stack deploy`` sends. None of their services runs a task."""

from __future__ import annotations

import json
import random
from typing import Any

#: Strings that YAML, Go or the CLI's interpolation could take for something else.
TEXTS = (
    *("1234e56", "08", "0o17", "0x1F", "0b1", "1_000", "+1", "1.10", ".inf", "1e3", "12:30", "2024-01-01"),
    *("y", "N", "yes", "off", "null", "~", "true", "<<", "=", "", " x ", "a: b", "a #b", "- x", "? x", "*x", "&x"),
    *("!x", "%x", "@x", "`x`", "[x]", "{x}", "|", "---", "'", '"', "\\", "a\\nb", "l1\nl2\n", "\t", "\r\n", "a=b"),
    *("$x", "${X}", "$$", "$", "ü\x1b[0m", "\x85", "\u2028", "\ufeff", "\xa0", "\U0001f433", "word " * 40, "k" * 200),
    "start_interval",
)
_DURATIONS = ("0s", "1500ms", "10s", "1m30s", "2h")


class StackGenerator:
    """Generates one stack. ``modern`` adds the keys of file format 3.13."""

    def __init__(self, seed: int, stack: str, *, modern: bool) -> None:
        self._random, self._stack, self._modern = random.Random(seed), stack, modern
        self._ports = iter(self._random.sample(range(21000, 29000), 200))

    def text(self, services: int) -> str:
        """The file, as JSON. It needs the file ``content`` and the external objects ``STACK-outer``."""
        stack, outer = self._stack, {"external": True, "name": f"{self._stack}-outer"}
        subnet = f"172.30.{self._random.randrange(256)}.0/24"
        network = {"attachable": True, "internal": True, "labels": self._mapping(), "driver_opts": {"note": "08"}}
        volume = {"driver": "local", "driver_opts": {"type": "tmpfs", "o": "size=1m"}, "labels": self._mapping()}
        config = {"template_driver": "golang", "labels": self._mapping()}
        names = self._random.sample(("web", "db_eu", "08", "y", "1e3", "null", f"{stack}_x", "a-b"), services)
        file = {
            "version": "3.13" if self._modern else "3.9",
            "services": {name: self._service() for name in names},
            "networks": {
                "front": self._some(**network, ipam={"config": [{"subnet": subnet}]}),
                "named": {"name": f"{stack}-named"},
                "outer": outer,
                "hostnet": {"external": True, "name": "host"},
            },
            "volumes": {
                "data": self._some(**volume),
                "outer": {"external": True, "name": "data"},
                "slot": {"name": self._pick("data-{{.Task.Slot}}", f"{stack}_{{{{.Task.Slot}}}}", "data")},
                "1e3": {},
            },
            "configs": {"own": {"file": "./content", **self._some(**config)}, "outer": outer},
            "secrets": {"outer": outer},
        }
        text = json.dumps(_escaped(file), ensure_ascii=False)
        return "".join(f"\\u{ord(c):04x}" if c in "\x85\u2028\ufeff" else c for c in text)

    def _pick(self, *choices: Any) -> Any:
        return self._random.choice(choices)

    def _sample(self, *choices: Any) -> list[Any]:
        return self._random.sample(choices, self._random.randint(1, min(4, len(choices))))

    def _some(self, **values: Any) -> dict[str, Any]:
        return {key: value for key, value in values.items() if self._random.random() < 0.5}

    def _durations(self, *keys: str) -> dict[str, Any]:
        return self._some(**{key: self._pick(*_DURATIONS) for key in keys})

    def _mapping(self) -> dict[str, str]:
        return {key: self._pick(*TEXTS) for key in self._sample(*TEXTS) if key.strip() and "\n" not in key}

    def _service(self) -> dict[str, Any]:
        health = self._some(test=self._pick("true", ["CMD", self._pick(*TEXTS)]), retries=self._pick(0, 3))
        health |= self._durations("interval", "timeout", "start_period", *(["start_interval"] if self._modern else []))
        attachment = self._some(aliases=self._sample("web", "08", "z", "a"))
        attachment |= self._some(driver_opts={"note": "1e3"}) if self._modern else {}
        networks = dict.fromkeys(self._sample("front", "named", "outer", "default"), attachment)
        optional = self._some(
            command=self._sample(*TEXTS),
            entrypoint=self._sample(*TEXTS),
            environment={name: self._pick(None, *TEXTS) for name in self._sample("A", "b.c", "Y", "N1", "X_TOKEN")},
            labels=self._mapping(),
            hostname=self._pick("08", "{{.Node.Hostname}}"),
            user=self._pick("0", "1000:1000", "10:30"),
            working_dir="/a b",
            tty=self._pick(True, False),
            stdin_open=True,
            read_only=self._pick(True, False),
            init=self._pick(True, False),
            isolation=self._pick("default", "process", "HyperV"),
            stop_signal=self._pick("SIGINT", "9"),
            restart=self._pick("always", "no", "on-failure:2"),
            sysctls={"net.core.somaxconn": self._pick(0, "1024")},
            cap_add=self._sample("NET_ADMIN", "cap_chown", "ALL"),
            cap_drop=self._sample("MKNOD", "ALL"),
            ulimits=self._some(nproc=100, core={"soft": 0, "hard": 0}, memlock=-1),
            extra_hosts=self._sample("b:192.0.2.1", "a:192.0.2.2", "six:2001:db8::1"),
            dns=self._sample("192.0.2.9", "192.0.2.1", "2001:db8::1"),
            dns_search=self._sample("b.example", "a.example"),
            healthcheck=self._pick(health, health, {"disable": True}),
            credential_spec=self._pick({"file": "spec.json"}, {"registry": "spec"}, {"config": "own"}),
            logging=self._some(driver="json-file", options={"max-file": 3, "tag": self._pick(*TEXTS)}),
            networks=self._pick(networks, networks, ["hostnet"]),
            volumes=[self._mount(f"/m{number}") for number in self._sample(1, 2, 3, 4)],
            configs=[self._file(self._pick("own", "outer"), f"/c{number}") for number in self._sample(1, 2, 3)],
            secrets=[self._file("outer", f"s{number}") for number in self._sample(1, 2, 3)],
            ports=[self._port(target) for target in self._sample(80, 53, 443)],
        )
        optional |= self._durations("stop_grace_period")
        optional |= self._some(oom_score_adj=self._pick(0, -5)) if self._modern else {}
        deploy = self._deploy() | ({} if "ports" in optional else self._some(endpoint_mode=self._pick("dnsrr", "VIP")))
        return {"image": self._pick("lab/box:1", "lab/box", "docker.io/library/box:08"), **optional, "deploy": deploy}

    def _port(self, target: int) -> Any:
        published = next(self._ports)
        more = self._some(
            published=published, protocol=self._pick("tcp", "udp", "UDP"), mode=self._pick("host", "ingress")
        )
        return self._pick({"target": target, **more}, {"target": target, **more}, f"{published}:{target}/udp")

    def _file(self, source: str, target: str) -> dict[str, Any]:
        return {"source": source, "target": target, **self._some(uid="10", gid="08", mode=self._pick(0, 0o400))}

    def _mount(self, target: str) -> Any:
        volume = {"type": "volume", "source": self._pick("data", "outer", "slot", "1e3")}
        bind = {"type": "bind", "source": self._pick("/etc", "/a $b")}
        mount = self._pick(
            volume | self._some(volume=self._some(nocopy=True, subpath="sub")),
            {"type": "volume"},
            bind | self._some(bind=self._some(propagation=self._pick("rprivate", "rshared")), consistency="cached"),
            {"type": "tmpfs"} | self._some(tmpfs=self._some(size=4096)),
        )
        long = mount | {"target": target} | self._some(read_only=True)
        return self._pick(long, long, long, f"/etc:{target}:{self._pick('ro', 'cached', 'z', 'rslave')}")

    def _deploy(self) -> dict[str, Any]:
        mode = self._pick("replicated", "replicated", "global", *(["replicated-job"] if self._modern else []))
        sizes = {"cpus": self._pick("0.001", "1.5", "2"), "memory": self._pick("64M", "1.5G", "10000001")}
        generic = [{"discrete_resource_spec": {"kind": "gpu", "value": 1}}]
        restart = self._some(condition=self._pick("none", "on-failure", "any"), max_attempts=self._pick(0, 3))
        placement = self._some(preferences=[{"spread": "node.labels.zone"}])
        placement |= self._some(max_replicas_per_node=2) if mode == "replicated" else {}
        deploy = self._some(
            labels=self._mapping(),
            restart_policy=restart | self._durations("delay", "window"),
            resources=self._some(
                limits=self._some(**sizes, pids=50), reservations=self._some(**sizes, generic_resources=generic)
            ),
        )
        if mode != "replicated-job":
            deploy |= self._some(update_config=self._update_config(), rollback_config=self._update_config())
        deploy |= {"mode": mode, "placement": placement | {"constraints": ["node.labels.nowhere == 08"]}}
        return deploy if mode == "global" else deploy | {"replicas": 0}

    def _update_config(self) -> dict[str, Any]:
        return self._durations("delay", "monitor") | self._some(
            parallelism=self._pick(0, 2),
            failure_action=self._pick("pause", "continue", "rollback"),
            max_failure_ratio=self._pick(0, 0.1, 0.00001, 0.123456789, 1),
            order=self._pick("stop-first", "start-first"),
        )


def _escaped(value: Any) -> Any:
    if isinstance(value, dict):
        return {key: _escaped(member) for key, member in value.items()}
    if isinstance(value, list):
        return [_escaped(member) for member in value]
    return value.replace("$", "$$") if isinstance(value, str) else value
