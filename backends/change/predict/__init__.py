"""Predicts what each API call in a plan will create, stop or remove, and derives the plan's risk level from that."""
