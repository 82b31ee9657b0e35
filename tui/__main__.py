"""Entry point for ``python -m tui``."""

from __future__ import annotations

import sys

from tui.app.cli import main

if __name__ == "__main__":
    sys.exit(main())
