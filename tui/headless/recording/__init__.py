"""``dnet-tui record`` and ``dnet-tui snapshot``."""
