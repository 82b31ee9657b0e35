"""Lists the commands that maintain nodes."""

from __future__ import annotations

from backends.change.maintenance.activating import ACTIVATE
from backends.change.maintenance.drain_plan import DRAIN
from backends.change.maintenance.rebalancing import REBALANCE
from backends.change.maintenance.rolling_plan import MAINTAIN

VERBS = (DRAIN, ACTIVATE, REBALANCE, MAINTAIN)
