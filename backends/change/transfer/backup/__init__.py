"""``dnet-tui backup`` and ``dnet-tui restore``."""
