"""Textual widgets, and the header and layout around a page."""
