"""Predictions: what each API write of a plan will do, and the risk level that follows from it."""
