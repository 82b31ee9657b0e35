"""Simulated history for the demo: past cluster states to replay, and the hosts' system logs."""
