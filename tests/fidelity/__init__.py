"""The terminal widget compared with tmux, on output recorded from real programs in lab containers."""
