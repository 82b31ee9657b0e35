"""Key hints, as shown in footers, titles and dialogs."""

from __future__ import annotations

from tui.text.span import Line, Span


def keys(*pairs: tuple[str, str]) -> Line:
    """Formats key hints such as ``d describe  y yaml``, with bold keys and muted labels."""
    out: list[Span] = []
    for key, label in pairs:
        if not key:
            continue
        if out:
            out.append(("  ", "muted"))
        out += [(key, "strong bold"), (f" {label}", "muted")]
    return tuple(out)
