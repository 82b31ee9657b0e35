"""Tables for networks and their diagnosis."""
