"""Identifies the temporary objects of ``dnet-tui restore --rehearse``. dnet-tui hides them from its lists."""

from __future__ import annotations

from collections.abc import Mapping

#: Label on a rehearsal's services, containers, configs, network and volumes. Its value is the rehearsal's ID.
REHEARSAL_LABEL = "dnet-tui.rehearsal"
REHEARSAL_PREFIX = "dnet-tui-rehearsal-"


def is_rehearsal(name: str, labels: Mapping[str, object]) -> bool:
    return REHEARSAL_LABEL in labels and name.startswith(REHEARSAL_PREFIX)
