"""The commands and keys of the timeline."""
