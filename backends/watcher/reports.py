"""Re-exports the metrics collector's messages from ``backends.model.node_reports``."""

from backends.model.load import ID_LENGTH as ID_LENGTH
from backends.model.node_reports import *  # noqa: F403
