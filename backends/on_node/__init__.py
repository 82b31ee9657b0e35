"""Scripts that dnet-tui runs on nodes: the metrics collector, the network probe and the port test.

Nothing is installed: ``backends.nodes.node_program`` sends a node the source of the modules that a script needs.

This package may import only the standard library. ``metrics``, ``procfs`` and ``protocol`` must work on Python 3.4, and
the other modules on Python 3.6.
"""
