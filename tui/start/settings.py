"""Options and configuration taken together, for the first picture and the app alike."""

from __future__ import annotations

import os

from backends.contexts import EndpointSpec
from tui.cli import StartOptions
from tui.config import Settings
from tui.frame.header import Banner
from tui.look.tokens import ColorMode, detect


def choose_theme(theme: str, config: Settings, options: StartOptions) -> ColorMode:
    """Theme and depth of colour: options first, then the configuration, then what the terminal says."""
    name = theme or options.theme or config.theme
    color: str = config.color
    if options.no_color:
        color = "none"
    elif name == "ansi":
        color = "16"
    return detect(os.environ, "auto" if name == "ansi" else name, color)


def banner_of(spec: EndpointSpec, config: Settings, options: StartOptions) -> Banner:
    """Name, mark and guard of an engine."""
    marks = config.marks(spec)
    return Banner(
        marks.label or spec.context, spec.url, marks.mark, config.effective_readonly(options.readonly or marks.readonly)
    )
