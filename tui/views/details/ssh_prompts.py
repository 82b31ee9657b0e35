"""Renders SSH prompts: passphrases, passwords, one-time codes, and unknown or changed host keys."""

from __future__ import annotations

from typing import TYPE_CHECKING

from backends.model import Node
from backends.util import own_container, quoting
from backends.util.errors import HostKeyChanged, HostKeyRefused
from backends.util.folders import abbreviate as short_path
from backends.util.quoting import command_line
from backends.util.wording import listing
from tui.text.ago import duration
from tui.text.fit import wrapped
from tui.text.line_edit import LineEdit
from tui.text.span import BLANK, Line
from tui.text.symbols import bullet
from tui.views.details.machines.access import address, host_label, question_of
from tui.views.details.sheet import Sheet, field_row
from tui.views.render import RenderContext

if TYPE_CHECKING:
    from backends.model.access.questions import Question
    from backends.model.access.status import NodeAccessStatus

#: Width of the label column in a dialog, in cells.
LABEL = 13
#: OpenSSH's public host key file per algorithm (sshd_config(5), ``HostKey``).
_FILES = {
    "ssh-ed25519": "ssh_host_ed25519_key.pub",
    "ssh-rsa": "ssh_host_rsa_key.pub",
    "rsa-sha2-256": "ssh_host_rsa_key.pub",
    "rsa-sha2-512": "ssh_host_rsa_key.pub",
}


def compare_command(algorithm: str) -> str:
    """Returns the command to run on a host's console to print its host key fingerprint."""
    name = _FILES.get(algorithm, "ssh_host_ecdsa_key.pub" if "ecdsa" in algorithm else "")
    return command_line("ssh-keygen -lf", f"/etc/ssh/{name}") if name else "ssh-keygen -lf /etc/ssh/ssh_host_*_key.pub"


def waiting_nodes(question: Question, ctx: RenderContext) -> list[Node]:
    """Returns the nodes whose SSH login is waiting for the answer to ``question``, sorted by name."""
    nodes = ctx.snapshot.nodes
    waiting = (id for id, status in ctx.access_status.items() if question_of(status, ctx) == question)
    return sorted((nodes[id] for id in waiting if id in nodes), key=lambda node: node.name)


def question_title(question: Question, ctx: RenderContext) -> str:
    """Returns an SSH prompt's dialog title, such as ``Passphrase for ~/.ssh/id_deploy``."""
    match question.kind:
        case "passphrase":
            return f"Passphrase for {short_path(question.what)}"
        case "password":
            return f"Password for {question.what}"
        case "host key":
            return f"Unknown host key for {host_label(question.host, ctx)}"
    return f"Prompt from {question.wanted_by}"


def secret_rows(
    question: Question, ctx: RenderContext, cells: int, edit: LineEdit, *, shown: bool, active: bool
) -> list[Line]:
    """Renders an SSH prompt, such as for a password: the host, the input field, and how long the input is cached."""
    sheet = Sheet(ctx, cells, label=LABEL)
    nodes = waiting_nodes(question, ctx)
    sheet.rows.append(BLANK)
    sheet.fact("host", question.wanted_by, (f" via {question.via}" if question.via else "", "muted"))
    sheet.fact("needed by", listing([node.name for node in nodes], max_items=6))
    if question.kind == "passphrase":
        sheet.fact("key file", short_path(question.what))
        sheet.fact("", question.algorithm)
        _fingerprint(sheet, "", question.fingerprint, "muted")
    if question.instruction:
        sheet.gap()
        sheet.verbatim(question.instruction, "muted")
    if question.problem:
        sheet.gap()
        sheet.text(bullet("fail"), question.problem, hang=2)
    sheet.gap()
    label = {"passphrase": "Passphrase", "password": "Password"}.get(question.kind, "Answer")
    prompt_text = question.prompt.strip().rstrip(":") if question.prompt else ""
    prompt_note = f"   prompt: {prompt_text}" if prompt_text and question.kind != "passphrase" else ""
    sheet.text((label, "strong bold"), (prompt_note, "muted"))
    sheet.rows.append(field_row(edit, cells, hidden=not (shown or question.echo), active=active))
    sheet.gap()
    if question.kind == "prompt":
        sheet.note("Sent once, then forgotten: never stored, never logged.")
    else:
        scope = "key" if question.kind == "passphrase" else "login"
        sheet.note(f"Kept in memory until you quit, for this {scope} only: never stored, logged or passed on.")
        sheet.note("If it is rejected, it is not retried.")
    if question.kind == "passphrase":
        sheet.gap()
        sheet.text(
            ("To skip this prompt next time: ", "muted"), f"ssh-add {quoting.quote_path(short_path(question.what))}"
        )
    return list(sheet.lines)


def unknown_key_rows(question: Question, ctx: RenderContext, cells: int) -> list[Line]:
    """Renders the prompt for an unknown SSH host key.

    It shows the fingerprint, how to verify it, and the file in which the key is saved if the user trusts it.
    """
    sheet = Sheet(ctx, cells, label=LABEL)
    nodes = waiting_nodes(question, ctx)
    sheet.rows.append(BLANK)
    sheet.text(bullet("look"), "First connection to this host. Nothing has been sent to it yet.", hang=2)
    if mount_hint := own_container.hint(own_container.HostResource.SSH):
        sheet.text(bullet("look"), mount_hint, hang=2)
    sheet.gap()
    via = f"   via {question.via}" if question.via else ""
    sheet.fact("host", question.wanted_by, (via, "muted"))
    sheet.fact("node", listing([node.name for node in nodes], max_items=6))
    sheet.fact("key", question.algorithm)
    _fingerprint(sheet, "fingerprint", question.fingerprint)
    sheet.fact("server", (question.server, "muted"))
    sheet.gap()
    sheet.note("To verify, run this on the host's console or in an open session; it must print the same fingerprint:")
    sheet.text(compare_command(question.algorithm), indent=2)
    sheet.gap()
    files = [short_path(path) for path in question.files]
    sheet.fact("searched", ", ".join(files) + ": no entry found" if files else "no file")
    if question.known_as:
        sheet.fact("same key", bullet("look"), f"also used by {listing(question.known_as, max_items=3)}")
    else:
        sheet.fact("same key", bullet("check"), "no other known host uses this key")
    if files:
        sheet.gap()
        sheet.note(f"If you trust it, the key is added to {files[0]} (also used by ssh) and the connection continues.")
    return list(sheet.lines)


def _fingerprint(sheet: Sheet, label: str, fingerprint: str, style: str = "strong bold") -> None:
    """Adds a host key's full fingerprint to ``sheet``: beside ``label`` if it fits, otherwise below it."""
    if len(fingerprint) <= sheet.cells - sheet.label:
        sheet.fact(label, (fingerprint, style))
        return
    if label:
        sheet.note(label)
    for start in range(0, len(fingerprint), sheet.cells):
        sheet.rows.append(((fingerprint[start : start + sheet.cells], style),))


def changed_key_rows(
    node: Node, access_status: NodeAccessStatus, error: HostKeyChanged, ctx: RenderContext, cells: int
) -> list[Line]:
    """Renders the warning that a node's SSH host key has changed: both keys, possible causes and what to do."""
    sheet = Sheet(ctx, cells, label=LABEL)
    sheet.rows.append(BLANK)
    warning = f"The host key of {node.name} has changed. It is not connected, and nothing was sent to it."
    sheet.text(bullet("fail"), warning, hang=2)
    sheet.gap()
    sheet.fact("known", error.old_algorithm)
    _fingerprint(sheet, "", error.old_fingerprint)
    sheet.fact("", (f"{short_path(error.file)} line {error.line}", "muted"))
    sheet.fact("new", error.algorithm)
    _fingerprint(sheet, "", error.fingerprint)
    target = access_status.link.target if access_status.link is not None else None
    sheet.fact("", (address(target) if target is not None else "", "muted"))
    sheet.head("Possible causes")
    sheet.fact("harmless", "the host was reinstalled, or its address now belongs to another host")
    sheet.fact("attack", f"someone is intercepting the connection to {node.name} and could read everything you type")
    sheet.text("dnet-tui cannot tell which it is, so it does not connect.")
    sheet.head("Evidence")
    if node.state == "ready":
        id_age = "" if node.created is None else f" (joined {duration(int(ctx.now - node.created))} ago)"
        sheet.fact(
            "swarm", f"{node.name} is ready and has kept its node ID{id_age}, so it was probably not reinstalled"
        )
    else:
        sheet.fact("swarm", f"{node.name} is {node.state}")
    if target is not None and node.address:
        same = target.host in (node.address, node.hostname)
        sheet.fact(
            "address", f"{node.address} is its address in the swarm" + ("" if same else f"; connected to {target.host}")
        )
    if error.known_as:
        sheet.fact("same key", bullet("look"), f"the new key is also used by {listing(error.known_as, max_items=3)}")
    else:
        sheet.fact("same key", "no other known host uses the new key")
    sheet.head("Manual steps")
    for number, (text, command, after) in enumerate(_steps(error, target.key_name if target else node.name, ctx), 1):
        sheet.text((f"{number}  ", "muted"), text, (command, "strong bold"), after, hang=3)
    return list(sheet.lines)


def _steps(error: HostKeyChanged, name: str, ctx: RenderContext) -> list[tuple[str, str, str]]:
    return [
        ("On the host's console: ", compare_command(error.algorithm), "   must match the new fingerprint"),
        ("If the keys match, run locally: ", forget_command(error, name), "   removes the old key"),
        (f"Do that for both its name and its address, then press {ctx.hint('t')} for the new key", "", ""),
        ("If the keys differ: do not connect, and tell your network administrator", "", ""),
    ]


def forget_command(error: HostKeyChanged, name: str) -> str:
    """Returns the command that the user can run to remove the old host key."""
    return f"ssh-keygen -R {quoting.quote(name)} -f {quoting.quote_path(short_path(error.file))}"


def commands_to_copy(error: HostKeyChanged, name: str) -> str:
    """Returns two shell commands for the clipboard: one verifies a changed host key, the other removes the old key."""
    return f"{compare_command(error.algorithm)}\n{forget_command(error, name)}\n"


def known_key_rows(node: Node, access_status: NodeAccessStatus | None, ctx: RenderContext, cells: int) -> list[Line]:
    """Renders the details of a node's SSH host key. If dnet-tui rejected the key, also says why."""
    sheet = Sheet(ctx, cells, label=LABEL)
    sheet.rows.append(BLANK)
    report = access_status.link if access_status is not None else None
    if access_status is not None and access_status.relay is not None:
        sheet.text(f"{node.name} is connected through dnet-tui's relay service, not its own SSH server.")
        sheet.gap()
        _fingerprint(sheet, "fingerprint", access_status.relay.fingerprint or "not received yet")
        sheet.gap()
        sheet.note(
            "The relay task generates this temporary host key when it starts, and dnet-tui reads it through the "
            "managers. It is not in known_hosts."
        )
        return list(sheet.lines)
    if access_status is None or report is None:
        sheet.text(f"{node.name} has never been connected, so its host key is unknown.")
        return list(sheet.lines)
    error = access_status.problem
    sheet.fact("host", address(report.target))
    sheet.fact("known as", report.target.key_name)
    if isinstance(error, HostKeyRefused):
        sheet.fact("key", error.algorithm)
        _fingerprint(sheet, "new", error.fingerprint)
        sheet.gap()
        sheet.rows += [*wrapped(str(error), cells, "err"), *wrapped(error.hint, cells, "muted")]
        sheet.gap()
        sheet.note(f"Press {ctx.hint('t')} to be prompted again.")
    else:
        shown = next((step.text for step in report.steps if step.name == "host key" and step.ok), "")
        sheet.fact("key", shown.partition(" ")[0])
        _fingerprint(sheet, "fingerprint", report.fingerprint or shown.partition(" ")[2] or "not received yet")
        if report.fingerprint:
            sheet.fact("", bullet("check"), "known, unchanged")
    files = (*report.target.known_hosts, *report.target.system_known_hosts)
    sheet.fact("searched", (", ".join(map(short_path, files)), "muted"))
    sheet.fact("server", (report.server, "muted"))
    if isinstance(error, HostKeyRefused) or report.fingerprint:
        sheet.gap()
        algorithm = error.algorithm if isinstance(error, HostKeyRefused) else "ssh-ed25519"
        sheet.text(("To verify, run on the host: ", "muted"), compare_command(algorithm))
    return list(sheet.lines)
