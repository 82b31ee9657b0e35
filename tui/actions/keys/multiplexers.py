"""The keys that terminal multiplexers keep for themselves with their default bindings."""

from __future__ import annotations

from collections.abc import Mapping

_ZELLIJ_ALT = "f h i j k l n o p left right up down plus minus equals_sign left_square_bracket right_square_bracket"
#: By the environment variable that the multiplexer sets.
INTERCEPTED = {
    "ZELLIJ": frozenset(
        (*(f"ctrl+{letter}" for letter in "bghnopqst"), *(f"alt+{key}" for key in _ZELLIJ_ALT.split()))
    ),
    "TMUX": frozenset({"ctrl+b"}),
    "STY": frozenset({"ctrl+a"}),
}


def intercepted_keys(environ: Mapping[str, str]) -> frozenset[str]:
    return frozenset(key for variable, keys in INTERCEPTED.items() if variable in environ for key in keys)
