"""Builds Textual themes from dnet-tui's colours, so that Textual's built-in widgets match the app."""

from __future__ import annotations

from typing import Any

from textual.app import App
from textual.theme import Theme

from tui.text.look.colors import rgb_of_index
from tui.text.look.tokens import ColorMode, Depth, palette
from tui.text.span import TOKENS

_NAMES16 = (
    *("black", "red", "green", "yellow", "blue", "magenta", "cyan", "white"),
    *("bright_black", "bright_red", "bright_green", "bright_yellow"),
    *("bright_blue", "bright_magenta", "bright_cyan", "bright_white"),
)


def css_color(choice: ColorMode, token: str) -> str:
    """Returns a named theme colour, such as ``accent``, in Textual CSS syntax.

    The result is like ``#5cb8f5``, or ``ansi_cyan`` on a terminal with 16 colours or fewer.
    """
    color = palette(choice).color(token)
    if choice.ansi:
        return "ansi_default" if color.is_default or color.number is None else f"ansi_{_NAMES16[color.number]}"
    red, green, blue = color.get_truecolor()
    return f"#{red:02x}{green:02x}{blue:02x}"


def theme(choice: ColorMode) -> Theme:
    """Builds the Textual theme for a colour depth and a dark or light background.

    The theme is named ``choice.name``. It defines a CSS variable for each of dnet-tui's colours, such as ``$d-accent``.
    """

    def c(token: str) -> str:
        return css_color(choice, token)

    if choice.depth is Depth.C256:
        red, green, blue = rgb_of_index(25 if choice.dark else 153)
        selection = f"#{red:02x}{green:02x}{blue:02x}"
    else:
        selection = c("accent") if choice.ansi else c("sel")
    # Textual's ANSI themes define these, but its generator does not; its style sheets fail without them.
    ansi_only = {
        "block-cursor-foreground": "ansi_black",
        "block-cursor-background": "ansi_white",
        # Without colours, the text style must mark the cursor.
        "block-cursor-text-style": "bold underline" if choice.depth is Depth.MONO else "none",
        "block-cursor-blurred-text-style": "underline" if choice.depth is Depth.MONO else "bold",
        "ansi-background": "ansi_default",
        "ansi-foreground": "ansi_default",
        "surface-active": "ansi_default",
    }
    return Theme(
        name=choice.name,
        primary=c("accent"),
        secondary=c("muted"),
        warning=c("warn"),
        error=c("err"),
        success=c("ok"),
        accent=c("accent"),
        foreground=c("text"),
        background=c("bg"),
        surface=c("raised"),
        panel=c("surf"),
        boost=c("field"),
        dark=choice.dark,
        ansi=choice.ansi,
        variables={
            **{f"d-{token}": c(token) for token in TOKENS},
            "text": c("text"),
            "text-muted": c("muted"),
            "text-disabled": c("faint"),
            "foreground-muted": c("muted"),
            "foreground-disabled": c("faint"),
            "border": c("accent"),
            "border-blurred": c("line"),
            "block-cursor-foreground": c("strong"),
            "block-cursor-background": c("sel"),
            "block-cursor-text-style": "bold",
            "block-cursor-blurred-foreground": c("text"),
            "block-cursor-blurred-background": c("selx"),
            "block-cursor-blurred-text-style": "none",
            "block-hover-background": c("selx"),
            "scrollbar": c("line"),
            "scrollbar-hover": c("muted"),
            "scrollbar-active": c("accent"),
            "scrollbar-background": c("bg"),
            "scrollbar-background-hover": c("bg"),
            "scrollbar-background-active": c("bg"),
            "scrollbar-corner-color": c("bg"),
            "input-cursor-background": c("text"),
            "input-cursor-foreground": c("onaccent") if choice.ansi else c("bg"),
            "input-cursor-text-style": "reverse" if choice.ansi else "none",
            "input-selection-background": selection,
            "input-selection-foreground": c("onaccent") if choice.ansi else c("strong"),
            "screen-selection-background": selection,
            "screen-selection-foreground": c("onaccent") if choice.ansi else c("strong"),
            "footer-background": c("surf"),
            "footer-key-foreground": c("strong"),
            "footer-description-foreground": c("muted"),
            "link-color": c("text"),
            "link-style": "underline",
            **(ansi_only if choice.ansi else {}),
        },
    )


def install(app: App[Any], choice: ColorMode) -> None:
    """Registers and activates the Textual theme for the colour mode ``choice``.

    The caller must also set the app's ``ansi_color`` to ``choice.ansi``, both at startup and when the colour depth
    changes.
    """
    app.register_theme(theme(choice))
    app.theme = choice.name
