"""Derives routes from the nginx configuration that CapRover generates."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, replace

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
_OTHER_PROTOCOLS = ("grpc_pass", "fastcgi_pass", "uwsgi_pass", "scgi_pass")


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


def unread_parts(path: str, block: Directive) -> Iterator[str]:
    """Yields a clause for each part that may route requests, and that ``nginx_routes`` does not follow."""
    for directive in block.block:
        if directive.name == "include":
            others = (name for name in directive.arguments if not _KNOWN_INCLUDES.fullmatch(name))
            yield from (f"the included {name} was not read" for name in others)
        elif directive.name in _OTHER_PROTOCOLS:
            yield f"{directive.name} in {path} is not followed"
        elif directive.all("proxy_pass") and "".join(directive.arguments).startswith("@"):
            yield f"a named location in {path} is not followed"
        elif directive.all("proxy_pass") and "location" in (block.name, directive.name) and block.name != "server":
            yield f"a nested {directive.name} in {path} is not followed"
        yield from unread_parts(path, directive)


def nginx_routes(
    snapshot: Snapshot, proxy: ReverseProxy, workloads: Sequence[Workload], listeners: Listeners
) -> Iterator[ProxyRoute]:
    """Yields a route for each location that forwards, and for the root of each named server."""
    documents = proxy.route_files or {}
    groups = {each.arguments[0]: each for document in documents.values() for each in _blocks(document, "upstream")}
    for path, document in documents.items():
        owner = file_owner(proxy, path)
        for server in _blocks(document, "server"):
            names = [name for each in server.all("server_name") for name in each.arguments if name not in ("_", "")]
            for location in _locations(server, is_named=bool(names)):
                rule = combined("&&", [combined("||", [*map(_host, names or ["*"])]), *_path(location)])
                route = ProxyRoute(
                    proxy,
                    owner,
                    names[0] if names else "_",
                    str(rule),
                    rule,
                    priority=_priority(names, server, location),
                    bindings=_bindings(server),
                    upstream=_own_response(server, location),
                    middlewares=("auth_basic",) if _needs_login(server, location) else (),
                )
                urls = _forwarded_to(server, location, groups)
                if route.upstream or len(urls) != 1:
                    yield replace(route, upstream=route.upstream or ", ".join(urls))
                else:
                    yield with_upstream(snapshot, route, urls[0], workloads, listeners)


def _blocks(block: Directive, name: str) -> Iterator[Directive]:
    """Yields the blocks ``name`` of the HTTP context, in which the files of ``conf.d`` start."""
    for directive in block.block:
        if directive.name == name and bool(directive.arguments) is (name == "upstream"):
            yield directive
        elif directive.name == "http":
            yield from _blocks(directive, name)


def _locations(server: Directive, *, is_named: bool) -> list[Directive]:
    """CapRover's server without a name only sends its default page."""
    locations = [each for each in server.all("location") if not each.arguments[-1].startswith("@")]
    root = next((each for each in locations if each.arguments == ("/",)), Directive("location", ("/",)))
    forwarding = [each for each in locations if each.all("proxy_pass")]
    return [root, *forwarding] if is_named and root not in forwarding else forwarding


def _host(name: str) -> RouterRule:
    if name.startswith("~"):
        return RouterRule("HostRegexp", (name[1:],))
    if name != "*" and ("*" in name or name.startswith(".")):
        pattern = re.escape(name.lower().removeprefix(".")).replace(r"\*", ".+")
        return RouterRule("HostRegexp", (f"^(.+\\.)?{pattern}$" if name.startswith(".") else f"^{pattern}$",))
    return RouterRule("Host", (name.lower(),))


def _path(location: Directive) -> list[RouterRule]:
    *modifier, path = location.arguments
    if modifier in (["~"], ["~*"]):
        return [RouterRule("PathRegexp", (f"(?i){path}" if modifier == ["~*"] else path,))]
    if modifier == ["="]:
        return [RouterRule("Path", (path,))]
    return [] if path == "/" else [RouterRule("PathPrefix", (path,))]


def _priority(names: Sequence[str], server: Directive, location: Directive) -> int:
    """An exact name wins. Then an exact path does, then the first regular expression, and then the longest prefix."""
    is_exact_name = not any("*" in name or name.startswith(("~", ".")) for name in names)
    by_name = 100_000 * (1 + is_exact_name) if names else 0
    expressions = [each for each in server.all("location") if each.arguments[0] in ("~", "~*")]
    modifier, path = location.arguments[0], location.arguments[-1]
    if location in expressions:
        return by_name + 20_000 - expressions.index(location)
    if modifier == "=":
        return by_name + 40_000
    outranks_expressions = modifier == "^~" and bool(expressions)
    return by_name + 30_000 * outranks_expressions + len(path)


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
    return "" if location.all("proxy_pass") else "nginx itself"


def _needs_login(server: Directive, location: Directive) -> bool:
    settings = location.all("auth_basic") or server.all("auth_basic")
    return any(setting.arguments != ("off",) for setting in settings)


def _forwarded_to(server: Directive, location: Directive, groups: Mapping[str, Directive]) -> list[str]:
    """Returns one URL, or that of each server if it names one of the ``upstream`` blocks in ``groups``."""
    variables = {each.arguments[0]: each.arguments[-1] for each in (*server.all("set"), *location.all("set"))}
    url = "".join(each.arguments[0] for each in location.all("proxy_pass")[:1])
    url = re.sub(r"\$\{?(\w+)\}?", lambda match: variables.get(f"${match[1]}", match[0]), url)
    scheme, _, rest = url.partition("://")
    group = groups.get(rest.partition("/")[0])
    return [f"{scheme}://{each.arguments[0]}" for each in group.all("server")] if group else [url]
