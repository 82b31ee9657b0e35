"""Formats the changed services of a plan or a revision."""

from collections.abc import Iterable, Iterator

from backends.change.plan_summary import ServiceChange


def service_rows(services: Iterable[ServiceChange]) -> Iterator[str]:
    for service in services:
        yield f"  {service.action:<10} {service.name}" + (service.tasks and f"  ({service.tasks})")
        for value in service.values:
            yield f"    {value.message.rstrip('.')}{'; modified since the last deploy' * value.manually_changed}"
