"""Programs that exit without an error message."""

from __future__ import annotations

import posixpath
import re
import shlex
from collections.abc import Sequence

from backends.diagnosis.fix import NO_FIX
from backends.diagnosis.why import fixes, process
from backends.diagnosis.why.case import Case
from backends.diagnosis.why.causes import ServiceCause as Cause
from backends.diagnosis.why.diagnosis import Explanation, joined_advice
from backends.diagnosis.why.stages.program.configs import editing, places_of
from backends.state.daemons import DAEMON_COMMANDS
from backends.state.deploy_tools import managed_by
from backends.util import quoting
from backends.util.redaction.patterns import redacted_arguments
from backends.util.wording import short_image

_INTERACTIVE = (*process.SHELLS, "python", "python3", "node", "irb", "jshell", "cat")
_BASE_IMAGE = r"(alpine|busybox|ubuntu|debian|centos|fedora|\w+linux|python|node|ruby|golang)(:|$)"
#: Seconds from the creation of a task.
_FORKS_WITHIN = 10.0
_IN_BACKGROUND = "the server goes into the background, so the main process exits and the container stops"
#: A command that puts a server in the background, and its replacement.
_FOREGROUND = (
    *DAEMON_COMMANDS,
    (r"(\S.*) (?:--daemonize(?: yes)?(?! no)|--daemon|--fork|-detached)((?: [^;&]*)?)", r"\1\2"),
    (r"(\S.*&)", r"\1 wait"),
)


def signalled(case: Case) -> Explanation | None:
    if case.task.exit_code == 132:
        feature = "AVX" if case.logged(r"\bAVX") else "an instruction"
        message = f"the CPU of {case.node} lacks {feature} that the program needs (illegal instruction)"
        advice = "In a virtual machine, set the CPU type to host. Otherwise use a build for older CPUs."
        fix = case.update("--image", "IMAGE", placeholders=("IMAGE",))
        return Explanation(Cause.ILLEGAL_INSTRUCTION, message, (), fix, advice)
    if case.task.exit_code == 137 and not any(re.search("(?i)error|fatal", line) for line in case.log[-1:]):
        killer = "another process" if case.container else "another process or a lack of memory"
        advice = f"Look for docker kill in cron jobs and watchdogs on {case.node}, and for OOM kills in its kernel log."
        evidence = ("The engine recorded no OOM kill.",) if case.container else ()
        message = f"{killer} on {case.node} killed the program with SIGKILL"
        return Explanation(Cause.KILLED, message, evidence, advice=advice)
    return None


def split_script(case: Case) -> Explanation | None:
    words = process.command(case)
    at = process.script_index(words)
    is_in_spec = case.service.command or len(case.service.args) >= len(words) - at
    if not (at and words[at + 1 :] and is_in_spec and re.fullmatch(r"[\w./-]+", words[at])):
        return None
    message = f"sh -c runs only {words[at]}, because the rest of the command is not quoted with it"
    fix = fixes.set_command(case, (*words[:at], fixes.as_script(words[at:])))
    return Explanation(Cause.SPLIT_SCRIPT, message, (), fix, "Pass the script as one argument.", True)


def finished(case: Case) -> Explanation | None:
    if case.task.state != "complete" or case.service.is_job:
        return None
    words = process.command(case)
    name = " ".join(posixpath.basename(word) for word in words if "entrypoint" not in word)
    is_interactive = name in _INTERACTIVE if words else re.match(_BASE_IMAGE, short_image(case.service.image))
    if is_interactive and not process.spec(case).get("TTY"):
        message = f"its command is only {name or 'a shell'}, which exits at once without a terminal"
        advice = f"To run a server instead, set its command{' with --args' * case.in_swarm}."
        return Explanation(Cause.NO_TERMINAL, message, (), case.update("--tty"), advice, bool(words))
    if explanation := _daemonizes(case, words) or _configured_as_daemon(case):
        return explanation
    if case.logged(r"(?i)SIG(TERM|QUIT|INT)|shutdown request|fatal|error\b"):
        return None
    is_only_exit = all(len(slot.ended) < 2 for slot in case.health.slots)
    if is_only_exit and (case.task.since or 0) - (case.task.created or 0) > _FORKS_WITHIN:
        return None  # it served, and was then stopped
    if case.service.ports or any(
        re.search(r"(?i)\b(starting|daemon|background|forked)", line) for line in case.log[-1:]
    ):
        advice = "Start the server last, with exec and its foreground option, such as nginx -g 'daemon off;'."
        return Explanation(
            Cause.DAEMONIZES,
            "its command ends with exit 0: it puts the server in the background, or starts none",
            advice=advice,
        )
    if case.service.restart.condition != "any":
        return None
    policy = "the restart condition 'any'" if case.in_swarm else "its restart policy"
    message = f"the command ends with exit 0, and {policy} starts it again"
    if not case.container and (not words or words[-1].endswith(".sh")):
        message = "the command ends with exit 0: it is a one-off, or puts its server in the background"
    advice = "The fix is for a one-off command. A server must stay in the foreground, and a shell needs --tty."
    evidence = (f"The command is: {quoting.join(redacted_arguments(words))}",) if words else ()
    managed = managed_by(case.service, case.snapshot) if case.in_swarm and not case.service.stack else None
    if managed is not None and managed.tool.runs_servers:
        advice = f"An app of {managed.tool.name} must keep running in the foreground. Correct its command, and deploy."
        return Explanation(Cause.FINISHES, message, evidence, advice=advice)
    # The CLI would wait for a running task, and Swarm would pause the update when the task ends.
    fix = case.update("--detach", "--restart-condition", "on-failure", "--update-failure-action", "continue")
    return Explanation(Cause.FINISHES, message, evidence, fix, advice)


def _configured_as_daemon(case: Case) -> Explanation | None:
    places = (place for place in places_of(case, "(?:daemonize|daemon)") if place.path)
    if (place := next((one for one in places if one.value.lower() in ("yes", "on", "true", "")), None)) is None:
        return None
    fix, storing = editing(case, place.path)
    advice = joined_advice(f"Remove {place}, or turn that setting off.", storing)
    return Explanation(Cause.DAEMONIZES, _IN_BACKGROUND, (f"{place} makes it a daemon.",), fix, advice, True)


def _daemonizes(case: Case, words: Sequence[str]) -> Explanation | None:
    is_wrapped = "-c" in words[-2:-1] and posixpath.basename(words[0]) in ("su", "runuser", "flock")
    at = len(words) - 1 if is_wrapped else process.script_index(words)
    command = words[at].strip() if at else quoting.join(words)
    script = next((word for word in reversed(words) if re.fullmatch(r"\S+\.sh", word)), "")
    lines = process.text_of(case, script).splitlines() if script else []
    last = next((line for line in reversed(lines) if not re.match(r"\s*(#|echo |exit|$)", line)), "")
    for text in (text for text in (command, last.strip()) if len(text) < 1000):
        for pattern, replacement in _FOREGROUND:
            start, end = r"(?:^|[;&\n]|\.sh )\s*(?:exec |busybox )?(?:/\S*/)?", r"\s*(?:(?:;|&&|\n)\s*echo [^;&]*)?$"
            if not (match := re.search(f"{start}{pattern}{end}", text)):
                continue
            fixed = text[: match.start()] + re.sub(pattern, replacement, match[0], count=1)
            if text != command:
                advice = f"End {script} with: {fixed}"
                shell, path = "bash" if "bash" in lines[0] else "sh", case.absolute(script)
                body = f'eval "$(head -n {len(lines) - 1 - lines[::-1].index(last)} "$0")"; {fixed}'
                is_alone = [word for word in words if posixpath.basename(word) not in process.SHELLS] == [script]
                fix = fixes.set_command(case, (shell, "-c", body, path)) if is_alone and last == text else NO_FIX
                return Explanation(Cause.DAEMONIZES, _IN_BACKGROUND, (), fix, advice, True)
            if not at and text[: match.start() + 1].count("'") % 2:  # inside an argument of an unknown program
                continue
            fix = fixes.set_command(case, (*words[:at], fixed) if at else shlex.split(fixed))
            evidence = (f"The command is: {quoting.join(redacted_arguments(words))}",)
            return Explanation(Cause.DAEMONIZES, _IN_BACKGROUND, evidence, fix, confirmed=True)
    return None
