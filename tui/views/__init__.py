"""Renders snapshots as lines, without Textual: lists, details, the Overview and logs."""
