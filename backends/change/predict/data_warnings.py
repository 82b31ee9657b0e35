"""Words the hazards to data. Like hazards share a sentence, so that the plan of a large stack stays short."""

from __future__ import annotations

from collections.abc import Hashable, Iterable, Iterator, Sequence

from backends.change.effects import Action, PredictedEffect
from backends.util.wording import listing

_ORDER = (Action.UNMOUNT, Action.ABANDON, Action.REJECT, Action.OVERLAP, Action.SPLIT, Action.FLOAT)


def data_warnings(
    effects: Sequence[PredictedEffect], told: Sequence[PredictedEffect], stop_first: str
) -> Iterator[str]:
    """``stop_first`` is the setting that makes an update stop the old task first."""
    at_risk = {effect.name for effect in (*effects, *told) if effect.action in (Action.ABANDON, Action.SPLIT)}
    effects = [effect for effect in effects if effect.kind != "image"]  # ``missing_images`` words those
    for action in _ORDER:
        groups: dict[Hashable, list[PredictedEffect]] = {}
        for effect in effects:
            if effect.action is action and not (action is Action.FLOAT and effect.name in at_risk):
                groups.setdefault((effect.risk_level, effect.certain, _topic(effect)), []).append(effect)
        yield from (_sentence(group, stop_first) for group in groups.values())


def _topic(effect: PredictedEffect) -> Hashable:
    if effect.returns_to:
        return effect.node, effect.returns_to
    if effect.action is Action.ABANDON and effect.node:
        return (effect.node, effect.note) if effect.certain else None
    if effect.action is Action.FLOAT:
        return bool(effect.node), effect.note
    return effect.name if effect.action in (Action.REJECT, Action.SPLIT) else effect.note


def _listed(names: Iterable[str], limit: int = 3) -> str:
    return listing(sorted(set(names)), limit)


def _sentence(group: Sequence[PredictedEffect], stop_first: str) -> str:
    first, services = group[0], {effect.service or "the service" for effect in group}
    who, s = listing(sorted(services)) if len(services) < 3 else f"{len(services)} services", "s" * (len(services) == 1)
    data, nodes = _listed((effect.name for effect in group), 4), _listed(effect.node for effect in group)
    match first.action:
        case Action.UNMOUNT:
            lost = first.note or f"tasks run without the data that was in {_listed(effect.path for effect in group)}"
            return f"{who} no longer mount{s} {data}: {lost}.{' No data is copied.' * bool(first.note)}"
        case Action.ABANDON if first.returns_to:
            left = f"the data {'it' if s else 'they'} left in {data} on {first.returns_to}"
            return f"{who} return{s} to {left}. What was written on {nodes} since then stays there."
        case Action.ABANDON if first.certain and not nodes:
            return f"{who} start{s} without the data in {data}: {first.note}."
        case Action.ABANDON if first.certain:
            return f"The data in {data} stays on {nodes}{first.note and f': {who} start{s} {first.note}'}."
        case Action.ABANDON:
            stale = ", or on a stale copy" * any(effect.on_copy for effect in group)
            where = f" (on {nodes}){stale}" if nodes else f": {first.note}"
            return f"{who} may start on another node, without the data in {data}{where}."
        case Action.REJECT:
            return f"{who} cannot start on {nodes}: {data} does not exist there."
        case Action.OVERLAP:
            fix = f" Use {stop_first}." if first.rollout else ""
            return f"{who} {f'add{s}' if first.certain else 'may add'} a second writer to {data}: {first.note}.{fix}"
        case Action.SPLIT:
            users, verb = f"Replicas of {who}" if s else who, "run" if first.certain else "may run"
            return f"{users} share {data}, but {verb} on different nodes, each with its own copy."
        case Action.FLOAT if first.node:
            return f"{_listed(services, 8)} may then start on {nodes}, without the data in {data}."
        case Action.FLOAT if first.note:
            return f"{first.note}: {who} may later start on another node, without the data in {data}."
    return f"Nothing keeps {who} from changing nodes: what is written to {data} would stay behind."
