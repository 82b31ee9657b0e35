"""Terminal emulation, for showing shells in panes inside the UI."""
