"""Decodes Engine API JSON into ``backends.model`` values.

No other package decodes it. The entry points are in ``decode``.
"""
