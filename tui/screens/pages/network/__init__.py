"""Pages for networks and their diagnosis."""
