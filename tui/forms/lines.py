"""Helpers that style text in forms: hints beside fields, such as ``✓ free``, headings and wrapped text."""

from __future__ import annotations

from backends.util.wording import plural
from tui.forms.spec import FieldHint, FormView
from tui.text.fit import fit, line_width, width, wrap
from tui.text.span import Line, line
from tui.text.symbols import sym


def good(text: str) -> Line:
    """Formats ``text`` as a positive hint beside a form field, with a check mark: ``✓ free``."""
    return ((f"{sym('check')} ", "ok"), (text, "muted"))


def caution(text: str) -> Line:
    """Returns ``text`` with a warning sign (``▲``) in front, as a hint for a form field."""
    return ((f"{sym('look')} ", "warn"), (text, ""))


def alert(text: str) -> Line:
    """Returns ``text`` with a warning sign (``▲``) in front. Both the sign and the text have the warning colour."""
    return ((f"{sym('look')} {text}", "warn"),)


def bad(text: str) -> Line:
    """Returns an error hint, such as ``✗ in use``."""
    return ((f"{sym('fail')} ", "err"), (text, "err"))


def quiet(text: str) -> Line:
    """Returns ``text`` as a dimmed hint for a form field, without a status symbol such as ``✓``."""
    return ((text, "muted"),)


def free_hint(name: str, if_empty: str = "", if_valid: str = "free") -> FieldHint:
    """Returns a function that builds the hint beside a form field whose value must be unique, such as a name.

    - ``name``: the field.
    - ``if_empty``: the text to show while the field is empty.
    - ``if_valid``: the text to show after a check mark if the value is valid, as in ``✓ free``.
    """

    def hint(view: FormView) -> Line | None:
        if if_empty and not view.list(name):
            return quiet(if_empty)
        return good(if_valid) if view.is_valid(name) else None

    return hint


def and_more(total: int, shown: int) -> list[Line]:
    """Returns the line that ends a truncated list, such as ``and 3 more``; no line if nothing is left out."""
    return [quiet(f"and {total - shown} more")] if total > shown else []


def restarts(tasks: int, how: str) -> Line:
    """Returns a warning that submitting a form will restart tasks, such as ``▲ 3 tasks restart, one at a time``.

    ``how`` is the optional text after the comma.
    """
    return line(alert(f"{plural(tasks, 'task')} restart{'s' if tasks == 1 else ''}"), quiet(how and f", {how}"))


def wrapped(text: str, cells: int, style: str = "muted", *, indent: int = 0, limit: int = 0) -> list[Line]:
    """Wraps text into lines of one style. A non-zero ``limit`` is the maximum number of lines."""
    return [((" " * indent + row, style),) for row in wrap(text, max(10, cells - indent), limit=limit)]


def heading(title: str, right: Line, cells: int) -> Line:
    """Returns a heading with right-aligned text. If both do not fit, the padding makes that text wrap as a whole."""
    room = cells - line_width(right)
    room = room if len(title) < room else max(cells, len(title) + 1)
    return line(*fit(((title, "strong bold"),), room), right)


def pair(name: str, text: Line, cells: int, label: int = 12) -> Line:
    """Returns a label and its value in two columns."""
    wide = max(label, min(18, cells // 3))
    return line(fit(name, max(wide, width(name) + 1)), text)
