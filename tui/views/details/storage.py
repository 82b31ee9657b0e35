"""Renders the detail pane of a volume, image, config or secret, with the services and containers using it."""

from __future__ import annotations

import posixpath
from functools import lru_cache

from backends.model import Config, Image, Key, Secret, Service, Snapshot, Volume
from backends.state.data.old_copies import old_copy
from backends.state.relations import relations
from backends.state.secrets import redacted_in
from backends.util.quoting import command_line
from backends.util.wording import listing
from tui.text.ago import ago, plural, size
from tui.text.fit import line_width, wrap_line
from tui.text.span import BLANK, Line, line, muted
from tui.text.symbols import state
from tui.views.details.container import container_name, container_state_line, host_name
from tui.views.details.data import (
    bring_back_command,
    copies_block,
    copies_line,
    copy_of,
    copy_state,
    is_outdated,
    last_use,
    origin_text,
    storage_text,
)
from tui.views.details.sheet import NONE, Sheet, labelled, one_row, pairs, spaced
from tui.views.render import Detail, RenderContext

#: Maximum number of services, and of containers, in the detail pane. The full-screen view shows all of them.
_USERS = 12


def user_names(key: Key, snapshot: Snapshot) -> tuple[str, ...]:
    """Returns the names of the services and containers that use a volume, image, config or secret.

    A container is left out if its service is already listed.
    """
    users = relations(snapshot).users(key)
    ids = {s.id for s in users.services}
    standalone = [container_name(c, snapshot) for c in users.containers if c.service_id not in ids]
    return (*(s.name for s in users.services), *standalone)


def used_line(key: Key, snapshot: Snapshot) -> Line:
    """Formats what uses a volume, image, config or secret: ``● used by 2 services, 3 containers``, ``○ unused``."""
    users = relations(snapshot).users(key)
    if not users:
        return state("unused")
    counts = ((len(users.services), "service"), (len(users.containers), "container"))
    return state("ready", "used by " + ", ".join(plural(count, noun) for count, noun in counts if count))


def _users(sheet: Sheet, key: Key) -> None:
    ctx = sheet.ctx
    users = relations(ctx.snapshot).users(key)
    services = sheet.first(users.services, _USERS)
    sheet.section("Services", *(_service_mount_line(key, service, ctx.snapshot) for service in services), hang=2)
    sheet.more(len(users.services) - len(services))
    if users.containers:
        containers = sheet.first(users.containers, _USERS)
        rows = [(line(container_name(c, ctx.snapshot)), container_state_line(c, ctx)) for c in containers]
        sheet.grid(("Containers", "state"), rows, cuts="m")
        sheet.more(len(users.containers) - len(containers))


def _service_mount_line(key: Key, service: Service, snapshot: Snapshot) -> Line:
    """Formats one service that uses the volume, image, config or secret identified by ``key``.

    The line has the service's name. For a config or secret, it also has the mount path.
    """
    path = ""
    config, secret = snapshot.configs.get(key.id), snapshot.secrets.get(key.id)
    if config is not None:
        path = next((p for name, p in service.configs if name == config.name), "")
    elif secret is not None:
        file = next((f for name, f in service.secrets if name == secret.name), "")
        path = posixpath.join("/run/secrets", file) if file else ""
    return line(service.name, (f"   {path}" if path else "", "muted"))


def _common(key: Key, ctx: RenderContext, cells: int, *more: tuple[str, str]) -> tuple[Line, ...]:
    names = user_names(key, ctx.snapshot)
    rows = [one_row("state", used_line(key, ctx.snapshot), cells=cells)]
    rows.append(one_row("used by", listing(names, max_items=5) or NONE))
    rows += [one_row(label, value, cells=cells) for label, value in more if value]
    return tuple(rows[:6])


def volume_detail(volume: Volume, ctx: RenderContext, cells: int, *, full: bool = False) -> Detail:
    sheet = Sheet(ctx, cells, full=full)
    data, copy = copy_of(volume, ctx.snapshot)
    status = line(copy_state(data, copy), f" on {host_name(volume.node_id, ctx.snapshot)}")
    facts = {
        "state": spaced(status, muted("" if copy.exists else "from task history, not checked")),
        "last used": line(last_use(copy, ctx.now)),
        "storage": line(storage_text(data)),
    }
    if old := old_copy(copy.volume):
        facts["copy of"] = line(origin_text(old, ctx.now))
        facts["restore"] = line(bring_back_command(volume, ctx.snapshot))
        on_node = ("--node", ctx.snapshot.node_name(volume.node_id)) if len(data.copies) > 1 else ()
        facts["remove"] = line(command_line("dnet-tui do", *on_node, "--", "docker", "volume", "rm", volume.name))
        del facts["last used"], facts["storage"]
    for label, value in facts.items():
        sheet.fact(label, value)
    facts["elsewhere"] = copies_line(data, ctx.snapshot, besides=volume.node_id)
    if not is_outdated(volume, ctx.snapshot):
        facts["used by"] = line(listing(user_names(volume.key, ctx.snapshot), max_items=5) or NONE)
    facts["path"] = line(volume.mountpoint)
    compact = tuple(one_row(label, value, cells=cells) for label, value in facts.items() if line_width(value))
    sheet.fact("driver", volume.driver, f", {volume.scope} scope" if volume.scope else "")
    if copy.volume is not None:
        unknown = ("unknown; docker system df -v shows it", "muted")
        sheet.fact("size", size(volume.size) if volume.size >= 0 else unknown)
    sheet.fact("created", ago(volume.created, ctx.now))
    sheet.fact("mountpoint", volume.mountpoint)
    sheet.head("Copies")
    copies_block(sheet, data)
    _users(sheet, volume.key)
    if copy.volume is None:
        return sheet.detail(volume.name, compact, "")
    volume = redacted_in(volume, sheet.ctx.snapshot)
    sheet.section("Options", *pairs(volume.options), hang=2)
    sheet.section("Labels", *pairs(volume.labels), hang=2)
    return sheet.recreating_detail(volume.name, compact, volume.key, "docker volume create")


def image_detail(image: Image, ctx: RenderContext, cells: int, *, full: bool = False) -> Detail:
    sheet = Sheet(ctx, cells, full=full)
    sheet.fact("state", used_line(image.key, ctx.snapshot))
    sheet.fact("node", host_name(image.node_id, ctx.snapshot))
    sheet.fact("size", size(image.size))
    sheet.fact("created", ago(image.created, ctx.now))
    sheet.fact("id", image.image_id if full else image.image_id.removeprefix("sha256:")[:24])
    sheet.facts("tags", image.tags or [muted("none: its tag now points to another image")])
    sheet.facts("digests", map(muted, image.digests))
    _users(sheet, image.key)
    sheet.section("Labels", *pairs(image.labels), hang=2)
    command = command_line("docker image inspect", image.tags[0] if image.tags else image.image_id)
    compact = _common(image.key, ctx, cells, ("size", size(image.size)), ("tags", listing(image.tags)))
    return sheet.detail(image.name, compact, command)


def data_detail(item: Config | Secret, ctx: RenderContext, cells: int, *, full: bool = False) -> Detail:
    """Builds the detail view of a config or secret. A secret's content is not available."""
    sheet = Sheet(ctx, cells, full=full)
    changed = ago(item.updated, ctx.now) if item.updated and item.updated != item.created else ""
    sheet.fact("state", used_line(item.key, ctx.snapshot))
    if isinstance(item, Config):
        sheet.fact("size", f"{item.size:,} bytes" if item.size else "")
    sheet.fact("created", spaced(ago(item.created, ctx.now), labelled("updated", changed)))
    sheet.fact("stack", item.stack or "none")
    sheet.fact("id", item.id)
    if isinstance(item, Secret):
        sheet.fact("driver", item.driver)
    sheet.fact("templating", item.templating)
    if isinstance(item, Secret):
        sheet.fact("data", ("hidden: only tasks can read it", "muted"))
    _users(sheet, item.key)
    sheet.section("Labels", *pairs(item.labels), hang=2)
    command = command_line("docker", item.key.kind.value, "inspect", "--pretty", item.name)
    compact = _common(item.key, ctx, cells, ("created", ago(item.created, ctx.now)))
    return sheet.detail(item.name, compact, command)


@lru_cache(maxsize=1)
def content_rows(content: bytes, cells: int) -> tuple[Line, ...]:
    """Renders a config's content with line numbers, or only its size if it is binary."""
    try:
        text = content.decode()
    except UnicodeDecodeError:
        text = "\0"
    if "\0" in text:
        return (BLANK, line(("Content", "strong bold"), (f"  binary, {len(content):,} bytes; not shown", "muted")))
    rows = text.removesuffix("\n").split("\n")
    title = line(("Content", "strong bold"), (f"  {plural(len(rows), 'line')}", "muted"))
    numbered = (line((f"{at:>4}  ", "faint"), row.rstrip("\r")) for at, row in enumerate(rows, 1))
    wrapped = (wrap_line(row, cells, indent=6) if line_width(row) > cells else [row] for row in numbered)
    return (BLANK, title, *(part for parts in wrapped for part in parts))
