"""When a health check stops a task."""

from __future__ import annotations

from typing import TYPE_CHECKING

from backends.model import Healthcheck, Service
from backends.model.container import HEALTH_INTERVAL, HEALTH_RETRIES

if TYPE_CHECKING:
    from backends.model.spec import Spec

#: Seconds that a node may need to start and to stop a container.
START_AND_STOP = 20.0


def has_health_check(service: Service) -> bool:
    """Returns whether the spec sets or tunes a health check. One that only the image defines is not visible."""
    check = service.healthcheck
    return check is not None and check != Healthcheck() and check.test[:1] != ("NONE",)


def effective_check(service: Service, config: Spec | None = None) -> Healthcheck:
    """Completes the spec's check from an image's or container's ``Config``, and from Docker's defaults."""
    own, base = service.healthcheck or Healthcheck(), (config or {}).get("Healthcheck") or {}
    test = own.test or tuple(base.get("Test") or ())
    return Healthcheck(
        test=test if len(test) > 1 else (),
        interval=own.interval or base.get("Interval", 0) / 1e9 or HEALTH_INTERVAL,
        timeout=own.timeout or base.get("Timeout", 0) / 1e9 or 30.0,
        retries=own.retries or base.get("Retries") or HEALTH_RETRIES,
        start_period=own.start_period or base.get("StartPeriod", 0) / 1e9,
    )


def unhealthy_window(check: Healthcheck) -> tuple[float, float]:
    """Returns the shortest and the longest life, in seconds, of a task that never passes ``check``."""
    shortest = max(check.start_period, check.interval) + check.interval * (check.retries - 1)
    # The first probe that counts comes up to an interval after the start period.
    return shortest, check.start_period + check.retries * (check.interval + check.timeout) + START_AND_STOP


def lasted_until_unhealthy(check: Healthcheck, life: float) -> bool:
    shortest, longest = unhealthy_window(check)
    return bool(check.test) and shortest <= life <= longest
