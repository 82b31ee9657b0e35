"""Renders the details of a Docker stack and its revisions."""
