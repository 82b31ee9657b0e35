"""Form for a node's SSH settings, which are saved in the configuration file instead of being sent to an engine.

Empty fields fall back to the user's SSH configuration. ``tui.screens.pages.ssh_settings`` displays the form.
"""

from __future__ import annotations

import json
import os
from collections.abc import Callable, Mapping, Sequence
from typing import Any

from backends.change.candidates import Candidate
from backends.change.cli.flag_error import BadValue
from backends.change.cli.flags import Flag, Section
from backends.change.cli.value_types import STRING, ValueType
from backends.model import Node
from backends.model.access import names
from backends.model.access.target import NodeMapping, SshTarget, mapping_of
from backends.util import folders, quoting
from tui.forms.draw import RenderedFields, button_row
from tui.forms.lines import quiet, wrapped
from tui.forms.model import Form
from tui.forms.spec import EditCallbacks, ExtraFields, FieldSpec, FormData, FormSpec, FormView, Original
from tui.forms.values import cleaned
from tui.text.span import BLANK, Line, line


def _setting(name: str, help: str, is_valid: Callable[[str], bool], problem: str, default: str = "") -> Flag:
    """Declares a text field of the SSH settings form.

    ``problem`` is the error message for a value that ``is_valid`` rejects. ``{}`` in the message is replaced by that
    value.
    """

    def parse(text: str) -> str:
        if not text.isprintable() or not is_valid(text):
            raise BadValue(problem.format(text))
        return text

    return Flag(name, ValueType("string", parse), help, Section.BASIC, default=default)


def _is_port(text: str) -> bool:
    return text.isascii() and text.isdigit() and len(text) <= 5 and 0 < int(text) < 65536


def _is_jump(text: str) -> bool:
    try:
        names.parse_hops(text)
    except ValueError:
        return False
    return True


#: The keys of a ``[nodes.NAME]`` table in the configuration file.
_SETTINGS = (
    _setting(
        "host",
        "name or address; empty uses the node's own",
        names.is_host,
        "Enter a host name or address, such as 10.20.1.23 or worker-3.example.net.",
    ),
    _setting("port", "1 to 65535; empty uses ssh_config", _is_port, "The port must be a number from 1 to 65535."),
    _setting("user", "login name; empty uses ssh_config", names.is_user, "Enter a valid user name, such as deploy."),
    _setting(
        "key",
        "path of a private key; no other key is then tried",
        lambda path: os.path.isfile(folders.expand(path)),
        "File not found: {}.",
        "SSH agent, then ~/.ssh/id_*",
    ),
    _setting(
        "jump",
        '[user@]host[:port], comma-separated; "none" is direct',
        _is_jump,
        "Enter [user@]host[:port], comma-separated, or none to connect directly.",
        "direct",
    ),
    _setting(
        "socket",
        "path of the engine's socket on the node",
        lambda path: path.startswith("/"),
        "The socket must be an absolute path, such as /var/run/docker.sock.",
        "/var/run/docker.sock",
    ),
    Flag(
        "sudo",
        STRING,
        "runs sudo -n docker system dial-stdio on the node",
        Section.BASIC,
        default="global setting",
        choices=("yes", "no"),
    ),
)
_NAME = Flag("name", STRING, "apply to this node, or to a name pattern", Section.BASIC)


def form_data(node: Node, mappings: Mapping[str, NodeMapping], target: SshTarget | None) -> FormData:
    """Returns the data that prefills the SSH settings form for ``node``.

    ``mappings`` holds the settings saved in dnet-tui's configuration. ``target`` holds the values currently used to
    connect, which the form shows as placeholders in empty fields.
    """
    name, saved = mapping_of(mappings, node.hostname, node.id)
    name, saved = name or node.hostname or node.id, saved or NodeMapping()
    texts = {flag.name: str(getattr(saved, flag.name) or "") for flag in _SETTINGS} | {
        "jump": "none" if saved.jump == "" else saved.jump or "",
        "sudo": "" if saved.sudo is None else "yes" if saved.sudo else "no",
        "name": name,
    }
    original = Original(name, cleaned({key: (text,) for key, text in texts.items()}), node)
    return FormData(original=original, extra={fact.field: fact for fact in target.facts} if target else {})


def entry_name(view: FormView) -> str:
    """Returns the name under which the SSH settings are saved, as ``[nodes.NAME]`` in the configuration file.

    The name is a host name, a node ID or a pattern such as ``worker-*``.
    """
    return view.text("name") or (view.original.name if view.original is not None else "")


def entry(view: FormView) -> dict[str, Any]:
    """Returns the form's SSH settings as a dict to save in the configuration file. Empty or invalid fields are omitted.

    The keys are also the field names of ``NodeMapping``.
    """
    convert: dict[str, Callable[[str], object]] = {"port": int, "sudo": lambda text: text == "yes"}
    valid = [flag.name for flag in _SETTINGS if view.is_valid(flag.name)]
    return {name: convert.get(name, str)(view.text(name)) for name in valid}


def ssh_line(view: FormView, host: str) -> str:
    """Returns the ``ssh`` command equivalent to the form's settings. ``host`` is used if the host field is empty."""
    args = ["ssh"]
    for name, option, default in (("key", "-i", ""), ("port", "-p", "22"), ("jump", "-J", "none")):
        if view.text(name) not in ("", default):
            args += [option, view.text(name)]
    args.append("@".join(filter(None, (view.text("user"), view.text("host") or host))))
    if view.text("sudo") == "yes":
        args += ["sudo", "-n"]
    return f"{quoting.join(args)} docker system dial-stdio"


def page_rows(form: Form, fields: RenderedFields, path: str, host: str, cells: int, *, focused: bool) -> list[Line]:
    """Renders the page for a node's SSH settings.

    It shows ``fields``, the Save button, a preview of the TOML to be saved in the file ``path``, and the equivalent
    ``ssh`` command.
    """
    view, name = form.view, entry_name(form.view)
    table = [f"{key} = {json.dumps(value, ensure_ascii=False)}" for key, value in entry(view).items()]
    if table or form.validation.errors:
        table.insert(0, f'[nodes."{name}"]')
    else:
        table = [f"saving deletes the settings for {name}" if form.touched else "no saved settings"]
    state = line((form.keys.shown("reach.save"), "strong bold"), ("" if form.touched else "   no changes", "muted"))
    rows = [*fields.lines, button_row(form, "", cells, state, focused=focused), BLANK]
    for text, style in (
        (f"Saved in {folders.abbreviate(path)}", "strong bold"),
        ("\n".join(table), "muted"),
        ("Passwords and passphrases are never stored.", "faint"),
    ):
        rows += wrapped(text, cells, style, indent=1)
    return [
        *rows,
        BLANK,
        ((" Equivalent command", "strong bold"),),
        *wrapped(ssh_line(view, host), cells, "", indent=1),
    ]


def _field(flag: Flag) -> FieldSpec:
    """Builds the form field for one SSH setting.

    While empty, the field shows the value that SSH currently uses. The hint beside the field says where the value comes
    from.
    """

    def in_effect(view: FormView) -> str:
        fact = view.fetched.extra.get(flag.name)
        return folders.abbreviate(fact.value) if fact is not None and fact.value != "none" else ""

    def source(view: FormView) -> Line | None:
        if flag.choices and view.focused == flag.name:
            return None  # the default hint, "← → 2 choices", is shown instead
        fact = view.fetched.extra.get(flag.name)
        return quiet("this form" if view.text(flag.name) else fact.source if fact is not None else "")

    return FieldSpec(hint=source, below=lambda _: quiet(flag.help), default=in_effect)


def _entry_names(view: FormView) -> Sequence[Candidate]:
    """Suggests names for the ``[nodes.NAME]`` config section that stores a node's SSH settings.

    The suggestions include the node's host name, such as ``worker-1``, and a pattern, such as ``worker-*``.
    """
    assert view.original is not None
    node: Node = view.original.base
    stem = node.hostname.rstrip("0123456789")
    pattern = f"{stem}*" if stem and stem != node.hostname else ""
    return [Candidate(name) for name in dict.fromkeys((view.original.name, node.hostname or node.id, pattern)) if name]


SPEC = FormSpec(
    id="ssh-settings",
    title="SSH settings",
    view="nodes",
    button="Save",
    essentials=tuple(flag.name for flag in (*_SETTINGS, _NAME)),
    fields={
        **{flag.name: _field(flag) for flag in _SETTINGS},
        "name": FieldSpec("For", below=lambda _: quiet(_NAME.help), choices=_entry_names, default=entry_name),
    },
    extra=ExtraFields((*_SETTINGS, _NAME)),
    edit=EditCallbacks(),
)
