"""Decodes Engine API JSON into ``backends.model`` values.

This is the only package that does so. Its public functions are in the module ``decode``.
"""
