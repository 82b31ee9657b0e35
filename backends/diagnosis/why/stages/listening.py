"""Where a task's program listens."""

from __future__ import annotations

import posixpath
import re

from backends.diagnosis.fix import NO_FIX, Fix
from backends.diagnosis.why import fixes, process
from backends.diagnosis.why.case import Case
from backends.diagnosis.why.diagnosis import joined_advice
from backends.diagnosis.why.queries import Bindings, ListenersQuery
from backends.diagnosis.why.stages.connections import LOCALHOST, as_word, replacing, updating
from backends.diagnosis.why.stages.program.configs import editing, places_of
from backends.model import Service, Task
from backends.model.spec import nested
from backends.state.relations import relations
from backends.util.wording import listing, with_port

_ANNOUNCED = re.compile(
    r"(?i)\b(?:(?:listening|serving|running|started|ready)\b.{0,40}?\b(?:on|at)\b:? |Local: +(?=http))(?:\w+://)?"
    r"(?:(?:\S+ )?port\S* |(?:(?P<address>\d+(?:\.\d+){3})|localhost|\[?::\]?|\*)?:)(?P<port>\d{2,5})\b"
)
_PORT = r"""["']?(?:(?:[\d.]*|localhost|\[::\]|\*):)?(\d{2,5})(?![\w./-])"""
_OPTION = (
    rf"(?: -p ?| (?:-b|-S|--bind|--?addr)[ =](?=\S*:)| (?:--?(?:D?server\.|http-)?port|--?listen)[ =]|server ){_PORT}"
)
_VARIABLE = r"(?:HTTP_|SERVER_|APP_|LISTEN_)?PORT|(?:LISTEN|BIND)(?:_ADDR(?:ESS)?)?|ASPNETCORE_HTTP_PORTS"
#: An indented ``port`` may be that of another server.
_DIRECTIVE = rf"(?im)(?:^(?:[^#\n]*[{{;])?[ \t]*(?:listen|bind)|^(?:server\.|http_)?port)[ \t:=]+{_PORT}"
_CADDY_SITE = r"(?m)^\S*:(\d{2,5}) *\{?$"
ROUTING_LABEL = re.compile(r"(?:traefik\.(?:\S+\.server\.)?port=|caddy.*upstreams )(\d{2,5})\b")
#: What precedes an address on which a program is told to listen, as opposed to one that it connects to.
_BEFORE_OWN_ADDRESS = (
    r"(?i:bind|listen)[\w.-]*[= ]['\"]?|^HOST(?:NAME)?="
    r"|(?:^| )(?:-[bHS]|--?(?:host(?:name)?|addr(?:ess)?))[= ]"
)
_LISTEN_SETTING = r"(?:bind(?:[_-]address)?|listen(?:_addresses|er)?)"
#: Programs that listen only on loopback by default, and how to change that.
_OPENING = (
    ("gunicorn", ", with --bind 0.0.0.0:{}"),
    (r"uvicorn|flask|vite|\bng serve", ", with --host 0.0.0.0"),
    ("mosquitto", ", with the line listener {} in its configuration. Clients then need a login, or allow_anonymous"),
    ("postgres", ", with listen_addresses = '*'"),
    ("maria|mysql", ", with bind-address = 0.0.0.0"),
    ("redis|valkey", ", with bind 0.0.0.0 and a password"),
    ("php-fpm", ", with listen = {} in its pool"),
)


def running_task(case: Case, service: Service) -> Task | None:
    return next((one for one in relations(case.snapshot).tasks_of(service.id) if one.is_up), None)


def bindings(case: Case, task: Task | None) -> Bindings | None:
    if task is None or task.is_over or not task.container_id:
        return None
    return case.ask(ListenersQuery(task.node_id, task.container_id))


def announced(case: Case) -> Bindings:
    """Returns the ports that the log says are open. Programs print ``localhost`` for any address, so it is left out."""
    ports: Bindings = {}
    for match in filter(None, map(_ANNOUNCED.search, case.log)):
        port = int(match["port"])
        ports[port] = (*ports.get(port, ()), *filter(None, [match["address"]]))
    name = re.escape(case.service.hostname or case.task.container_id[:12])
    own = case.logged(rf"(?i)\b(?:listening|serving|running|started|ready|Local:|Network:).*[ /]({name}):(\d{{2,5}})\b")
    if own and not case.logged(rf"(?:127\.0\.0\.1|0\.0\.0\.0|\[::\]):{own[2]}\b"):
        ports[int(own[2])] = (own[1],)
    return ports


def configured(case: Case) -> dict[int, str]:
    """Returns the ports that the program is told to open, and by what. Earlier steps of a script are often clients."""
    last_step = re.split(r";|&&|\n| -- ", " ".join(process.command(case)).strip("; \n"))[-1]
    sources = {"its command": re.findall(_OPTION, f" {last_step}")}
    for name, value in process.environment(case).items():
        if re.fullmatch(_VARIABLE, name):
            sources[f"the variable {name}"] = re.findall(f"^{_PORT}$", value)
    for path, file in process.attached_files(case).items():
        if file.kind == "config":
            pattern = _CADDY_SITE if path.endswith("Caddyfile") else _DIRECTIVE
            sources[str(file)] = re.findall(pattern, process.text_of(case, path))
    return {int(port): source for source, ports in sources.items() for port in ports}


def routed(case: Case) -> dict[int, str]:
    """Returns the ports to which traffic is sent, and by what."""
    ports = {one.target: "the target of a published port" for one in case.service.ports}
    for name, value in case.service.labels.items():
        if match := ROUTING_LABEL.match(f"{name}={value}"):
            ports[int(match[1])] = f"the label {name}"
    return ports


def exposed(case: Case) -> dict[int, str]:
    ports = re.findall(r"(\d+)/tcp", " ".join(nested(case.image, "Config", "ExposedPorts") or ()))
    return dict.fromkeys(map(int, ports), "EXPOSE in the image")


def opening(case: Case, port: int) -> tuple[Fix, str]:
    """Returns the fix and the advice that make a program listen on all addresses instead of only loopback."""
    words, name = process.command(case), case.service.name
    flags = replacing(case, rf"(?<!//)(?<!@){as_word(LOCALHOST)}", "0.0.0.0")
    settings = "\n".join((*case.service.env, " ".join(words)))
    is_own = re.search(rf"(?m)(?:{_BEFORE_OWN_ADDRESS})(?:{LOCALHOST})|(?<!//)(?:{LOCALHOST}):{port}\b", settings)
    known = (how for program, how in _OPENING if re.search(program, " ".join((*words, case.service.image))))
    advice, fix = f"Make {name} listen on 0.0.0.0{next(known, '').format(port)}.", NO_FIX
    if is_own and len(flags) == 2:  # one setting, so no doubt
        fix = updating(case, *flags)
    elif place := next((one for one in places_of(case, _LISTEN_SETTING) if one.path), None):
        fix, storing = editing(case, place.path)
        advice = joined_advice(advice, f"It is set in {place}.", storing)
    elif words and posixpath.basename(words[0]) == "gunicorn" and not re.search(" (-b|--bind)", " ".join(words)):
        fix = fixes.set_command(case, (words[0], "--bind", f"0.0.0.0:{port}", *words[1:]))
    return fix and fix.warned(f"Every container on its networks can then connect to {name}."), advice


def sockets_text(ports: Bindings) -> str:
    return listing([with_port(address, port) for port in sorted(ports) for address in ports[port] or ("",)])
