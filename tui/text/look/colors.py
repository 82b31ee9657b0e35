"""Colour tables for each terminal colour depth.

Imported in the first milliseconds of startup, so it imports nothing.
"""

#: The colour in the dark theme and in the light theme, each as (24-bit colour, index into the 256-colour palette).
THEMED = {
    "bg": (("#0f131a", 233), ("#fbfbf9", 231)),
    "surf": (("#151b24", 234), ("#f1f3f1", 255)),
    "raised": (("#1b232e", 235), ("#ffffff", 231)),
    "field": (("#1b232e", 235), ("#eef1f3", 254)),
    "fieldf": (("#22303f", 237), ("#dcebf8", 195)),
    "sel": (("#1a344e", 236), ("#cfe4f6", 153)),
    "selx": (("#1c2632", 235), ("#e6eaed", 254)),
    "shade": (("#0b0e13", 232), ("#e3e5e4", 254)),
    "line": (("#303b49", 238), ("#c3cad1", 250)),
    "text": (("#d6dde7", 253), ("#22303c", 236)),
    "strong": (("#f2f6fb", 231), ("#0b141c", 233)),
    "muted": (("#8e9baa", 247), ("#55626f", 240)),
    "faint": (("#647182", 243), ("#7a8794", 244)),
    "accent": (("#5cb8f5", 75), ("#0a63ad", 25)),
    "onaccent": (("#07121c", 233), ("#ffffff", 231)),
    "ok": (("#6fc98b", 78), ("#1a7335", 22)),
    "chg": (("#c6a2f2", 183), ("#7439ad", 91)),
    "warn": (("#e8b65a", 179), ("#8a5700", 94)),
    "err": (("#f47c7c", 210), ("#b3261e", 124)),
    "off": (("#8e9baa", 247), ("#55626f", 240)),
    "errbg": (("#3a1d22", 52), ("#fbe3e1", 224)),
    "prodbg": (("#a4262c", 124), ("#b3261e", 124)),
    "prodbar": (("#25161a", 234), ("#f8e7e5", 224)),
    "replaybar": (("#271c3a", 235), ("#ece0fa", 189)),
    "stagebg": (("#8a5a00", 94), ("#8a5700", 94)),
    "term": (("#0a0d12", 232), ("#ffffff", 231)),
    "r1": (("#7cc4ff", 117), ("#0a63ad", 25)),
    "r2": (("#f0b27a", 216), ("#9a4f00", 94)),
    "r3": (("#8fd19e", 115), ("#1a7335", 23)),
    "r4": (("#e59ad6", 176), ("#96307f", 96)),
    "r5": (("#d8c97a", 186), ("#6b5d00", 58)),
    "r6": (("#9db4ff", 147), ("#3f4fb5", 61)),
}

#: The terminal's own 16 colours; missing tokens use its default.
ANSI = {
    "line": 8,
    "faint": 8,
    "accent": 6,
    "onaccent": 0,
    "ok": 2,
    "chg": 5,
    "warn": 3,
    "err": 9,
    "prodbg": 1,
    "stagebg": 3,
    "r1": 12,
    "r2": 3,
    "r3": 2,
    "r4": 5,
    "r5": 6,
    "r6": 7,
}
#: The same on a light background, where cyan, yellow and white are hard to read.
ANSI_LIGHT = ANSI | {"accent": 4, "onaccent": 15, "warn": 5, "chg": 4, "err": 1, "r1": 4, "r2": 1, "r5": 8, "r6": 0}


#: A colour as ``#rrggbb``, as an index into the terminal's palette, or ``None`` for the terminal's default.
Shade = str | int | None


def sgr_color(shade: Shade, base: int) -> str:
    """Returns a colour's ANSI (SGR) parameters. ``base`` is 30 for the foreground, and 40 for the background."""
    if shade is None:
        return str(base + 9)
    if isinstance(shade, str):
        return f"{base + 8};2;{';'.join(map(str, bytes.fromhex(shade[1:])))}"
    if shade >= 16:
        return f"{base + 8};5;{shade}"
    return str(base + shade if shade < 8 else base + 60 + shade - 8)


def rgb_of_index(index: int) -> tuple[int, int, int]:
    """Returns an RGB colour that Rich converts to the given index (16 to 255) of the 256-colour palette.

    Textual turns every colour into RGB, and Rich converts it back to an index for a 256-colour terminal. For a grey,
    the palette's standard RGB value would come back as the wrong index.
    """
    if 232 <= index <= 255 or index == 231:
        level = 255 if index == 231 else round((index - 231) * 255 / 25)
        return level, level, level
    steps = (0, 95, 135, 175, 215, 255)
    cube = index - 16
    return steps[cube // 36], steps[cube // 6 % 6], steps[cube % 6]
