"""The shell command that starts dnet-tui's metrics collector on a node, and the collector's source code, which is sent
to the command's stdin.
"""

from backends.node_program import METRICS

TITLE, command, source = METRICS.title, METRICS.command, METRICS.source
