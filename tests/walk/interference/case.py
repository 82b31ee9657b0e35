"""Runs a command as an operator would, lets the event happen during it, and collects the evidence."""

from __future__ import annotations

import contextlib
import os
import signal
import subprocess
import time
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, field

from tests.lab.engine_api import wait_for
from tests.walk.data_lab import start
from tests.walk.interference.draw import WORKERS
from tests.walk.interference.stack import Server, Stack, Task, prune

_PREFIX = "dnet-tui:"
_FLAGS = ("--yes", "--wait-timeout=90s")


@dataclass
class Run:
    """One run of dnet-tui."""

    args: tuple[str, ...]
    code: int = 0
    stdout: str = ""
    stderr: list[str] = field(default_factory=list)

    @property
    def steps(self) -> list[str]:
        """The lines of progress."""
        return [line for line in self.stderr if not line.startswith((_PREFIX, " "))]

    @property
    def complaints(self) -> list[str]:
        """The lines of its errors and late warnings. The plan and the progress name nodes whatever happens."""
        steps = self.steps
        late = self.stderr[self.stderr.index(steps[0]) :] if steps else self.stderr
        return [line for line in late if line not in steps] + (self.stdout.splitlines() if self.code else [])


@dataclass
class Evidence:
    plan: str = ""
    #: The tasks that ran before the command, and the IDs of those that ran in the end.
    before: list[Task] = field(default_factory=list)
    after: set[str] = field(default_factory=set)
    runs: list[Run] = field(default_factory=list)
    #: Whether the event began, and whether it ended, while the command was running.
    began_inside: bool = False
    ended_inside: bool = False
    #: The tasks that ran when the event began, and the IDs of those that Swarm created during it.
    met_by_event: list[Task] = field(default_factory=list)
    created_by_event: set[str] = field(default_factory=set)
    #: Why the stack did not work in the end.
    outage: str = ""
    is_unfinished: bool = False
    #: The output of ``dnet-tui why``, if a deploy or a restart may have displaced the database.
    why: str = ""
    servers: list[Server] = field(default_factory=list)
    acknowledged: set[str] = field(default_factory=set)
    #: The rows in each worker's copy.
    copies: dict[str, set[str]] = field(default_factory=dict)
    #: The rows in the backup's file, if there is one, and those that had been acknowledged before it was begun.
    saved: set[str] | None = None
    due: set[str] = field(default_factory=set)
    #: The temporary objects of a backup or rehearsal that stayed.
    leftovers: list[str] = field(default_factory=list)


class Case:
    """Prints all that happens, with the time, so that pytest shows it after a failure."""

    def __init__(self, stack: Stack, step: int, delay: float) -> None:
        self.stack, self.lab, self.draw = stack, stack.lab, stack.draw
        self.evidence = Evidence()
        self.steps_seen = 0
        self._step, self._delay = step, delay
        self._is_pending = self.draw.event != "nothing"
        self._file = stack.folder / "backup.tar"
        self._began = time.monotonic()

    def play(self) -> Evidence:
        stack, evidence = self.stack, self.evidence
        evidence.due = stack.acknowledged()
        if self.draw.replaces_data or self.draw.command == "rehearse":
            assert self._run("backup", *_FLAGS, stack.name, str(self._file)).code == 0
            stack.wait_for_rows(90)
        commands = self._commands()
        evidence.before = stack.running()
        plan = self._run(*commands[0], "--plan")
        assert plan.stdout, "there is no plan"
        evidence.plan = plan.stdout
        for command in commands:
            evidence.runs.append(self._run(*command, *_FLAGS, is_exposed=True))
            if has_failed := evidence.runs[-1].code != 0:
                self._recover()
        had_no_record = any("no unfinished changes" in line for line in evidence.runs[-1].stderr)
        if commands[1:] and has_failed and (self.draw.event == "restart" or had_no_record):
            # A start or activation that found no engine, or was killed before it began, is simply repeated.
            evidence.runs.append(self._run(*commands[-1], *_FLAGS))
        self._collect()
        return evidence

    def _commands(self) -> list[tuple[str, ...]]:
        stack, draw = self.stack, self.draw
        wait = () if draw.storage == "shared" else ("--local-data=wait",)
        pin = () if draw.storage == "shared" or draw.is_pinned else ("--pin-data",)
        return {
            "drain": [("drain", *wait, draw.home), ("activate", draw.home)],
            "maintain": [("maintain", *wait, "--run=echo upgrading; sleep 2", "--reboot", draw.home)],
            "rebalance": [("rebalance",)],
            "move": [("move", f"{stack.name}_db", draw.other)],
            "backup": [("backup", stack.name, str(self._file))],
            "pause": [("backup", "--pause", stack.name, str(self._file))],
            "restore": [("restore", str(self._file))],
            "data": [("restore", "--data-only", str(self._file))],
            "rehearse": [("restore", "--rehearse", str(self._file))],
            "stop": [("stop", *pin, stack.name), ("start", stack.name)],
            "deploy": [("deploy", *pin, "--resolve-image=never", "-c", stack.compose_file(2), stack.name)],
        }[draw.command]

    def _log(self, text: str) -> None:
        for line in text.splitlines():
            print(f"{time.monotonic() - self._began:5.1f}  {line}\n", end="")

    def _run(self, *args: str, is_exposed: bool = False) -> Run:
        self._log(f"$ dnet-tui {' '.join(args)}")
        run = Run(args)
        process = start(self.lab, *args, stderr=subprocess.PIPE)

        def read_stderr() -> None:
            for line in process.stderr:
                self._log(line)
                run.stderr.append(line.rstrip())

        def read_stdout() -> None:
            for line in process.stdout:
                self._log(line)
                run.stdout += line

        with ThreadPoolExecutor() as pool:
            pool.submit(read_stdout)
            pool.submit(read_stderr)
            try:
                if is_exposed and self._is_pending:
                    self._interfere_in_time(process, run)
                run.code = process.wait(400)
            finally:
                if process.poll() is None:
                    os.killpg(process.pid, signal.SIGKILL)
        if is_exposed:
            self.steps_seen += len(run.steps) + 1  # its exit is a step too
        self._log(f"[exit {run.code}]")
        return run

    def _interfere_in_time(self, process: subprocess.Popen[str], run: Run) -> None:
        """Causes the event at its moment, unless the process ends first. The next command then gets it."""

        def has_ended() -> bool:
            """Its result is the only thing on stdout."""
            return bool(run.stdout) or process.poll() is not None

        while self.steps_seen + len(run.steps) < self._step and not has_ended():
            time.sleep(0.02)
        moment = time.monotonic() + self._delay
        while time.monotonic() < moment and not has_ended():
            time.sleep(0.02)
        evidence = self.evidence
        earlier = self.stack.tasks()
        if has_ended():
            return
        self._is_pending = False
        evidence.began_inside = True
        evidence.met_by_event = [task for task in earlier if task.is_running]
        self._log(f">>> {self.draw.event} begins")
        self._log(f">>> {self._interfere(process)}")
        evidence.ended_inside = not has_ended()
        evidence.created_by_event = {task.id for task in self.stack.tasks()} - {task.id for task in earlier}

    def _interfere(self, process: subprocess.Popen[str]) -> str:
        draw, lab = self.draw, self.lab
        match draw.event:
            case "deploy":
                self.stack.deploy()
                return "deployed the first release with the docker CLI"
            case "scale":
                service, replicas = draw.scale
                lab.manager.docker("service", "scale", "-d", f"{self.stack.name}_{service}={replicas}")
                return f"scaled {service} to {replicas}"
            case "prune":
                volumes = {name: prune(lab.nodes[name]) for name in (draw.home, draw.other)}
                return f"pruned {volumes}"
            case "restart":
                lab.nodes[draw.restarted].run("systemctl", "restart", "docker", timeout=180)
                lab.wait_ready()
                return f"restarted the engine of {draw.restarted}"
        with contextlib.suppress(ProcessLookupError):
            os.killpg(process.pid, signal.SIGKILL)
        # The process that we started is only nsenter.
        wait_for(lambda: not lab.manager.run("sh", "-c", "pgrep -f 'm dnet_tu[i]' || true"), "its end", 60)
        return "killed dnet-tui"

    def _recover(self) -> None:
        """Tries the drawn direction, and then the other, since a change may offer only one."""
        self.lab.wait_ready()
        for direction in sorted(("finish", "undo"), key=lambda each: each != self.draw.recovery):
            self.evidence.runs.append(self._run("recover", "--yes", direction))
            if self.evidence.runs[-1].code == 0:
                return
        self.evidence.is_unfinished = self._run("recover").code != 0

    def _collect(self) -> None:
        stack, evidence, manager = self.stack, self.evidence, self.lab.manager
        try:
            stack.wait_for_rows(45)
        except TimeoutError as error:
            evidence.outage = str(error)
        with contextlib.suppress(TimeoutError):
            wait_for(lambda: not stack.temporary_objects(), "the removal of temporary objects", 90)
        evidence.leftovers = stack.temporary_objects()
        evidence.after = {task.id for task in stack.running()}
        self._log(manager.docker("stack", "ps", "--no-trunc", stack.name))
        *earlier, last = stack.servers()
        if self.draw.event in ("deploy", "restart") and any(each.task not in last.ancestors for each in earlier):
            evidence.why = self._run("why", f"{stack.name}_db").stdout
        stack.remove_services()
        self._log((stack.witness / "servers").read_text())
        evidence.servers = stack.servers()
        evidence.acknowledged = stack.acknowledged()
        if self.draw.storage == "shared":
            evidence.copies = dict.fromkeys(WORKERS, stack.rows_on(manager))
        else:
            evidence.copies = {name: stack.rows_on(self.lab.nodes[name]) for name in WORKERS}
        if self._file.exists():
            evidence.saved = self._saved_rows()
        counts = {name: len(rows) for name, rows in evidence.copies.items()}
        self._log(f"{len(evidence.acknowledged)} rows were acknowledged; the copies have {counts}")

    def _saved_rows(self) -> set[str]:
        folder = self.stack.folder / "extracted"
        folder.mkdir()
        subprocess.run(["tar", "xf", self._file, "--numeric-owner", "-C", folder], check=True)
        copies = [self.stack.rows_in(self.lab.manager, str(starts.parent)) for starts in folder.glob("*/*/starts")]
        return set().union(*copies)
