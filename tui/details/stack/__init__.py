"""Descriptions of a stack and its revisions."""
