"""Command lines for all verbs except ``service create`` and ``service update``."""

from __future__ import annotations

import random
from collections.abc import Iterator, Mapping, Sequence

from tests.recorder.cases import Row, row
from tests.recorder.cases_run import RUNS
from tests.recorder.state import BEFORES
from tests.recorder.values import VALUES as V

_CIDRS = [
    *(
        "10.20.0.0/24",
        "10.20.0.9/24",
        "10.20.0.0/24,10.21.0.0/24",
        "2001:db8::/64",
        "10.20.0.0",
        "x",
        "",
        "10.20.0.128/25",
    ),
    *(
        "10.20.0.0/33",
        "10.20.0.0/8",
        '"10.20.0.0/24"',
        "10.20.0.0/24,",
        " 10.20.0.0/24",
        "010.20.0.0/24",
        "::ffff:10.0.0.0/120",
    ),
]
_ADDRESSES = [
    "10.20.0.1",
    "10.20.0.300",
    "2001:db8::1",
    "x",
    "",
    "10.30.0.1",
    "10.20.0.1/24",
    "10.20.0.1,10.21.0.1",
    "host:10.20.0.1",
]
_AUX = [
    "a=10.20.0.5",
    "b=10.20.0.6",
    "a",
    "a=",
    "=10.20.0.5",
    "a=x",
    "",
    "c=2001:db8::9",
    "d=10.30.0.1",
    "a=10.20.0.7",
    "a=b=c",
]
_PAIRS = [
    "a=b",
    "a",
    "a=",
    "",
    "=b",
    "a=b=c",
    "com.docker.network.bridge.name=br1",
    "encrypted",
    "parent=eth0.50",
    "a b=c d",
]
_STRINGS = ["www", "a,b", "", '"a,b"', '"x', "a b", "A", "ü", "a,,b"]
_LISTEN = [
    *(
        "0.0.0.0:2377",
        "10.0.0.1",
        "10.0.0.1:7777",
        "eth0",
        "eth0:2377",
        ":2377",
        "[::1]:2377",
        "::1",
        "",
        "tcp://10.0.0.1:1",
        "x:y",
    ),
    *(
        "udp://a",
        "10.0.0.1:99999",
        "a:b:c",
        "[::1]",
        "tcp://",
        "10.0.0.1:",
        "[fe80::1%eth0]:1",
        "http://x",
        "/a/b",
        "a/b:1",
    ),
]
_ADVERTISE_ADDRESSES = ["10.0.0.1", "eth0", "eth0:2377", "", "x y", "10.0.0.1:2377"]
_AVAILABLE = ["active", "pause", "drain", "Drain", "DRAIN", "", "x"]
_POOLS = [
    "10.30.0.0/16",
    "10.30.0.0/16,10.31.0.0/16",
    "10.30.0.9/16",
    "x",
    "",
    "2001:db8::/48",
    "10.30.0.0",
    " 10.1.0.0/16",
]
_CAS = [
    *("protocol=cfssl,url=https://x", "protocol=CFSSL,url=https://x,a=b", "url=https://x", "protocol=cfssl", "x", ""),
    *(
        "protocol=foo,url=x",
        "protocol=cfssl,url=https://x,cacert=cert.pem",
        "protocol=cfssl,url=x,cacert=nosuch",
        "protocol=cfssl,url=",
    ),
    *(
        "protocol=cfssl,url=x,cacert=FILE",
        'protocol=cfssl,"url=a,b"',
        "Protocol=cfssl,url=x",
        "protocol=cfssl,url=x,A=b,A=c",
    ),
]
_PEMS = ["cert.pem", "key.pem", "nosuch", "FILE", "", "EMPTY"]
_FILTERS = ["until=24h", "label=a", "label!=a", "label=a=b", "x", "", "UNTIL=1h", "dangling=true", " label = a "]
_IMAGES = (
    ["nginx"],
    ["nginx:1.28"],
    ["docker.io/library/nginx"],
    ["shop/api:2"],
    ["registry.example:5000/a/b:c"],
    [f"nginx@sha256:{'a1' * 32}"],
    [f"nginx:1@sha256:{'a1' * 32}"],
    ["Nginx"],
    ["a//b"],
    ["x:"],
)
_SWARM: Mapping[str, Sequence[str]] = {
    "task-history-limit": V["INTEGERS"],
    "dispatcher-heartbeat": V["SPANS"],
    "max-snapshots": V["COUNTS"],
    "snapshot-interval": V["COUNTS"],
    "cert-expiry": V["SPANS"],
    "external-ca": _CAS,
}
_NODE_FLAGS: Mapping[str, Sequence[str]] = {
    "advertise-addr": _ADVERTISE_ADDRESSES,
    "listen-addr": _LISTEN,
    "data-path-addr": _ADVERTISE_ADDRESSES,
    "availability": _AVAILABLE,
}
_NAMED = (["web"], ["a b"], [], [""], ["/web"], ["a.b"])
_SIGNALS = ["HUP", "SIGTERM", "9", "", "x", "a b"]
_STOPPING = {"signal": _SIGNALS, "timeout": V["INTEGERS"], "time": V["INTEGERS"]}
#: Verb, its flags with values, and its positional arguments.
VERBS: Sequence[tuple[str, Mapping[str, Sequence[str]], Sequence[Sequence[str]]]] = (
    (
        "network create",
        {
            "driver": ["overlay", "bridge", "macvlan", "", "x y"],
            "subnet": _CIDRS,
            "gateway": _ADDRESSES,
            "ip-range": _CIDRS,
            "aux-address": _AUX,
            "opt": _PAIRS,
            "label": V["LABELS"],
            "ipam-driver": ["default", "", "null"],
            "ipam-opt": _PAIRS,
            "scope": ["swarm", "local", "", "x"],
            "config-from": ["maccfg", ""],
            **dict.fromkeys(("attachable", "internal", "ingress", "config-only", "ipv4", "ipv6"), V["BOOLS"]),
        },
        (["app"], ["app"], ["app"], [], ["a", "b"], [""], ["a b"]),
    ),
    (
        "network connect",
        {
            "alias": _STRINGS,
            "ip": _ADDRESSES,
            "ip6": _ADDRESSES,
            "link-local-ip": _ADDRESSES,
            "link": ["a", "a:b", "a:b:c", "", ":b", "a:"],
            "driver-opt": [*_PAIRS, "a=b,c=d", '"a=b,c"'],
            "gw-priority": V["INTEGERS"],
        },
        (["app", "web"], ["app", "web"], ["app"], ["", "web"], ["app", ""], ["a", "b", "c"], ["a.b", "/c"]),
    ),
    ("network disconnect", {"force": V["BOOLS"]}, (["app", "web"], ["app"], ["", "x"], ["app", "/web"])),
    ("network rm", {"force": V["BOOLS"]}, (["app"], ["a", "b"], [], ["nosuch"], [""], ["nosuch", "app"])),
    ("network remove", {"force": V["BOOLS"]}, (["app"],)),
    ("network prune", {"filter": _FILTERS}, ([], ["x"])),
    (
        "swarm init",
        {
            **_NODE_FLAGS,
            **_SWARM,
            "data-path-port": [*V["COUNTS"], "1023", "4294967296", "99999"],
            "default-addr-pool": _POOLS,
            "default-addr-pool-mask-length": V["COUNTS"],
            "autolock": V["BOOLS"],
            "force-new-cluster": V["BOOLS"],
        },
        ([], [], [], ["x"]),
    ),
    (
        "swarm join",
        {**_NODE_FLAGS, "token": ["SWMTKN-1-a-b", "", "x"]},
        (["10.0.0.1:2377"], ["10.0.0.1"], [], ["a", "b"], [""], ["[::1]:2377"]),
    ),
    ("swarm leave", {"force": V["BOOLS"]}, ([], ["x"])),
    ("swarm update", {**_SWARM, "autolock": V["BOOLS"]}, ([], [], [], ["x"])),
    (
        "swarm join-token",
        {"rotate": V["BOOLS"], "quiet": V["BOOLS"]},
        (["worker"], ["manager"], ["x"], [], ["Worker"], ["worker", "manager"]),
    ),
    ("swarm unlock", {}, ([], ["x"])),
    ("swarm unlock-key", {"rotate": V["BOOLS"], "quiet": V["BOOLS"]}, ([], ["x"])),
    (
        "swarm ca",
        {
            "rotate": ["true", "true", *V["BOOLS"]],
            "ca-cert": _PEMS,
            "ca-key": _PEMS,
            "cert-expiry": V["SPANS"],
            "external-ca": _CAS,
            "quiet": V["BOOLS"],
        },
        ([], [], ["x"]),
    ),
    (
        "node update",
        {
            "availability": _AVAILABLE,
            "role": ["worker", "manager", "Manager", "", "x"],
            "label-add": V["LABELS"],
            "label-rm": ["old", "zone", "nosuch", "", "old=1"],
        },
        (["web01"], ["web01"], [], ["a", "b"], [""], ["self"], ["nosuch"]),
    ),
    ("node promote", {}, (["web01"], ["a", "b"], [], ["web01", "web01"], [""], ["self"], ["nosuch", "a"])),
    ("node demote", {}, (["web01"], ["a", "b"], [], ["web01", "web01"], ["nosuch"])),
    ("node rm", {"force": V["BOOLS"]}, (["web01"], ["a", "b"], [], [""], ["self"])),
    (
        "secret create",
        {"label": V["LABELS"], "driver": ["vault", ""], "template-driver": ["golang", "", "x"]},
        (
            ["key", "FILE"],
            ["key", "-"],
            ["key"],
            [],
            ["key", "nosuch"],
            ["key", "EMPTY"],
            ["a", "b", "c"],
            ["", "FILE"],
        ),
    ),
    (
        "config create",
        {"label": V["LABELS"], "template-driver": ["golang", "", "x"]},
        (["conf", "FILE"], ["conf", "-"], ["conf"], [], ["conf", "nosuch"], ["conf", "EMPTY"], ["", "FILE"]),
    ),
    ("secret rm", {}, (["a"], ["a", "b"], [], [""])),
    ("config rm", {}, (["a"], ["a", "b"], [], [""], ["a b"])),
    ("service rm", {}, (["a"], ["a", "b"], [], [""], ["a b"])),
    (
        "service scale",
        {},
        (
            ["web=5"],
            ["web=0", "db=2"],
            ["web"],
            ["web="],
            ["=5"],
            ["web=x"],
            ["web=-1"],
            ["a=b=1"],
            [],
            ["web=010"],
            ["web=18446744073709551616"],
        ),
    ),
    (
        "volume create",
        {
            "driver": ["local", "", "nfs"],
            "opt": _PAIRS,
            "label": V["LABELS"],
            "availability": ["active", "drain", "x", ""],
            "group": ["g1", ""],
            "scope": ["multi", "single", "x", ""],
            "sharing": ["onewriter", "none", "x"],
            "type": ["mount", "block", "x", ""],
            "secret": ["key=web_key", "a", "a=", "=b"],
            **dict.fromkeys(("limit-bytes", "required-bytes"), V["SIZES"]),
            **{key: ["zone=a", "zone=a,rack=b", "a", ""] for key in ("topology-preferred", "topology-required")},
        },
        (["data"], [], ["a", "b"], [""], ["a b"]),
    ),
    ("volume rm", {"force": V["BOOLS"]}, (["a"], ["a", "b"], [], [""])),
    ("volume prune", {"filter": _FILTERS, "all": V["BOOLS"]}, ([], ["x"])),
    ("image pull", {"all-tags": V["BOOLS"], "platform": ["linux/arm64", ""], "quiet": V["BOOLS"]}, _IMAGES),
    (
        "image rm",
        {"force": V["BOOLS"], "no-prune": V["BOOLS"], "platform": ("linux/amd64", "linux/arm64/v8,linux/amd64")},
        (*_IMAGES, ["a", "b"]),
    ),
    ("image tag", {}, (*(["web", *image] for image in _IMAGES), *([*image, "lab/new"] for image in _IMAGES))),
    (
        "builder prune",
        {"filter": _FILTERS, "all": V["BOOLS"], "keep-storage": ["10g", "0", "x"]},
        ([], ["x"]),
    ),
    ("image prune", {"filter": _FILTERS, "all": V["BOOLS"]}, ([], ["x"])),
    ("service rollback", {"quiet": V["BOOLS"]}, (["web"], [], ["a", "b"], [""])),
    ("container start", {"checkpoint": ["c1", ""], "checkpoint-dir": ["/srv/c", ""]}, _NAMED),
    *((verb, {}, _NAMED) for verb in ("container pause", "container unpause", "container wait")),
    *((verb, _STOPPING, _NAMED) for verb in ("container stop", "container restart")),
    ("container kill", {"signal": _SIGNALS}, _NAMED),
    ("container rm", dict.fromkeys(("force", "volumes", "link"), V["BOOLS"]), _NAMED),
    ("container remove", {}, _NAMED),
    ("container rename", {}, (["web", "new"], ["web", ""], ["", "x"], ["web"], [], ["a", "b", "c"], ["web", "a b"])),
    ("container prune", {"filter": _FILTERS}, ([], ["x"])),
    (
        "container update",
        {
            "cpus": V["CPUS"],
            "restart": ["no", "always", "on-failure:3", "on-failure:x", "x", "", "unless-stopped", "always:2", "a:b:c"],
            "cpuset-cpus": ["0-1", "", "x"],
            "cpuset-mems": ["0", ""],
            "blkio-weight": V["COUNTS"],
            "memory-swap": [*V["SIZES"], "-1", "-2"],
            **dict.fromkeys(("memory", "memory-reservation"), V["SIZES"]),
            **dict.fromkeys(("pids-limit", "cpu-shares", "cpu-period", "cpu-quota"), V["INTEGERS"]),
            **dict.fromkeys(("cpu-rt-period", "cpu-rt-runtime"), V["INTEGERS"]),
        },
        (["web"], ["web"], [], [""]),
    ),
    *RUNS,
)
_SHORT = {
    *(("network create", "driver", "d"), ("network create", "opt", "o"), ("network disconnect", "force", "f")),
    *(("network rm", "force", "f"), ("swarm leave", "force", "f"), ("swarm join-token", "quiet", "q")),
    *(("swarm unlock-key", "quiet", "q"), ("swarm ca", "quiet", "q"), ("node rm", "force", "f")),
    *(("secret create", "label", "l"), ("secret create", "driver", "d"), ("config create", "label", "l")),
    *(
        ("service rollback", "quiet", "q"),
        ("container rm", "force", "f"),
        ("container rm", "volumes", "v"),
        ("container rm", "link", "l"),
    ),
    *(
        ("container stop", "timeout", "t"),
        ("container stop", "signal", "s"),
        ("container kill", "signal", "s"),
        ("container update", "memory", "m"),
    ),
    ("container update", "cpu-shares", "c"),
}
_ALWAYS = {
    "network prune": ["-f"],
    "volume prune": ["-f"],
    "image prune": ["-f"],
    "builder prune": ["-f"],
    "container prune": ["-f"],
    "swarm ca": ["-d"],
    "container run": ["-d"],
    "service scale": ["-d"],
    "service rollback": ["-d"],
}


def others(count: int, seed: int) -> Iterator[Row]:
    """Yields each value of each flag alone, each set of arguments, and ``count`` flag combinations per verb."""
    rng = random.Random(seed)
    for verb, table, arguments in VERBS:
        for args in dict.fromkeys(map(tuple, arguments)):
            for state in _states(verb):
                yield _line(verb, [], args, rng, state)
        for name, tried in table.items():
            for value in tried:
                yield _line(
                    verb, _random_spelling(verb, name, value, rng), arguments[0], rng, rng.choice(_states(verb))
                )
        for _ in range(count if table else 0):
            flags = [
                part
                for name in rng.sample(sorted(table), rng.randint(1, min(5, len(table))))
                for _ in range(rng.choice((1, 1, 1, 2)))
                for part in _random_spelling(verb, name, _likely(table[name], rng), rng)
            ]
            yield _line(verb, flags, rng.choice(arguments), rng, rng.choice(_states(verb)))


def _likely(values: Sequence[str], rng: random.Random) -> str:
    return values[min(int(rng.random() ** 2 * len(values)), len(values) - 1)]


def _states(verb: str) -> list[dict[str, object]]:
    if verb in ("swarm unlock-key", "swarm update", "swarm join-token"):
        return [{}, {"autolock": True}]
    if verb in ("node promote", "node demote", "node update"):
        return [{}, {"role": "manager"}]
    if verb == "swarm ca":
        return [{}, {"trust_root": "PEM\n"}]
    if verb in ("container run", "container create"):
        return [{}, {"images": False}]
    if verb == "swarm unlock":
        return [{"local_state": state} for state in ("active", "locked", "inactive", "pending")]
    return [{}]


def _random_spelling(verb: str, name: str, value: str, rng: random.Random) -> list[str]:
    if value == "true" and rng.random() < 0.7:
        return [f"--{name}"]
    short = next((letter for v, n, letter in _SHORT if (v, n) == (verb, name)), "")
    boolean = (VERBS and any(v == verb and table.get(name) is V["BOOLS"] for v, table, _ in VERBS)) or name == "rotate"
    forms = [[f"--{name}={value}"], *([] if boolean else [[f"--{name}", value]])]
    forms += (
        [[f"-{short}={value}"], *([] if boolean or not value else [[f"-{short}{value}"], [f"-{short}", value]])]
        if short
        else []
    )
    return rng.choice(forms)


def _line(verb: str, flags: Sequence[str], args: Sequence[str], rng: random.Random, state: dict[str, object]) -> Row:
    argv = [*verb.split(), *_ALWAYS.get(verb, ()), *flags, *args]
    if args and rng.random() < 0.1 and not verb.startswith("container "):
        argv = [*verb.split(), *args, *_ALWAYS.get(verb, ()), *flags]
    before = rng.randrange(len(BEFORES)) if verb in ("service scale", "service rollback") else None
    return row(argv, rng.choice(("1.50", "1.50", "1.41", "1.45", "1.51")), before, **state)
