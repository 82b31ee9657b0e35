"""The Textual application: its only screen, and the UI state of each open cluster (``Workspace``)."""
