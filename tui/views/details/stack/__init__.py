"""Renders the details of a Docker stack and its revisions (the saved history of its deploys)."""
