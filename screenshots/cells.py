"""Renders a terminal screen as an image, with a monospace font of the system."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from pathlib import Path

from PIL import Image, ImageDraw, ImageFont
from rich.cells import cell_len
from rich.console import Console
from rich.segment import Segment
from rich.style import Style
from rich.terminal_theme import DIMMED_MONOKAI
from rich.text import Text

#: Where Debian's fonts-dejavu-core installs them.
FONTS = Path("/usr/share/fonts/truetype/dejavu")
CELL = (9, 18)
_FOREGROUND, _BACKGROUND = "#e0e0e0", "#101014"

Rows = Sequence[Iterable[Segment]]


def fonts() -> dict[bool, ImageFont.FreeTypeFont] | None:
    """Returns the fonts by whether they are bold, or ``None`` if they are not installed."""
    names = {False: "DejaVuSansMono.ttf", True: "DejaVuSansMono-Bold.ttf"}
    if not all((FONTS / name).exists() for name in names.values()):
        return None
    return {bold: ImageFont.truetype(str(FONTS / name), 15) for bold, name in names.items()}


def parse_ansi(screen: str) -> Rows:
    """Splits the output of ``tmux capture-pane -e`` into styled rows."""
    console = Console()
    return [list(line.render(console)) for line in Text.from_ansi(screen.removesuffix("\n")).split(allow_blank=True)]


def render(rows: Rows, size: tuple[int, int]) -> Image.Image:
    """Returns the image of a screen of ``size`` columns and rows."""
    faces = fonts()
    if faces is None:
        raise FileNotFoundError(f"DejaVu Sans Mono is not in {FONTS}: install fonts-dejavu-core")
    width, height = CELL
    image = Image.new("RGB", (size[0] * width, size[1] * height), _BACKGROUND)
    pen = ImageDraw.Draw(image)
    for y, row in enumerate(rows):
        x = 0
        for segment in row:
            if segment.control:
                continue
            style = segment.style or Style.null()
            foreground, background = _FOREGROUND, _BACKGROUND
            if style.color and not style.color.is_default:
                foreground = style.color.get_truecolor(DIMMED_MONOKAI).hex
            if style.bgcolor and not style.bgcolor.is_default:
                background = style.bgcolor.get_truecolor(DIMMED_MONOKAI, foreground=False).hex
            if style.reverse:
                foreground, background = background, foreground
            for character in segment.text:
                cells = cell_len(character)
                box = (x * width, y * height, (x + max(cells, 1)) * width - 1, y * height + height - 1)
                pen.rectangle(box, fill=background)
                if character.strip():
                    pen.text(box[:2], character, fill=foreground, font=faces[bool(style.bold)])
                if style.underline:
                    pen.line((box[0], box[3] - 1, box[2], box[3] - 1), fill=foreground)
                x += cells
    return image


def save_png(rows: Rows, size: tuple[int, int], path: Path) -> None:
    render(rows, size).quantize(256, Image.Quantize.FASTOCTREE).save(path, optimize=True)
