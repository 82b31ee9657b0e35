"""Diagnoses why a container or node cannot reach a target, by testing each hop from the source's network namespace."""
