"""Every setting of the configuration file, with its variable, and the alarm rules."""

from __future__ import annotations

import json
from collections.abc import Mapping

from backends.state.alarms import RULES
from scripts.reference import table
from tui.config import settings
from tui.config.custom_commands import FIELDS, CustomCommand
from tui.config.values import Setting, declared, variable_of

_HEAD = """# Settings

These go in `~/.config/dnet-tui/config.toml` (`XDG_CONFIG_HOME` replaces `~/.config`), or the file that
`DNET_TUI_CONFIG` names. The
[guide](../configuration.md) has examples, and covers [`[keys]`](../configuration.md#key-bindings),
[`[aliases]`, `[columns]`](../configuration.md#aliases-and-columns),
[`[managed_by]`](../platforms.md#name-another-tool) and the
[files that dnet-tui writes](../configuration.md#files-that-are-written).

## General settings

They must come before the first `[table]`. A variable overrides the file; for a boolean it also takes `1`, `yes`, `on`
and their opposites."""

#: The settings and the introduction of each TOML table.
SECTIONS = {
    "swarms.ID": (settings.SWARM_SETTINGS, "[Safeguards](../configuration.md#safeguards-for-production) for a swarm."),
    "contexts.NAME": (settings.CONTEXT_SETTINGS, "`NAME` is a docker context, an engine's address, or `default`."),
    "nodes.NAME": (
        settings.NODE_SETTINGS,
        "[SSH settings](../ssh.md#configuration) that override `~/.ssh/config`. `NAME` is a node's ID, host name, or "
        'a pattern such as `"worker-*"`.',
    ),
    "commands.NAME": (
        declared(CustomCommand),
        "A [custom command](../configuration.md#custom-commands). `run` may contain the selected row's "
        f"{', '.join(f'`{{{name}}}`' for name in FIELDS)}. The kind is its object type, such as `service`; the "
        "address is a node's IP address.",
    ),
    "record": (declared(settings.RecordSettings), "See [recording](../timeline.md#recording)."),
    "alarms": (settings.alarm_settings(), "See [alarms](../load.md#alarms) and [notifications](../notifications.md)."),
    "alarms.RULE": (settings.RULE_SETTINGS, "The defaults depend on the [rule](#alarm-rules)."),
}


def page() -> str:
    rules = (
        (
            f"`{rule.id}`",
            rule.when,
            f"{rule.wait:g}s" if rule.check else "0s, fixed",
            ", ".join(rule.channels) or "none",
        )
        for rule in RULES
    )
    parts = [
        _HEAD,
        _settings(declared(settings.Settings)),
        *(f"## `[{name}]`\n\n{text}\n\n{_settings(section)}" for name, (section, text) in SECTIONS.items()),
        "## Alarm rules",
        table(("Rule", "Fires when", "`for`", "`notify`"), rules),
        "`load` concerns a container's memory and CPU limits, not the load average.",
    ]
    return "\n\n".join(parts) + "\n"


def _settings(section: Mapping[str, Setting]) -> str:
    rows = (
        (
            f"`{name}`",
            one.type.name,
            "" if one.default is None else f"`{json.dumps(one.default)}`",
            one.description,
            f"`{variable_of(name)}`" if one.has_variable else "",
        )
        for name, one in section.items()
    )
    return table(("Setting", "Type", "Default", "Meaning", "Variable"), rows)
