"""The Textual application: its one screen, and a workspace for each open cluster."""
