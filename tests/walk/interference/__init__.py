"""The parts of the interference test: what a seed draws, how a case runs, and how its outcome is checked."""
