"""Places lines side by side."""

from __future__ import annotations

from collections.abc import Sequence
from itertools import zip_longest

from tui.text.fit import fit
from tui.text.span import BLANK, Line, line

#: Minimum cells between two columns.
GAP = 2


def side_by_side(columns: Sequence[Sequence[Line]], widths: Sequence[int]) -> list[Line]:
    """``widths`` include the gaps."""
    rows = zip_longest(*columns, fillvalue=BLANK)
    return [line(*(fit(cell, width) for cell, width in zip(row, widths, strict=True))) for row in rows]
