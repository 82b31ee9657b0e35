"""Random keys and resizes on a real swarm under churn: ``python -m tests.lab.random_keys [MINUTES] [SEED] [SCRIPT]``.

Needs root, and a checkout and a Python that other users can read. ``sh SCRIPT NODE`` runs on each node, the manager
last, and fills the swarm; the default is the lab's sample. Reports tracebacks, exits, freezes, changes to objects that
were not selected or named, and the memory in use. The folder that it prints keeps the screens, events, log and sweeps.
"""

from __future__ import annotations

import contextlib
import faulthandler
import json
import os
import random
import re
import shutil
import signal
import string
import subprocess
import sys
import tempfile
import threading
import time
from collections import Counter, defaultdict
from collections.abc import Iterator
from dataclasses import replace
from itertools import pairwise
from pathlib import Path
from typing import Any

from tests.lab import lab as labs
from tests.lab.engine_api import EngineError
from tests.lab.spec import REPOSITORY, SWARM_OF_THREE, LabSpec, NodeUser
from tests.walk.tmux import READING_TIME, Tmux

#: Actions that would end the program, run a command on a host, or log in to a registry.
_DISABLED = ("quit", "run.all", "maintenance.maintain", "registry.login")
_TMUX = {"ctrl+": "C-", "shift+tab": "BTab", "shift+": "S-", "backspace": "BSpace", "delete": "DC"}
_WORDS = ("api", "web", "prod", "postgres", "worker1", "staging", "zzz", "2", "3", "10m", "lab", "a" * 40)
_LISTS = ("svc",) * 7 + ("ps",) * 3 + ("stk", "stk", "no", "tsk", "net", "vol", "img", "cfg", "sec")
_CHANGES = ("s + enter", "s - enter", "s", "r", "r", "ctrl+d", "ctrl+l", "p", "a down enter", "e tab a ctrl+s")
#: Seconds on one page, despite the keys, that count as a freeze.
_FREEZE = 120
_BLANK = re.compile(r" dnet .*\n 1.*\n{10}")
_QUESTION = re.compile(r"╭─ (.*?\?)")
#: Events that swarm does not cause by itself: a type, an action and the names of the attributes.
_CLIENT_EVENTS = (
    r"(service|secret|config|network|node) remove|(service|secret|config|network) create|image (untag|delete)"
    r"|service update(?!.*updatestate)|node update.*(availability|role)|container (pause|rename|restart|update)"
)


def program() -> int:
    """Runs dnet-tui without what could harm this machine, whose files the nodes share, or dissolve the swarm."""
    import dnet_tui

    dnet_tui._load = lambda _: None  # a second import would undo the changes below
    from backends.engine.client import SdkEngine
    from backends.engine.exec import HijackedExec
    from backends.model import Kind
    from backends.util.errors import BackendError
    from tui.actions.registry import ACTIONS
    from tui.app.clusters import OpenClusters
    from tui.app.dock import shell
    from tui.app.heap import Heap
    from tui.screens.change import fix

    start, write, call, sweep = shell._start, HijackedExec.write, SdkEngine.call, Heap._sweep

    async def refuse(*_: Any) -> Any:
        raise BackendError("Not allowed in this test.")

    async def starts(workspace: Any, key: Any, request: Any) -> Any:
        return await (
            refuse() if key.kind is Kind.NODE or request.tools is not None else start(workspace, key, request)
        )

    async def writes(session: Any, data: bytes) -> None:
        harmless = b"".join(re.findall(rb"\x1b[\[O][\d;]*[A-DFHR]|[A-Za-z0-9]", data))
        await write(session, harmless if session._tty else data)

    async def calls(engine: Any, method: str, path: str, **rest: Any) -> Any:
        too_much = r"^/swarm/(leave|init)|^/services.*('(Replicas|MaxConcurrent)': \d\d|'Type': 'bind')"
        return await (refuse() if re.search(too_much, f"{path} {rest}") else call(engine, method, path, **rest))

    def sweeps(heap: Heap) -> None:
        began, blocks = time.thread_time(), sys.getallocatedblocks()
        sweep(heap)
        if heap._sweep_timer is None:
            with Path("sweeps").open("a") as file:
                live, seconds = f"{heap.live_blocks:,} of {blocks:,} blocks live", time.thread_time() - began
                print(time.strftime("%T"), f"{live}, {len(sys.modules)} modules, {seconds:.2f} s", file=file)

    def census(*_: Any) -> None:
        from tests.bench.soak import _census

        counts = {"blocks with garbage": sys.getallocatedblocks(), **_census()}
        Path("census.json").write_text(json.dumps(dict(Counter(counts).most_common()), indent=0))

    shell._start, HijackedExec.write, SdkEngine.call, fix.run_fix = starts, writes, calls, refuse
    Heap._sweep = sweeps
    OpenClusters.open_demo = lambda *_, **__: None  # the keys would stay there, away from the real swarm
    for action in ACTIONS:
        if action.id in _DISABLED:
            object.__setattr__(action, "run", lambda *_: None)
    signal.signal(signal.SIGUSR1, census)
    faulthandler.register(signal.SIGUSR2)
    del sys.argv[1:]
    return dnet_tui.main()


class Monkey:
    """Presses the keys, and records the screen before each one."""

    def __init__(self, seed: int, folder: Path) -> None:
        from tui.actions.keys.names import CHARACTER_KEYS
        from tui.actions.registry import ACTIONS

        signs = {name: sign for sign, name in CHARACTER_KEYS.items()}
        actions = [action for action in ACTIONS if action.id not in _DISABLED]
        keys = {re.sub(r"\w+$", lambda name: signs.get(name[0], name[0]), key) for one in actions for key in one.keys}
        self.keys = sorted(keys | set(string.ascii_uppercase))  # the capitals sort
        self.verbs = sorted({action.verb for action in actions if action.verb})
        self.rng, self.folder, self.screen, self.size = random.Random(seed), folder, "", (120, 36)
        self.counts: Counter[str] = Counter()
        self.pages: Counter[str] = Counter()

    def next_keys(self) -> Iterator[str]:
        """Yields one sequence, which depends on the screen."""
        rng, pick, screen = self.rng, self.rng.choice, self.screen
        chance, leave = rng.random(), ("escape",) * rng.randint(1, 3)
        if "key ignored" in screen:
            yield "wait"
        if re.search(r"press enter to return.*\s*\Z", screen):
            yield "enter"
        elif re.search(r"to return$|IN SHELL|SHELL ENDED", screen, re.M):
            yield from (*pick(_WORDS[:-1]), pick(("left", "up", "home")), "ctrl+]")
            yield from ("ctrl+]", "wait", "W", "wait", "y") if rng.random() < 0.7 else ("ctrl+]", "ctrl+]")
        elif (word := re.search(r"Type (\S+) to continue", screen)) and chance < 0.5:
            yield from ("wait", *word[1], "enter")
        elif re.search(r"╭─|esc cancel", screen) and chance < 0.8:
            yield from ("wait", *pick((("y",), ("y",), ("y",), ("enter",), ("tab", "enter"), ("escape",))))
        elif " pending confirmation" in screen and chance < 0.5:
            yield from (*leave, "A", "wait")
        elif (chance := rng.random()) < 0.25:
            yield from rng.choices(self.keys, k=rng.randint(1, 4))
        elif chance < 0.37:
            hints = re.findall(r"(?:^ |  )(\^?\w|enter|tab) \w", screen.rstrip().rpartition("\n")[2]) or ["escape"]
            yield pick(hints).replace("^", "ctrl+")
        elif chance < 0.47:
            yield from rng.choices(("down", "down", "down", "up", "space", "pagedown", "enter", "tab"), k=3)
        elif chance < 0.57:
            yield from (*leave, ":", *pick(self.verbs), *pick(((), (), ("space", *pick(_WORDS)), ("space", "tab"))))
            yield "enter"
        elif chance < 0.78:
            yield from (*leave, ":", *pick(_LISTS), "enter")
            yield from rng.choices(("down",) * 8 + ("up", "space", "pagedown"), k=rng.randint(1, 4))
            yield from (*pick(_CHANGES).split(), "wait") if rng.random() < 0.7 else (pick(string.ascii_letters),)
        elif chance < 0.85:
            yield from (*pick((("/",), ("ctrl+p",), (), ("ctrl+p", "down"))), *pick(_WORDS), pick(("enter", "down")))
        elif chance < 0.92:
            x, y, button = rng.randint(1, self.size[0]), rng.randint(1, self.size[1]), pick((0, 0, 0, 2, 64, 65))
            yield from (f"\x1b[<{button};{x};{y}M" + f"\x1b[<{button};{x};{y}m" * (button < 64),) * pick((1, 1, 2))
        elif chance < 0.93:
            yield from ("ctrl+]", "ctrl+]", "wait", "W", "wait", "y", ":", *"ctx", "space", *"default", "enter")
        else:
            yield "resize"

    def press(self, app: Tmux, key: str) -> None:
        if key == "wait":
            time.sleep(READING_TIME)
            return
        self.screen = app.screen()
        with (self.folder / "screens.jsonl").open("a") as file:
            print(json.dumps((time.time(), key, self.screen)), file=file)
        self.counts["resizes" if key == "resize" else "mouse events" if key[0] == "\x1b" else "keys"] += 1
        if key == "resize":
            between, small = self.rng.randint, self.rng.random() < 0.15
            self.size = (between(1, 79), between(1, 23)) if small else (between(80, 200), between(24, 60))
            self.size = (80, 24) if self.rng.random() < 0.15 else self.size
            app.resize(*self.size)
        elif len(key) == 1 or key[0] == "\x1b":
            app._tmux("send-keys", "-t", "walk", "-l", "--", key)
        else:
            app.keys(re.sub("|".join(map(re.escape, _TMUX)), lambda match: _TMUX[match[0]], key))
        time.sleep(self.rng.uniform(0.08, 0.4))

    def run(self, app: Tmux, pid: int, end: float) -> Iterator[str]:
        """Presses keys until ``end`` or the program's exit; yields the problems."""
        page, moved, measured = "", time.time(), 0.0
        while time.time() < end:
            asked = _QUESTION.search(self.screen)
            for key in self.next_keys():
                self.press(app, key)
                if "Traceback (most" in self.screen:
                    yield f"a traceback on the screen:\n{self.screen}"
                title = re.match(r".*\n.*\n━━ (?:.*\[(\w+)\]|.* › ([a-z]+) |(\w+))", self.screen)
                if title and title[title.lastindex] != page:
                    page, moved = title[title.lastindex], time.time()
                    self.pages[page] += 1
                if _QUESTION.search(self.screen) and not asked and self.rng.random() < 0.7:
                    break
            if self.size < (80, 24) and self.rng.random() < 0.3:
                self.press(app, "resize")
            self.screen = app.screen()
            if _BLANK.match(self.screen) and (time.sleep(3) or _BLANK.match(app.screen())):
                yield "a blank page"
            try:
                status = dict(re.findall(r"(\w+):\s+(\d+)", Path(f"/proc/{pid}/status").read_text()))
                memory, files = int(status["VmRSS"]) / 1024, len(os.listdir(f"/proc/{pid}/fd"))
            except OSError, KeyError:
                yield f"the program exited:\n{self.screen}"
                return
            if time.time() - moved > _FREEZE:
                moved = time.time()
                os.kill(pid, signal.SIGUSR2)
                yield f"no other page for {_FREEZE} s:\n{self.screen}"
            if time.time() - measured > 180 or time.time() >= end:
                measured = time.time()
                print(f"{time.strftime('%T')} {memory:.1f} MiB, {status['Threads']} threads, {files} files", flush=True)


class Churn:
    """Another client, which changes the swarm every 5 s, and undoes what it and the keys have done."""

    def __init__(self, lab: labs.Lab, seed: int, log: Path) -> None:
        self.lab, self.rng, self.log, self.manager = lab, random.Random(seed), log, lab.manager
        self.stopped, self.counts = threading.Event(), Counter[str]()
        self.original = {kind: self.listed(kind) for kind in ("networks", "secrets", "configs", "services")}

    def listed(self, kind: str) -> dict[str, Any]:
        objects: Any = self.manager.api("GET", f"/{kind}", timeout=10)
        if kind == "networks":
            specs = [(one, {key: one[key] for key in ("Name", "Driver", "Labels", "Ingress")}) for one in objects]
            return {one["Name"]: {"ID": one["Id"], "Spec": spec} for one, spec in specs if one["Scope"] == "swarm"}
        return {(one["Spec"] if kind != "nodes" else {}).get("Name") or one["ID"]: one for one in objects}

    def send(self, kind: str, old: Any, spec: Any) -> None:
        """Creates an object (without ``old``), removes it (without ``spec``) or updates it."""
        path = f"/{kind}/{old['ID']}" if old else f"/{kind}/create"
        path += f"/update?version={old['Version']['Index']}" if old and spec else ""
        with self.log.open("a") as file, contextlib.suppress(EngineError):
            print(json.dumps((time.time(), old["ID"] if old else spec["Name"])), file=file)
            self.manager.api("POST" if spec else "DELETE", path, spec, timeout=10)

    def repair(self) -> None:
        for node in self.lab.engines:
            node.restore_link()
        self.manager = next(node for node in self.lab.engines if node.api("GET", "/info")["Swarm"]["ControlAvailable"])
        nodes = {one["Description"]["Hostname"]: one for one in self.listed("nodes").values()}
        for node in self.lab.engines:
            spec = {"Role": node.spec.role, "Availability": "active", "Labels": {}}
            if node.name not in nodes:
                token = self.manager.docker("swarm", "join-token", "-q", "worker").strip()
                node.api("POST", "/swarm/leave?force=1")
                node.docker("swarm", "join", "--token", token, self.manager.address)
            elif nodes[node.name]["Spec"] != spec:
                self.send("nodes", nodes[node.name], spec)
        text, updates = json.dumps(self.original), 0
        for kind in self.original:
            now, wanted = self.listed(kind), json.loads(text)[kind]
            for name in now.keys() - wanted.keys():
                if not name.startswith("dnet-"):
                    self.send(kind, now[name], None)
            for name, one in self.rng.sample(sorted(wanted.items()), len(wanted)):
                if name not in now:
                    self.send(kind, None, {"Data": "eA==", **one["Spec"]})
                elif kind == "services" and now[name]["Spec"] != one["Spec"] and (updates := updates + 1) < 4:
                    self.send(kind, now[name], one["Spec"])
                elif kind != "services":
                    text = text.replace(one["ID"], now[name]["ID"])

    def change(self, step: str) -> None:
        service, worker = self.rng.choice(list(self.listed("services").values())), self.rng.choice(self.lab.engines[1:])
        spec = service["Spec"]
        if step == "scale" and "Replicated" in spec["Mode"]:
            self.send("services", service, {**spec, "Mode": {"Replicated": {"Replicas": self.rng.randint(0, 3)}}})
        elif step in ("scale", "update"):
            spec["TaskTemplate"]["ForceUpdate"] += 1
            self.send("services", service, spec)
        elif step in ("remove", "recreate"):
            self.send("services", service, None)
            if step == "recreate":
                self.send("services", None, spec)
        elif step == "kill" and (containers := worker.api("GET", "/containers/json")):
            worker.api("POST", f"/containers/{self.rng.choice(containers)['Id']}/kill")
        elif step == "drain":
            node = self.manager.api("GET", f"/nodes/{worker.name}")
            self.send("nodes", node, {**node["Spec"], "Availability": "drain"})
        elif step == "cut":
            worker.cut_link()

    def run(self) -> None:
        weights = {"scale": 25, "update": 20, "remove": 12, "recreate": 20, "kill": 20, "drain": 1.5, "cut": 1.5}
        while True:
            for step in (*self.rng.choices(list(weights), list(weights.values()), k=4), "repair"):
                if self.stopped.wait(5):
                    return
                try:
                    self.repair() if step == "repair" else self.change(step)
                    self.counts[step] += 1
                except Exception as error:  # the keys may have broken anything; the next repair tries again
                    self.counts["failed"] += 1
                    print(f"churn: {step}: {error!r:.200}", flush=True)


def _selection(screen: str) -> str:
    """The text that says what a key acts on: selected rows, titles, dialogs, prompts and command lines."""
    rows, stack, found = screen.splitlines(), "", []
    prompt = max(
        (at for at, row in enumerate(rows) if at > 3 and row.startswith(("━━", "── Equivalent"))), default=len(rows)
    )
    for at, row in enumerate(rows):
        if heading := re.match(r"..[▾▸] (\S+)", row):
            stack = heading[1]
        if selected := re.match(r"(?:▌.|.◆)(  (?=\S))?(.*)", row):
            found.append(f"{stack}_{selected[2]}" if selected[1] and stack else selected[2])
        if at >= prompt or re.match(r"━━| ?:", row):
            found.append(row)
        found += re.findall(r"[╭│].*", row)
    return "\n".join(found)


def _names(text: str, name: str) -> bool:
    """Whether a text has a name, which may be shortened."""
    if task := re.fullmatch(r"(.*)(\.[a-z0-9]{4})[a-z0-9]{21}", name):
        return _names(text, task[1]) or _names(text, task[1] + task[2])
    words = set(re.findall(r"[\w.…/:@-]*\w[\w.…/:@-]*", text))
    shortened = (".*".join(map(re.escape, word.split("…"))) for word in words if "…" in word and len(word) > 6)
    whole = re.search(rf"(?<![\w-]){re.escape(name)}(?![\w-])", text)
    return bool(whole) or any(re.fullmatch(pattern, name) for pattern in shortened)


def check_targets(folder: Path, counts: Counter[str]) -> Iterator[str]:
    """Compares the journal with the screens before each change, and the engines' events with the journal."""

    def read(pattern: str) -> list[Any]:
        return [json.loads(row) for path in sorted(folder.glob(pattern)) for row in path.read_text().splitlines()]

    screens, events, names, created = read("screens.jsonl"), read("*.events"), defaultdict(set), {}
    for event in events:
        id = event["Actor"]["ID"]
        names[id].add(event["Actor"]["Attributes"].get("name") or id)
        if event["Action"] == "create":
            created.setdefault(id, event["timeNano"] / 1e9)
    own = {one["Actor"]["ID"] for one in events if "dnet-tui.helper" in one["Actor"]["Attributes"]}
    own |= {id for id in names if any(name.startswith("dnet-") for name in names[id])}
    touched = [(at, at + 15, what) for at, what in read("churn.jsonl")]
    for entry in {entry["id"]: entry for entry in read("journal*.jsonl")}.values():
        if entry["outcome"] in ("cancelled", "dry run"):
            continue
        at, ids = entry["time"], [one.partition("/")[2] for one in entry.get("objects", ())]
        until = at + 15 + entry.get("seconds", 0) + 600 * bool(entry.get("procedure") or entry.get("record"))
        touched.append((at - 1, until, json.dumps(entry)))
        counts["changes sent"] += 1
        if re.fullmatch(r"docker service rm \S+-copy-\w{6}", entry["line"]):  # a temporary copy goes with its shell
            continue
        before = [one for one in screens if one[0] <= at]
        # A change without a confirmation is sent some keys after the one that asked for it.
        seen = "\n".join(_selection(one[2]) for one in before if one[0] > at - 2 or one is before[-1])
        if re.search(r"◆ \d+ marked", before[-1][2]):  # marked rows may have scrolled away
            seen += "".join(f"\n{row[2:]}" for one in before[-50:] for row in one[2].splitlines() if row[1:2] == "◆")
        # A later step of a batch was named in the batch's dialog.
        if any(re.search(r" \w+s: \d+ of \d+: ", one[2]) for one in before[-10:]):
            seen += next((_selection(one[2]) for one in before[::-1] if re.search(r"╭─.* \d+ \w+s\?", one[2])), "")
        scope = "".join(re.findall(r"stack: (\S+)", before[-1][2].partition("\n")[0]))
        titles = [(one[0], _QUESTION.findall(one[2])) for one in before[-60:]]
        asked = (
            max((now for (_, old), (now, new) in pairwise(titles) if old != new), default=at) if titles[-1][1] else at
        )
        for id in ids or re.split("[ ,]", entry["name"])[:1]:  # a stack has only a name
            if ids and not names[id]:  # no event names it, as with the default networks
                counts["objects not checked"] += 1
                continue
            counts["objects checked"] += 1
            stacks = {name.partition("_")[0] for name in names[id]} if entry["noun"] == "stack" else set()
            scoped = {name.partition("_")[2] for name in names[id] if _names(scope, name.partition("_")[0])}
            if (
                not any(_names(seen, name) for name in (*names[id], *stacks, *scoped, id, id[:12]))
                and created.get(id, 0) < at
            ):
                yield f"wrong target {names[id]} at {at}: {entry['line']}\n{before[-1][2]}"
            elif asked < created.get(id, 0) < at:
                yield f"{names[id]} is newer than its confirmation at {at}: {entry['line']}"
    for event in events:
        at, (id, attributes) = event["timeNano"] / 1e9, (event["Actor"]["ID"], event["Actor"]["Attributes"])
        what = " ".join((event["Type"], event["Action"], *attributes))
        by_client = re.match(_CLIENT_EVENTS, what) and (event["Type"] != "network" or event["scope"] == "swarm")
        if by_client and screens[0][0] < at < screens[-1][0] and id not in own:
            counts["events checked"] += 1
            if event["Type"] == "image" and names[id] <= {
                id,
                "DELETE /images/",
            }:  # containerd's image store reports no tags
                names[id].add("DELETE /images/")
            if not any(
                start <= at <= end and any(one in text for one in (id, *names[id])) for start, end, text in touched
            ):
                yield f"in neither the journal nor the churn, at {at}: {what} {names[id]}"


def main(minutes: str = "60", seed: str = "1", script: str = "") -> int:
    for number in (signal.SIGHUP, signal.SIGTERM):
        signal.signal(number, lambda *_: sys.exit(1))
    folder, problems = Path(tempfile.mkdtemp(prefix="random-keys-")), []
    print(folder, flush=True)
    nodes = tuple(replace(node, users=(NodeUser("ops"),)) for node in SWARM_OF_THREE)
    with contextlib.ExitStack() as stack:
        lab = stack.enter_context(labs.borrowed(LabSpec(f"keys-{os.getpid()}", nodes, sample=not script)))
        home = lab.manager.folder / "home/upper/ops"
        state = home / ".local/state/dnet-tui"
        for node in reversed(lab.engines):
            events = ["docker", "-H", f"unix://{node.socket}", "events", "--since=1", "--format={{json .}}"]
            file = stack.enter_context((folder / f"{node.name}.events").open("w"))
            stack.callback(subprocess.Popen(events, stdout=file).kill)
            if script:
                node.run("sh", os.path.abspath(script), node.name, timeout=600)
        churn, monkey = Churn(lab, int(seed), folder / "churn.jsonl"), Monkey(int(seed), folder)
        threading.Thread(target=churn.run, daemon=True).start()
        user = ("setpriv", "--reuid=ops", "--regid=ops", "--init-groups", "env", "-i", "HOME=/home/ops", "USER=ops")
        values = "PATH=/usr/bin:/usr/sbin LANG=C.UTF-8 TERM=tmux-256color EDITOR=true DNET_TUI_VIA_SWARM=never"
        python = ("sh", "-c", 'exec "$0" -m tests.lab.random_keys program 2>>stderr', sys.executable)
        command = lab.manager.enter([*user, *values.split(), f"PYTHONPATH={REPOSITORY}", *python], cwd="/home/ops")
        end = time.time() + float(minutes) * 60
        while time.time() < end:
            with Tmux(command, columns=monkey.size[0], rows=monkey.size[1]) as app:
                app.resize(*(size := (120, 36)))
                app.wait("1:")
                pid, monkey.size = int(app._tmux("display-message", "-p", "#{pane_pid}")), size
                for _ in range(2):  # below tmux's shell and nsenter
                    pid = int(subprocess.check_output(["pgrep", "-P", str(pid)]))
                for problem in monkey.run(app, pid, end):
                    problems.append(problem)
                    print(time.strftime("%T"), problem, flush=True)
                with contextlib.suppress(ProcessLookupError):
                    os.kill(pid, signal.SIGUSR1)
                    time.sleep(15)
        churn.stopped.set()
        for path in (
            home / "stderr",
            home / "sweeps",
            home / "census.json",
            *state.glob("dnet-tui.log*"),
            *state.glob("journal*"),
        ):
            with contextlib.suppress(OSError):
                shutil.copy(path, folder)
    errors = "".join(path.read_text() for path in (folder / "stderr", *folder.glob("dnet-tui.log*")))
    problems += re.findall(r"^.*(?:Traceback \(most| ERROR |Warning: ).*", errors, re.M)
    problems += check_targets(folder, monkey.counts)
    print(dict(monkey.counts), dict(churn.counts), dict(monkey.pages), *problems, f"{len(problems)} problems", sep="\n")
    return bool(problems)


if __name__ == "__main__":
    sys.exit(program() if sys.argv[1:] == ["program"] else main(*sys.argv[1:]))
