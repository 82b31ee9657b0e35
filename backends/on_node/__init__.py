"""The program that dnet-tui runs on nodes. ``backends.node_program`` sends a node the modules of one part of it.

This package may import only the standard library. ``metrics``, ``procfs`` and ``protocol`` must work on Python 3.4, and
the other modules on Python 3.6.
"""
