"""Helpers that every layer uses: errors, folders, quoting and redaction."""
