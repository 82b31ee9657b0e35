"""Derives routes from the nginx configuration that CapRover generates."""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass

from backends.diagnosis.proxy.model import Listeners, ProxyRoute, ReverseProxy, Workload, file_owner
from backends.diagnosis.proxy.rules import RouterRule, combined
from backends.diagnosis.proxy.upstreams import with_upstream
from backends.model import Snapshot

MAIN_FILE, FOLDER, SUFFIXES = "/etc/nginx/nginx.conf", "/etc/nginx/conf.d", (".conf",)
#: These are read anyway, or define no route.
_KNOWN_INCLUDES = re.compile(rf"{re.escape(FOLDER)}/\*\.conf|.*(mime\.types|_params)")
_TOKEN = re.compile(
    r"""(?P<comment>\#[^\n]*)
    | (?P<mark>[{};])
    | (?P<quoted>"(?:\\.|[^"\\])*+"|'(?:\\.|[^'\\])*+')
    | (?:\$\{\w+\}|\\.|[^\s{};\\])++""",
    re.VERBOSE | re.DOTALL,
)
_MAX_DEPTH = 20


@dataclass(frozen=True, slots=True)
class Directive:
    name: str
    arguments: tuple[str, ...] = ()
    block: tuple[Directive, ...] = ()

    def all(self, name: str) -> list[Directive]:
        return [directive for directive in self.block if directive.name == name and directive.arguments]


def parse_configuration(text: str) -> Directive:
    """Returns the file as one block. Raises ``ValueError``."""
    blocks: list[list[Directive]] = [[]]
    headings: list[list[str]] = []
    words: list[str] = []
    for token in _TOKEN.finditer(text):
        if token["comment"]:
            continue
        if not token["mark"]:
            words.append(token[0][1:-1] if token["quoted"] else token[0])
        elif token[0] == "}" and headings and not words:
            name, *arguments = headings.pop()
            members = blocks.pop()
            blocks[-1].append(Directive(name, tuple(arguments), tuple(members)))
        elif token[0] == "{" and words and len(blocks) < _MAX_DEPTH:
            headings.append(words)
            blocks.append([])
            words = []
        elif token[0] == ";" and words:
            blocks[-1].append(Directive(words[0], tuple(words[1:])))
            words = []
        else:
            raise ValueError(f"has an unexpected {token[0]} in line {text.count('\n', 0, token.start()) + 1}")
    if headings or words:
        raise ValueError("ends in the middle of a directive")
    return Directive("", block=tuple(blocks[0]))


def other_includes(block: Directive) -> Iterator[str]:
    for directive in block.block:
        if directive.name == "include":
            yield from (path for path in directive.arguments if not _KNOWN_INCLUDES.fullmatch(path))
        yield from other_includes(directive)


def nginx_routes(
    snapshot: Snapshot, proxy: ReverseProxy, workloads: Sequence[Workload], listeners: Listeners
) -> Iterator[ProxyRoute]:
    """Yields a route for each location that forwards, and for the root of each named server."""
    for path, document in (proxy.route_files or {}).items():
        owner = file_owner(proxy, path)
        for server in _servers(document):
            names = [name for each in server.all("server_name") for name in each.arguments if name not in ("_", "")]
            for location in _locations(server) if names else ():
                rule = combined("&&", [combined("||", [*map(_host, names)]), *_path(location)])
                route = ProxyRoute(
                    proxy,
                    owner,
                    names[0],
                    str(rule),
                    rule,
                    priority=_priority(names, location),
                    bindings=_bindings(server),
                    upstream=_own_response(server, location),
                    middlewares=("auth_basic",) if _needs_login(server, location) else (),
                )
                url = _forwarded_to(server, location)
                yield route if route.upstream else with_upstream(snapshot, route, url, workloads, listeners)


def _servers(block: Directive) -> Iterator[Directive]:
    for directive in block.block:
        if directive.name == "server":
            yield directive
        elif directive.name == "http":
            yield from _servers(directive)


def _locations(server: Directive) -> list[Directive]:
    locations = [each for each in server.all("location") if not each.arguments[-1].startswith("@")]
    root = next((each for each in locations if each.arguments == ("/",)), Directive("location", ("/",)))
    return [root, *(each for each in locations if each is not root and each.all("proxy_pass"))]


def _host(name: str) -> RouterRule:
    if name.startswith("~"):
        return RouterRule("HostRegexp", (name[1:],))
    return RouterRule("Host", (name.lower(),))


def _path(location: Directive) -> list[RouterRule]:
    *modifier, path = location.arguments
    if modifier in (["~"], ["~*"]):
        return [RouterRule("PathRegexp", (f"(?i){path}" if modifier == ["~*"] else path,))]
    if modifier == ["="]:
        return [RouterRule("Path", (path,))]
    return [] if path == "/" else [RouterRule("PathPrefix", (path,))]


def _priority(names: Iterable[str], location: Directive) -> int:
    """An exact name wins. Then an exact path does, then a regular expression, and then the longest prefix."""
    *modifier, path = location.arguments
    is_exact_name = not any("*" in name or name.startswith("~") for name in names)
    by_modifier = {"=": 30_000, "^~": 20_000, "~": 10_000, "~*": 10_000}
    return 100_000 * is_exact_name + by_modifier.get("".join(modifier), 0) + len(path)


def _bindings(server: Directive) -> tuple[tuple[int, bool], ...]:
    bindings = []
    for listen in server.all("listen"):
        port = listen.arguments[0].rpartition(":")[2]
        if "quic" not in listen.arguments:
            bindings.append((int(port) if re.fullmatch("[0-9]{1,5}", port) else 80, "ssl" in listen.arguments))
    return tuple(dict.fromkeys(bindings)) or ((80, False),)


def _own_response(server: Directive, location: Directive) -> str:
    """Describes what nginx sends by itself; empty if it forwards the request."""
    for directive in (*server.all("return"), *location.all("return")):
        status = directive.arguments[0]
        return "redirect" if status.startswith(("3", "http")) else f"status {status}"
    return "" if location.all("proxy_pass") else "static files"


def _needs_login(server: Directive, location: Directive) -> bool:
    settings = location.all("auth_basic") or server.all("auth_basic")
    return any(setting.arguments != ("off",) for setting in settings)


def _forwarded_to(server: Directive, location: Directive) -> str:
    variables = {each.arguments[0]: each.arguments[-1] for each in (*server.all("set"), *location.all("set"))}
    url = "".join(each.arguments[0] for each in location.all("proxy_pass")[:1])
    return re.sub(r"\$\{?(\w+)\}?", lambda match: variables.get(f"${match[1]}", match[0]), url)
