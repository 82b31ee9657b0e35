"""Warns about services that keep an old version of a secret or config that ``dnet-tui deploy`` has rotated."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Sequence
from contextlib import suppress

from backends.change.stack.revisions import references
from backends.change.steps import Recorder, list_objects
from backends.model import STACK_LABEL
from backends.model.spec import Spec, as_object, nested
from backends.util.errors import ApiError
from backends.util.wording import listing

#: Label on the second and later versions of a secret or config. Its value is the name of the first version.
VERSION_OF = "dnet-tui.version-of"


async def warn_of_old_versions(
    recorder: Recorder, stack: str, services: Collection[Spec], skipped: Collection[str]
) -> None:
    """Names the services that a deploy of ``stack`` leaves on an old version of its own or another stack's data.

    ``services`` holds the specs of all the swarm's services after the deploy. ``skipped`` names the stack's services
    that are not in its file. Raises ``BackendError``.
    """
    for noun in sorted({noun for spec in services for noun, _ in references(spec)}):
        kind = noun.lower()
        mounts = [
            (spec, entry.get(f"{noun}Name")) for spec in services for each, entry in references(spec) if each == noun
        ]
        for owner, versions in _families(await _later_versions(recorder, f"{kind}s")):
            used = {name for spec, name in mounts if _stack_of(spec) == owner and spec["Name"] not in skipped}
            current = [name for name in versions if name in used] or versions[-1:]
            for old in (name for name in versions if name not in current):
                users = sorted({s["Name"] for s, name in mounts if name == old and stack in (owner, _stack_of(s))})
                if users:
                    recorder.superseded += [f"{kind} {old}"] if owner != stack else []
                    recorder.warnings.append(
                        f"The old content of the {kind} {old} stays in {listing(users, len(users))}, while the stack "
                        f"{owner} uses {current[-1]}. To switch, set name: {current[-1]} for the external {kind}, or "
                        f"run docker service update with --{kind}-rm and --{kind}-add."
                    )


def _stack_of(spec: Spec) -> str:
    return str(nested(spec, "Labels", STACK_LABEL) or "")


async def _later_versions(recorder: Recorder, collection: str) -> list[Spec]:
    """Returns the specs of the existing and planned secrets or configs that replace another, oldest first."""
    listed = []
    with suppress(ApiError):  # a proxy may forbid listings that ``docker stack deploy`` does not need
        listed = await list_objects(recorder.engine, collection, VERSION_OF)
    specs = [item["Spec"] for item in sorted(listed, key=lambda item: item["CreatedAt"])]
    specs += [as_object(step.body) for step in recorder.steps if step.path == f"/{collection}/create"]
    return [spec for spec in specs if nested(spec, "Labels", VERSION_OF) and _stack_of(spec)]


def _families(later: Sequence[Spec]) -> Iterator[tuple[str, list[str]]]:
    """Yields (the stack that rotates it, the names of all its versions) for each secret or config."""
    names: dict[tuple[str, str], list[str]] = {}
    for spec in later:
        names.setdefault((_stack_of(spec), spec["Labels"][VERSION_OF]), []).append(spec["Name"])
    return ((owner, [first, *others]) for (owner, first), others in sorted(names.items()))
