"""Actions for networks and their diagnosis."""
