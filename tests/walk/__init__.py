"""Walks: end-to-end tests that drive the program in a real terminal, as a user would."""
