"""The ways in which the recorder can tell someone."""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Sequence
from dataclasses import dataclass
from functools import partial

from backends.operations.notify.address import Webhook
from backends.operations.notify.command import run_command
from backends.operations.notify.notification import DeliveryFailed, Notification
from backends.operations.notify.webhook import post
from backends.state.alarms import WEBHOOK, Rule

#: A command gets this many attempts, in about 10 minutes. A script may fail although it has told someone.
COMMAND_ATTEMPTS = 8


@dataclass(frozen=True, slots=True)
class NotifyChannel:
    id: str
    """As in a rule's ``notify``."""
    name: str
    rules: tuple[Rule, ...]
    send: Callable[[Notification], Awaitable[None]]
    """Raises ``DeliveryFailed``."""
    masked: Callable[[str], str] = str
    """Hides the webhook's URL, which a service might log."""
    max_attempts: int | None = None
    """If set, a failure may be due to the message, so it does not hold up those about other subjects."""

    def failure(self, error: DeliveryFailed) -> str:
        return f"{self.name} failed: {self.masked(str(error)).rstrip('.')}. {error.hint}".strip()


def configured_channels(rules: Sequence[Rule], webhook: Webhook | None, command: Sequence[str]) -> list[NotifyChannel]:
    def using(channel: str) -> tuple[Rule, ...]:
        return tuple(rule for rule in rules if channel in rule.channels and not rule.is_off)

    channels, masked = [], webhook.masked if webhook else str
    if webhook:
        name = f"the webhook ({webhook.format} format)"
        channels.append(NotifyChannel(WEBHOOK, name, using(WEBHOOK), partial(post, webhook), masked))
    if command:
        name, run = f"the command {command[0].rpartition('/')[2]}", partial(run_command, command, source="record")
        channels.append(NotifyChannel("command", name, using("command"), run, masked, COMMAND_ATTEMPTS))
    return channels
