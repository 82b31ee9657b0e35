"""Reads a log as an engineer does: ``records`` groups its lines, and ``errors`` picks the ones that matter."""
