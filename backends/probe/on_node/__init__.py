"""The network probe: a diagnostic script that dnet-tui runs on the nodes.

It must work on Python 3.6 or later, and may not import third-party packages or the rest of this project.
"""
