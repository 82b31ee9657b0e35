"""Terminal emulation for the shells in the dock."""
