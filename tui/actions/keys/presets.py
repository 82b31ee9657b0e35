"""Built-in alternative keymaps. Each lists only the keys that differ from the default keymap."""

from __future__ import annotations

from collections.abc import Mapping, Sequence

#: By preset name: keys in config syntax, by action ID or prefix. ``k9s`` is the default.
PRESETS: Mapping[str, Mapping[str, Sequence[str]]] = {
    "k9s": {},
    "lazydocker": {
        "shell": ("E", "x"),
        "service.edit": ("e",),
        "node.edit": ("e",),
        "container.edit": ("e",),
        "config.edit": ("e",),
        "secret.edit": ("e",),
        "stack.redeploy": ("e",),
        "service.remove": ("d", "^d"),
        "network.remove": ("d", "^d"),
        "object.remove": ("d", "^d"),
        "describe": ("f3",),
        "logs": ("m", "l"),
        "traffic": ("h",),
        "matrix": ("h",),
        "quit": ("q", "^q"),
        "pane.next": ("tab", "right"),
        "pane.previous": ("shift+tab", "left"),
        "move.right": (">",),
        "move.left": ("<",),
    },
}
