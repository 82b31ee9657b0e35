"""Health checks that never pass."""

from __future__ import annotations

import posixpath
import re
import textwrap
from dataclasses import dataclass, replace
from functools import cached_property

from backends.diagnosis.faults.causes import FaultCause
from backends.diagnosis.fix import NO_FIX, Fix
from backends.diagnosis.trace.listeners import refusal
from backends.diagnosis.why import process
from backends.diagnosis.why.case import Case, CauseRule
from backends.diagnosis.why.causes import ServiceCause as Cause
from backends.diagnosis.why.diagnosis import Explanation, joined_advice
from backends.diagnosis.why.log.errors import before_shutdown, without_noise
from backends.diagnosis.why.queries import Bindings, ContainerFile
from backends.diagnosis.why.stages.connections import (
    FAILED,
    LOCALHOST,
    REFUSED,
    FailedConnection,
    as_word,
    failed_connections,
    is_local,
    updating,
)
from backends.diagnosis.why.stages.dependencies import explain_connections, without_check
from backends.diagnosis.why.stages.listening import announced, bindings, configured, exposed, routed, sockets_text
from backends.diagnosis.why.stages.logins import REJECTED, UNTRUSTED, passwords
from backends.model.wire.detail import container_detail
from backends.state.mentions import resolve_host
from backends.state.relations import relations
from backends.state.secrets import redacted_field
from backends.state.slots import Problem
from backends.util import quoting
from backends.util.wording import duration

_ADDRESS = re.compile(
    rf"(?:(?P<scheme>https?)://(?:\S*@)?|\bnc (?:-\w+ (?:\d+ )?)+|(?:-h|--host)[ =]|(?={LOCALHOST}))"
    r"(?P<host>[\w.-]+)(?:(?::| | -[pP] ?)(?P<port>\d{2,5}\b|\$\{?\w+\}?))?(?P<path>/[^\s'\"|;)]*)?"
)
_NOT_RUN = r'exec:? \\?"?([^\s"\\]+)\\?"?: |([^\s:]+): (?:(?:command )?not found|Permission denied|No such file)'
_STATUS = r"(?:returned error:|HTTP/[\d.]+\"?|HTTP Error|ERROR|response\.\.\.|status(?: code)?:?) ([3-5]\d\d)\b"
#: A word of the exec form that was meant for a shell.
_SHELL_SYNTAX = r"\|\|?|&&|\d?>.*|\S* ?\|\| exit \d|exit \d|-[a-zA-Z] [\w:/.]+|[\w:/=.-]*\$[A-Z{][\w${}:/.-]+"
_BUILTINS = r"exit|exec|if|for|while|until|case|cd|set|unset|export|eval|command|source|kill|\."
#: Commands that fetch a URL, in order of preference.
_CLIENTS = {
    "curl": 'curl -fsS -o /dev/null "{}"',
    "wget": 'wget -q -O /dev/null "{}"',
    "python3": "python3 -c \"import urllib.request as r; r.urlopen('{}')\"",
    "node": "node -e \"fetch('{}').then(r => process.exit(r.ok ? 0 : 1))\"",
}
_RENAMED = {"mongo": "mongosh", "mysqladmin": "mariadb-admin", "mysql": "mariadb", "python": "python3", "bash": "sh"}
#: Seconds until the first check, from which a task seems to be stuck.
_LONG_INTERVAL = 60.0


@dataclass(frozen=True)
class _FailingCheck:
    case: Case
    command: str
    """As a shell would need it."""
    output: str
    """Of the last run that failed."""
    exit_code: int | None
    """``None`` if the container cannot be read."""
    has_passed: bool

    @cached_property
    def variables(self) -> dict[str, str]:
        return process.environment(self.case)

    @cached_property
    def address(self) -> dict[str, str]:
        match = _ADDRESS.search(self.command)
        return {"text": match[0], **match.groupdict("")} if match else dict.fromkeys(("text", *_ADDRESS.groupindex), "")

    @property
    def port(self) -> int:
        text = self.address["port"] or {"http": "80", "https": "443"}.get(self.address["scheme"], "")
        text = self.variables.get(text.strip("${}"), text)
        return int(text) if text.isdecimal() else 0

    @property
    def url(self) -> str:
        host = self.address["host"].replace("localhost", "127.0.0.1")
        return f"{self.address['scheme'] or 'http'}://{host}:{self.port or 80}{self.address['path']}"

    @property
    def may_be_refused(self) -> bool:
        """Quiet tools print nothing. The exit codes are those of curl and wget for an HTTP error."""
        return bool(self.printed(REFUSED)) or (not self.output and self.exit_code not in (8, 22))

    @cached_property
    def listening(self) -> Bindings | None:
        """A task that has ended has no sockets, but its successor has, unless that runs the restored spec."""
        if self.case.health.problem is Problem.ROLLED_BACK:
            return bindings(self.case, self.case.task)
        starting = (
            one for one in relations(self.case.snapshot).tasks_of(self.case.service.id) if one.state == "starting"
        )
        return bindings(self.case, next(starting, self.case.task))

    def printed(self, pattern: str) -> re.Match[str] | None:
        return re.search(pattern, self.output, re.IGNORECASE)

    def has(self, program: str) -> bool | None:
        """Reads one folder at a time, since the engine mounts the container for each. PATH ends with the usual ones."""
        path = "" if "/" in program else self.variables.get("PATH", "/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin")
        for folder in reversed(path.split(":")):
            if (file := self.case.file(posixpath.join(folder, program))) is None or file.exists:
                return True if file else None
        return False

    def with_any(self, commands: dict[str, str]) -> Fix | None:
        """Uses the first program that the image has. Returns ``None`` if it is known to have none."""
        for program, command in commands.items():
            if (exists := self.has(program)) is not False:
                return self.rewritten(command) if exists else NO_FIX
        return None

    def rewritten(self, command: str, *flags: str) -> Fix:
        """``--health-cmd`` always needs a shell."""
        case = self.case
        if self.has("/bin/sh") is False:
            return NO_FIX
        before, after = (
            redacted_field("Test", ["CMD-SHELL", one], case.service, case.snapshot)[1]
            for one in (self.command, command)
        )
        return updating(case, "--health-cmd", command if before == self.command else after, *flags)

    def with_address(self, old: str, new: str) -> str:
        text = self.address["text"]
        return self.command.replace(text, new.join(text.rsplit(old, 1)))

    def with_host(self, host: str) -> str:
        text = self.address["text"]
        return self.command.replace(text, re.sub(as_word(re.escape(self.address["host"])), host, text, count=1))


def failing(case: Case) -> Explanation | None:
    if not case.is_unhealthy:
        return None
    test = case.healthcheck.test
    probes = container_detail(case.container).health_log if case.container else ()
    failures = [one for one in probes if one.exit_code]
    # A run that coincides with the container's stop fails for that reason alone.
    last = max(
        reversed(failures), key=lambda one: sum(one.exit_code == each.exit_code for each in failures), default=None
    )
    output = redacted_field("Output", last.output.strip(), case.service, case.snapshot) if last else ""
    output = "\n".join(without_noise(output.splitlines()))
    # A failed task keeps the message of its last state, and is started only once its check has passed.
    has_passed = case.task.message == "started" or (bool(probes) and not probes[0].exit_code)
    check = _FailingCheck(case, _for_shell(test), output, last.exit_code if last else None, has_passed)
    result = next(filter(None, (rule(check) for rule in (*_COMMAND_RULES, *_SERVER_RULES))), None) or _other(check)
    owner = "the service" if case.in_swarm else "the container"
    source = owner if case.service.healthcheck and case.service.healthcheck.test else "the image"
    shown = " ".join(redacted_field("Test", list(test), case.service, case.snapshot))
    evidence = [f"health check of {source}: {shown}"] if test else []
    evidence += [f"the check printed: {text[:300]}" for text in output.splitlines()[-3:] if text.strip()]
    is_certain = bool(last or case.task.error)
    return replace(result, evidence=(*evidence, *result.evidence), confirmed=result.confirmed and is_certain)


def _for_shell(test: tuple[str, ...]) -> str:
    if len(test) <= 2 or test[0] != "CMD" or " " in test[1]:
        return " ".join(test[1:])
    has_shell = any(re.fullmatch(r"(?:.*/)?(?:ba|a|da)?sh", word) for word in test)
    return " ".join(
        one if re.fullmatch(_SHELL_SYNTAX, one) and not has_shell else quoting.quote(one) for one in test[1:]
    )


def _exec_form(check: _FailingCheck) -> Explanation | None:
    kind, *words = check.case.healthcheck.test or ("",)
    if kind == "CMD-SHELL" and (prefix := re.match("CMD(?:-SHELL)? ", check.command)):
        message, command = f"its health check runs the word {prefix[0]}as a program", check.command[prefix.end() :]
    elif kind == "CMD-SHELL" and len(words) > 1 and " " not in words[0]:
        message, command = f"its health check runs only {words[0]}: CMD-SHELL takes one string", check.command
    elif kind != "CMD":
        return None
    elif " " in words[0]:
        message, command = "its health check is one string in exec form, which is taken as a file name", " ".join(words)
    elif not check.printed(_NOT_RUN) and check.command != quoting.join(words):
        message, command = "its health check uses shell syntax, but the exec form (CMD) has no shell", check.command
    else:
        return None
    advice = "In a Compose file, write the test as one string, with $$ for $."
    return Explanation(Cause.CHECK_FORM, message, (), check.rewritten(command), advice, True)


def _not_run(check: _FailingCheck) -> Explanation | None:
    case, error = check.case, re.search(_NOT_RUN, check.output)
    if case.healthcheck.test[:1] == ("CMD-SHELL",) and check.exit_code != 1 and check.has("/bin/sh") is False:
        message = "its health check needs /bin/sh, which the image lacks"
        advice = 'In a Compose file, use the exec form with a program of the image: test: ["CMD", "PROGRAM", …].'
        return Explanation(Cause.CHECK_NO_SHELL, message, (), without_check(case), advice, True)
    program = (error[1] or error[2]) if error else "" if check.output else check.command.partition(" ")[0]
    is_argument = error and error[2] and not re.search(r"sh: (?:line )?(?:\d+: )?$", check.output[: error.start()])
    if is_argument or not re.fullmatch(r"[\w./-]+", program) or re.fullmatch(_BUILTINS, program):
        return None
    if "/" in program and (file := case.file(program)) and file.exists:
        return _broken_script(check, program, file)
    exists = check.has(program)
    if exists or (exists is None and not check.printed("not found|no such file")):
        return None
    message = f"its health check calls {program}, which the image lacks"
    fix, advice = _other_tool(check, program) or without_check(case), f"Or add {program} to the image."
    return Explanation(Cause.CHECK_TOOL_MISSING, message, (), fix, advice, True)


def _broken_script(check: _FailingCheck, path: str, file: ContainerFile) -> Explanation | None:
    shebang = re.match(rb"#! ?(?:/usr/bin/env )?([\w/.-]+)(\r?)", file.start)
    interpreter = shebang[1].decode() if shebang else "sh"
    if shebang and shebang[2]:
        flaw, command = "has Windows line endings", f"tr -d '\\r' <{path} | {interpreter} /dev/stdin"
    elif shebang and check.has(interpreter) is False:
        flaw, command = f"needs {interpreter}, which the image lacks", f"sh {path}" * interpreter.endswith("sh")
    elif not file.mode & 0o111:
        flaw, command = f"is not executable (mode {file.mode:04o})", f"{interpreter} {path}" * (b"\0" not in file.start)
    else:
        return None
    fix = check.rewritten(check.command.replace(path, command, 1)) if command and path in check.command else NO_FIX
    message = f"its health check {path} {flaw}"
    return Explanation(Cause.CHECK_NOT_EXECUTABLE, message, (), fix, f"Better, correct {path} itself.", True)


def _other_tool(check: _FailingCheck, missing: str) -> Fix:
    name, address = posixpath.basename(missing), check.address
    if missing in check.command and check.has(other := _RENAMED.get(name, name)):
        return check.rewritten(check.command.replace(missing, other, 1))
    if not address["host"]:
        return NO_FIX
    host, port = address["host"].replace("localhost", "127.0.0.1"), check.port or 80
    commands = {tool: line.format(check.url) for tool, line in _CLIENTS.items() if name in _CLIENTS}
    return _port_test(check, host, port) if (fix := check.with_any(commands)) is None else fix


def _proxy(check: _FailingCheck) -> Explanation | None:
    name, host = f"{check.address['scheme'] or 'http'}_proxy", check.address["host"]
    proxy, exempt = check.variables.get(name), check.variables.get("no_proxy") or check.variables.get("NO_PROXY", "")
    if (
        not proxy
        or not is_local(host)
        or not re.search("curl|wget|urllib", check.command)
        or re.search("proxy|-Y", check.command)
    ):
        return None
    is_named = re.sub(r"^.*(?://|@)|[:/][\d/]*$", "", proxy) in check.output
    if not is_named and (host in exempt or exempt == "*"):  # BusyBox ignores no_proxy
        return None
    message = f"its health check goes to the proxy in {name}, instead of {host}"
    fix = check.rewritten(f"unset {name}; {check.command}")
    return Explanation(Cause.CHECK_PROXY, message, (), fix, f"Or add {host} to no_proxy.", True)


def _other_host(check: _FailingCheck) -> Explanation | None:
    case, host = check.case, check.address["host"]
    is_public = check.address["scheme"] and re.search(r"(?<!docker)\.[a-z]+$", host) and host != case.service.hostname
    is_public = is_public and not host.startswith("tasks.") and not resolve_host(host, case.service, case.snapshot)
    may_be_unreached = not check.output or check.printed(f"{FAILED}|{_STATUS}|exceeded timeout")
    if (
        is_public
        and may_be_unreached
        and (ports := announced(case) or configured(case) or check.listening or routed(case))
    ):
        url = f"http://127.0.0.1:{min(ports)}{check.address['path']}"
        message = f"its health check calls {host} instead of its own container, which gets no traffic until it passes"
        fix = check.rewritten(check.command.replace(check.address["text"], url))
        return Explanation(Cause.CHECK_ADDRESS, message, (), fix, "Use a path that the program itself serves.")
    if check.output and not check.printed(FAILED):
        return None
    is_own = any(one.id == case.service.id for one in resolve_host(host, case.service, case.snapshot))
    if is_own and host != case.service.hostname:
        message = f"its health check calls its own name {host}, which resolves only after the check has passed"
        return Explanation(Cause.OWN_NAME, message, fix=check.rewritten(check.with_host("127.0.0.1")), confirmed=True)
    if is_own or is_local(host):
        return None
    calls = [one for one in failed_connections(case, check.output.splitlines()) if one.host in check.output]
    calls = calls or ([FailedConnection(host, check.port)] if host else [])
    if result := explain_connections(case, [one for one in calls if not is_local(one.host)]):
        advice = joined_advice(result.advice, "A health check should test only its own container.")
        return replace(result, message=f"its health check fails: {result.message}", advice=advice)
    return None


def _credentials(check: _FailingCheck) -> Explanation | None:
    known = passwords(check.case.service)
    is_bare_redis = known and "redis-cli" in check.command and not re.search(" -a |--pass|AUTH", check.command)
    if not check.printed(f"{REJECTED}|requires authentication") and not (is_bare_redis and not check.output):
        return None
    clients = {"redis-cli": "REDISCLI_AUTH", "mysql": "MYSQL_PWD", "mariadb": "MYSQL_PWD"}
    has_own = re.search(r" -a | -p\S|--pass|(?:AUTH|PWD)=", check.command)  # it would override the variable
    variable = next((name for tool, name in clients.items() if tool in check.command and not has_own), "")
    fix = check.case.update("--env-add", f"{variable}=VALUE", placeholders=("VALUE",)) if variable else NO_FIX
    if variable and (sources := [name for name in known if "PASS" in name]):
        source = max(sources, key=lambda name: "ROOT" in name)
        fix = check.rewritten(f"{variable}=${source} {check.command}")
    message, advice = "its health check does not log in with the server's password", "Give the check the password."
    return Explanation(Cause.CHECK_LOGIN, message, (), fix, advice, bool(check.output))


def _tls(check: _FailingCheck) -> Explanation | None:
    insecure = re.sub(r"\bwget ", "wget --no-check-certificate ", re.sub(r"\bcurl ", "curl -k ", check.command))
    if check.printed(f"{UNTRUSTED}|certificate subject name|cannot verify|verify failed|certificate of .* not trusted"):
        message, command = "its health check does not accept the server's TLS certificate", insecure
    elif check.printed("wrong version number|packet length too long|HTTP response to HTTPS"):
        message, command = "its health check uses HTTPS on a plain HTTP port", check.command.replace("https:", "http:")
    elif re.search("HTTP request (?:was sent )?to (?:an )?HTTPS", "".join((check.output, *check.case.log[-9:]))):
        message, command = "its health check uses plain HTTP on an HTTPS port", insecure.replace("http:", "https:")
    else:
        return None
    fix = check.rewritten(command) if command != check.command and is_local(check.address["host"]) else NO_FIX
    return Explanation(Cause.CHECK_TLS, message, (), fix, "" if fix else "Correct the check's URL.", True)


def _http_status(check: _FailingCheck) -> Explanation | None:
    path = check.address["path"] or "/"
    logged = check.case.logged(rf"(?:GET|HEAD) {re.escape(path)} (?:HTTP\S+ )?(\d\d\d)\b")
    status = check.printed(_STATUS) or logged
    if not status or status[1] < "300" or (status[1] < "400" and check.printed("exceeded timeout")):
        return None
    code, fix = int(status[1]), NO_FIX
    message = f"its health check gets HTTP {code}{f' for {path}' if check.address['host'] else ''}"
    advice = "Point the check at a path that answers 200 without a login or a redirect."
    if code >= 500:
        fix, advice = check.case.update(*_longer_start(check)), "This helps only if the program is still starting."
    elif (
        code == 405
        and (command := re.sub(" (?:-I|--head)\\b", "", check.command.replace("--spider", "-O /dev/null")))
        != check.command
    ):
        fix, advice = check.rewritten(command), "The server does not accept HEAD requests."
    elif code == 404 and path != "/":
        served = check.case.logged(r"GET (/[\w/.-]*) (?:HTTP\S+ )?200\b")
        fix = check.rewritten(check.with_address(path, served[1] if served else "/"))
    elif check.port and is_local(check.address["host"]):
        fix = _port_test(check, "127.0.0.1", check.port)
    return Explanation(Cause.CHECK_HTTP_STATUS, message, (), fix, advice, status is not logged)


def _port_test(check: _FailingCheck, host: str, port: int) -> Fix:
    commands = {"bash": f"bash -c ': </dev/tcp/{host}/{port}'", "nc": f"nc -w 1 {host} {port} </dev/null"}
    fix = check.with_any(commands) or NO_FIX
    return fix and fix.warned("The new check tests only that the port is open.")


def _timeout(check: _FailingCheck) -> Explanation | None:
    limit = check.case.healthcheck.timeout
    if not check.printed("^Health check exceeded timeout") and (check.exit_code is not None or limit >= 1):
        return None
    message = f"its health check takes longer than its timeout of {limit:g} s"
    fix = check.case.update("--health-timeout", f"{max(30, 3 * limit):.0f}s")
    advice = "If the check never ends, the program hangs or the check waits for input."
    return Explanation(Cause.CHECK_TIMEOUT, message, (), fix, advice, bool(check.output))


def _socket(check: _FailingCheck) -> Explanation | None:
    """Compares the check's address with the program's sockets or, failing that, with its log and the spec."""
    case, port, host = check.case, check.port, check.address["host"]
    if not port or not is_local(host) or not check.may_be_refused or check.has_passed:
        return None
    ports, is_seen = check.listening or announced(case), bool(check.listening)
    evidence: tuple[str, ...] = (
        (f"{'it listens on' if is_seen else 'its log names'} {sockets_text(ports)}",) if ports else ()
    )
    targets = {one.published: one.target for one in case.service.ports}
    is_published = port in targets and port not in targets.values()
    own, expected = configured(case), routed(case)
    declared = own or expected | ({} if is_published else exposed(case))
    candidates = sorted(ports, key=lambda one: (one not in declared, one)) or list(declared)
    if candidates and port not in candidates:
        right = targets[port] if targets.get(port) in candidates else candidates[0]
        message = f"its health check calls {'the published ' * is_published}port {port}, but the program uses {right}"
        command = (
            check.with_address(check.address["port"], str(right))
            if check.address["port"]
            else check.with_host(f"{host}:{right}")
        )
        if refusal(ports, right, "::1"):
            command = command.replace("localhost", "127.0.0.1")
        evidence += (f"port {right} is from {declared[right]}",) if right in declared else ()
        is_sure = is_published or (is_seen and port not in own | expected)
        return Explanation(Cause.CHECK_PORT, message, evidence, check.rewritten(command), "", is_sure)
    bound = ports.get(port, ())
    if refusal(ports, port, "127.0.0.1", "::1") is FaultCause.LISTENS_ON_OTHER_ADDRESS:
        message = f"its health check calls {host}, but the program listens only on the container's own address"
        advice = "Better, make the program listen on 0.0.0.0. Some take the address from the variable HOSTNAME."
        fix = check.rewritten(check.with_host("$HOSTNAME"))
        if case.logged(r"Next\.js") and not re.search(r" (-H|--hostname)\b", " ".join(process.command(case))):
            flags, advice = ("--env-add", "HOSTNAME=0.0.0.0"), "Next.js listens on HOSTNAME, which Docker sets."
            may_need_ipv4 = host == "localhost" and "curl" not in check.command
            fix = (may_need_ipv4 and check.rewritten(check.with_host("127.0.0.1"), *flags)) or case.update(*flags)
        return Explanation(Cause.CHECK_ADDRESS, message, evidence, fix, advice, is_seen)
    may_use_ipv6 = _used_ipv6(check) or (check.exit_code is None and bound and "wget" in check.command)
    is_open = port in ports or (check.listening is None and not _is_loading(case))
    if host == "localhost" and may_use_ipv6 and is_open and refusal(ports, port, "::1"):
        message = "its health check resolves localhost to ::1, but the program listens only on IPv4"
        fix = check.rewritten(check.with_host("127.0.0.1"))
        return Explanation(Cause.CHECK_IPV6, message, evidence, fix, confirmed=bool(bound and check.output))
    return None


def _used_ipv6(check: _FailingCheck) -> bool:
    """BusyBox leaves out the address only if it is IPv6."""
    return bool(check.printed("::1|to remote host: ")) and "127.0.0.1" not in check.output


def _is_loading(case: Case) -> bool:
    busy, done = "starting|loading|migrat|initiali[sz]ing|warming", "ready|started|listening|serving|start worker"
    steps = re.findall(rf"(?i)\b(?:({busy})|{done})", "\n".join(case.log))
    return bool(steps and steps[-1])


def _has_started(check: _FailingCheck) -> bool:
    """Whether the log names the check's port, or ends by saying that the server is up."""
    last = "".join(record.head for record in before_shutdown(check.case.records)[-1:]).lower()
    is_up = re.search(r"\b(listening|serving|ready (to|for)|server started)\b", last)
    if not is_up and not _is_loading(check.case):
        is_up = check.case.logged(r"(?i)(^|\])\W*((server|app\w*) (is )?)?ready\b|started \w+ in [\d.]+ seconds")
    is_waiting = re.search(r"\b(not|wait\w*|until|start up)\b", last) or check.printed("starting|loading|rejecting")
    return check.port in announced(check.case) or bool(check.port and is_up and not is_waiting)


def _allowed(case: Case) -> float:
    return case.healthcheck.start_period + case.healthcheck.interval * case.healthcheck.retries


def _longer_start(check: _FailingCheck) -> tuple[str, str]:
    return "--health-start-period", f"{max(300, 3 * _allowed(check.case)):.0f}s"


def _slow_start(check: _FailingCheck) -> Explanation | None:
    case = check.case
    if check.has_passed or not case.task.is_over or _has_started(check):
        return None
    is_early = check.printed(f"{REFUSED}|starting|loading|rejecting connections") or (
        _is_loading(case) and (not check.output or check.printed("no such file"))
    )
    if is_early and check.exit_code is None and _may_lack_client(check):
        return None
    if not (is_early or (check.port and check.listening == {})):
        return None
    message = f"it needs longer to start than the {duration(_allowed(case))} that its health check allows"
    if check.port and check.listening is None and not _is_loading(case):
        message = f"its health check finds port {check.port} closed: the program starts slowly, or listens elsewhere"
    fix = case.update(*_longer_start(check))
    if _used_ipv6(check) and check.address["host"] == "localhost":
        fix = check.rewritten(check.with_host("127.0.0.1"), *_longer_start(check)) or fix
    return Explanation(Cause.SLOW_START, message, fix=fix)


def _may_lack_client(check: _FailingCheck) -> bool:
    is_plain = re.match("(curl|wget) (?!.*(curl|wget))", check.command) and is_local(check.address["host"])
    return bool(is_plain) and not check.has_passed and not check.case.logged("(?i)(curl|wget)/")


def _candidates(check: _FailingCheck) -> tuple[list[str], Fix]:
    """Returns what the manager cannot rule out without the check's output, and one fix for all of it."""
    case, spec = check.case, check.case.healthcheck
    reasons: list[str] = []
    flags: list[str] = []
    if spec.test and spec.timeout < 30 and case.lifetime(case.task) >= spec.retries * (spec.interval + spec.timeout):
        reasons.append(f"it takes longer than its timeout of {spec.timeout:g} s")
        flags += "--health-timeout", "30s"
    if check.port and case.task.is_over and not check.has_passed and not _has_started(check):
        reasons.append("the program starts too slowly")
        flags += _longer_start(check)
    if not _may_lack_client(check):
        return reasons, updating(case, *flags)
    reasons.insert(len(reasons) * _is_loading(case), f"the image lacks {check.command.split()[0]}")
    hints = " ".join((case.service.image, *case.service.command, *case.service.args, *case.log)).lower()
    runtimes = {"python3": "python|[gu]\\w+corn|flask|django", "node": "node|npm"}
    lines = (line for tool, line in _CLIENTS.items() if re.search(runtimes.get(tool, ""), hints))
    return reasons, check.rewritten(" || ".join(line.format(check.url) for line in lines), *flags)


def _other(check: _FailingCheck) -> Explanation:
    case, code = check.case, f" with exit code {check.exit_code}" if check.exit_code else ""
    verb = "passed at first, but now fails" if check.has_passed else "fails" if case.task.is_over else "still fails"
    last = textwrap.wrap(check.output.rpartition("\n")[2], 120, max_lines=1, placeholder="…")
    message, fix = f"its health check {verb}{f': {last[0]}' if last else code}", NO_FIX
    advice = "Correct the check, or what it tests."
    if case.task.state == "starting" and (period := case.healthcheck.start_period):
        advice += f" If the program is only slow, wait: its start period is {duration(period)}."
    if check.exit_code is None:
        command = quoting.command_line("docker inspect -f", "{{json .State.Health}}", case.task.container_id[:12])
        advice += f" To see its output, run on {case.node}: {command}"
        reasons, fix = _candidates(check)
        if fix:
            message += f"; perhaps {', or '.join(reasons)}, among other causes"
            advice = f"The fix does not help if the check gets an error, or has the wrong address. {advice}"
        else:
            message += f", and its output on {case.node} cannot be read"
    elif case.task.is_over and not check.has_passed and not case.service.update:
        advice += f" As a last resort, which hides the fault: {without_check(case)}"
    # An error in the log may be the better explanation.
    is_all = case.task.is_over and not re.search(f"(?i)error|fatal|{FAILED}", "\n".join(case.log[-5:]))
    return Explanation(Cause.CHECK_FAILS, message, (), fix, advice, is_all)


def _long_interval(case: Case) -> Explanation | None:
    if case.task.state != "starting" or not case.healthcheck.test or case.is_unhealthy:
        return None
    if (interval := case.healthcheck.interval) < _LONG_INTERVAL:
        return None
    message = f"it stays starting until its first health check, which runs only after {duration(interval)}"
    is_sure = bool(case.container) or not case.healthcheck.start_period  # newer engines check sooner in that period
    return Explanation(Cause.CHECK_INTERVAL, message, fix=case.update("--health-interval", "10s"), confirmed=is_sure)


_COMMAND_RULES = (_exec_form, _not_run, _proxy, _other_host)
_SERVER_RULES = (_credentials, _tls, _http_status, _timeout, _socket, _slow_start)
RULES: tuple[CauseRule, ...] = (failing, _long_interval)
