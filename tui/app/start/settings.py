"""Combines the command-line options and the configuration file into display settings."""

from __future__ import annotations

import os

from backends.engine.contexts import EndpointSpec
from tui.config.options import StartOptions
from tui.config.settings import Settings
from tui.text.look.detection import requested_color
from tui.text.look.tokens import ColorMode, detect
from tui.widgets.frame.header import Banner


def choose_theme(theme: str, config: Settings, options: StartOptions) -> ColorMode:
    """Returns the theme and colour depth to use.

    The ``theme`` argument wins unless it is empty. Next come the command-line options, then the configuration file,
    then what the terminal reports.
    """
    name = theme or options.theme or config.theme
    color = requested_color(name, config.color, options.no_color)
    return detect(os.environ, "auto" if name == "ansi" else name, color)


def banner_of(spec: EndpointSpec, config: Settings, options: StartOptions) -> Banner:
    """Returns what the header shows about an engine.

    This is its name and URL, whether it is configured as production or staging, and whether the session is read-only.
    """
    marks = config.inheriting(spec, config.stricter_contexts(spec)).marks(spec)
    readonly = config.effective_readonly(options.readonly or marks.readonly)
    return Banner(marks.label or spec.context, spec.url, marks.mark, readonly, marked_by=marks.marked_by)
