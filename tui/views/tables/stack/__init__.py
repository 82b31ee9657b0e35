"""Tables about a single stack: its deployment history and available image updates."""
