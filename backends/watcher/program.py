"""The shell command that starts the metrics collector on a node, and the input that it needs first."""

from backends.node_program import METRICS

TITLE, command, source = METRICS.title, METRICS.command, METRICS.source
