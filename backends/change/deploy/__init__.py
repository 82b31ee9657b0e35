"""dnet-tui's own commands for a whole stack, such as ``dnet-tui deploy`` and ``dnet-tui rollback``."""
