"""Replays a recording: shows the cluster as it was at a chosen time, and compares its state at two times."""
