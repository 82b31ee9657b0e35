"""Hypothesis strategies for command lines of every verb, built from the flag tables."""

from __future__ import annotations

from collections.abc import Sequence
from functools import cache

from hypothesis import strategies as st

from backends.change.cli.flags import Flag
from backends.change.request import OWN_PROGRAM
from backends.change.verbs import NOUNS, Verb, verb_named, verbs_of
from tests.recorder.cases_run import RUN

#: All docker commands that change something.
VERBS = tuple(verb for noun in NOUNS for word, verb in verbs_of(noun).items() if word == verb.words[1])
#: Verbs whose requests dnet-tui builds itself; for stacks the docker CLI builds them.
COMPARED = tuple(verb for verb in VERBS if verb.words[0] != "stack")

#: Valid sample values for flag types that cannot be generated.
SAMPLES: dict[str, list[str]] = {
    "bool": ["true", "false"],
    "float": ["0", "0.25", "1e-3", ".5"],
    "duration": ["10s", "1m30s", "0", "1.5h", "100ms", "2µs"],
    "decimal": ["1", "0.5", ".25", "1/2", "1e-1"],
    "bytes": ["64m", "1.5g", "10KiB", "0", "1 gb"],
    "pref": ["spread=node.labels.zone", "spread=a=b"],
    "credential-spec": ["file://c.json", "config://cs", ""],
    "command": ["serve --fast", '"a b" c', "", "a#b", "'x y'"],
    "mount": [
        "type=bind,source=/a b,target=/c,readonly",
        'target=/v,volume-driver=local,volume-opt=type=nfs,"volume-opt=o=addr=1,rw"',
        "type=tmpfs,target=/t,tmpfs-size=64m,tmpfs-mode=1770",
    ],
    "port": ["80", "8080:80/udp", "8000-8002:80-82", "published=8080,target=80,mode=host"],
    "network": ["app", "name=app,alias=www,driver-opt=a=b"],
    "secret": ["a", "source=a,target=/run/x,mode=0400"],
    "config": ["a", "source=a,target=/etc/x,uid=1"],
    "ulimit": ["nofile=1024:2048", "nproc=-1"],
    "filter": ["until=24h", "label!=a"],
    "ipNetSlice": ["10.30.0.0/16", "10.1.0.0/16,10.2.0.0/16"],
    "node-addr": ["10.0.0.1:2377", "eth0", ""],
    "external-ca": ["protocol=cfssl,url=https://x"],
    "strings": ["10.20.0.0/24", "a,b", ""],
    "map": ["a=b", "bare", "a=b=c"],
}
PRINTABLE = st.text(st.characters(exclude_categories=("Cs", "Cc")), max_size=12)


def texts(flag: Flag, tried: Sequence[str] = ()) -> st.SearchStrategy[str]:
    """Valid values for a flag; those recorded from the CLI, if there are any."""
    valid = [text for text in tried if _parses(flag, text)]
    if valid:
        return st.sampled_from(valid)
    if flag.choices:
        return st.sampled_from(flag.choices)
    if flag.type.name in SAMPLES:
        return st.sampled_from(SAMPLES[flag.type.name])
    if flag.type.name in ("uint", "uint32", "int"):
        return st.integers(0, 2**31).map(str)
    if flag.type.name == "list" and flag.type.hint:
        known = ["a=1", "a=two words", "10.0.0.1", "db:10.0.0.7", "example.com", "gpu=2", "A=", "x='y'", "stdout"]
        return st.sampled_from([text for text in known if _parses(flag, text)])
    return PRINTABLE


def _parses(flag: Flag, text: str) -> bool:
    try:
        flag.type.parse(text)
    except ValueError:
        return False
    return True


def lines(verb: Verb) -> st.SearchStrategy[list[str]]:
    """The argv of a command, with flags in any order and spelling."""
    return _lines_of(verb.name)


@cache
def _lines_of(verb_name: str) -> st.SearchStrategy[list[str]]:
    """Builds a verb's strategies once: Hypothesis takes longer to set one up than to draw from it."""
    verb = verb_named(*verb_name.split())
    tried = RUN if verb.name in ("container run", "container create") else {}
    values = {name: texts(flag, tried.get(name, ())) for name, flag in verb.table.items()}
    flags = st.lists(st.sampled_from(sorted(verb.table)), max_size=8) if verb.table else st.just([])
    positional, either = arguments(verb), st.booleans()

    @st.composite
    def line(draw: st.DrawFn) -> list[str]:
        words: list[str] = []
        names = draw(flags)
        for name in names if verb.name != "service create" else _once(_once(names, "mount"), "network"):
            flag, text = verb.table[name], draw(values[name])
            if flag.is_bool:
                words.append(f"--{name}={text}" if draw(either) else f"--{name}")
            elif flag.short and draw(either):
                words += [f"-{flag.short}", text]
            else:
                words += [f"--{name}={text}"] if draw(either) else [f"--{name}", text]
        return [*(() if verb.words[0] == OWN_PROGRAM else ("docker",)), *verb.words, *words, *draw(positional)]

    return line()


def arguments(verb: Verb) -> st.SearchStrategy[list[str]]:
    """Arguments that a verb takes."""
    name = st.sampled_from(["web", "a-b", "two words", "x'y", "ü"])
    if verb.name == "service scale":
        return st.lists(st.sampled_from(["web=3", "db=0"]), min_size=1, max_size=3)
    if verb.name == "swarm join-token":
        return st.sampled_from([["worker"], ["manager"]])
    if verb.name == "service create":
        return st.builds(lambda image, command: [image, *command], name, st.lists(PRINTABLE, max_size=3))
    max_count = verb.min_args + 2 if verb.max_args is None else verb.max_args
    return st.lists(name, min_size=verb.min_args, max_size=max_count)


def _once(names: list[str], name: str) -> list[str]:
    """Keeps only the first occurrence of a flag: duplicate mount targets and networks are rejected."""
    first = names.index(name) if name in names else -1
    return [n for i, n in enumerate(names) if n != name or i == first]
