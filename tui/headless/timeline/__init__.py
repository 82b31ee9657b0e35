"""``dnet-tui timeline``."""
