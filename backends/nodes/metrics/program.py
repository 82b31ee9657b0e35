"""Provides what is needed to start dnet-tui's metrics collector on a node.

``command`` returns the shell command to run. ``source`` returns the collector's code, which is sent to that command's
stdin.
"""

from backends.nodes.node_program import METRICS

TITLE, command, source = METRICS.title, METRICS.command, METRICS.source
