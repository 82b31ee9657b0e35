"""Keeps the registry login that Swarm stores with a service from reaching another registry.

An update without a login keeps the stored one, and a node presents that login to whichever registry the image names.
The Engine API reveals neither the stored login nor whether there is one.
"""

from __future__ import annotations

import base64
import json
from collections.abc import Mapping
from dataclasses import replace

from backends.change.cli.credentials import ANONYMOUS
from backends.change.cli.image_reference import registry_of
from backends.change.steps import ApiCall, Compiled, SpecChange
from backends.model.api import Json
from backends.model.spec import as_object, image_of
from backends.util.wording import listing


def has_login(headers: Mapping[str, str]) -> bool:
    """Returns whether the headers of an API request carry registry credentials.

    With ``--with-registry-auth``, the header ``X-Registry-Auth`` is sent even if the user is not logged in.
    """
    try:
        auth = as_object(json.loads(base64.urlsafe_b64decode(headers.get("X-Registry-Auth", ""))))
    except ValueError:
        return False
    return any(auth.get(key) for key in ("password", "auth", "identitytoken", "registrytoken"))


def sets_login(step: ApiCall) -> bool:
    """Returns whether a service update replaces the stored login, be it with an empty or an earlier one."""
    params = step.parsed.params
    restores = "rollback" in params or params.get("registryAuthFrom") == "previous-spec"
    return restores or bool(step.headers.get("X-Registry-Auth"))


def registry_in(spec: Json) -> str:
    """Returns the registry of the image in a service spec; empty if the spec has no image."""
    return registry_of(image) if (image := image_of(spec)) else ""


def with_matching_login(step: ApiCall, target: SpecChange) -> ApiCall:
    """Returns an update request after which a service stores no login of a registry that it has left.

    A service that returns to the registry of its previous spec gets the login of that spec back.
    """
    params, registry = dict(step.parsed.params), registry_in(target.after)
    source, moves = params.pop("registryAuthFrom", ""), registry != registry_in(target.before)
    if step.headers or not (moves or source == "previous-spec"):
        return step
    if moves and registry == registry_in(target.previous):
        params["registryAuthFrom"] = "previous-spec"
    elif moves:
        step = replace(step, headers={"X-Registry-Auth": ANONYMOUS})
    return replace(step, path=target.update_path(**params))


def with_matching_logins(compiled: Compiled) -> Compiled:
    """Applies ``with_matching_login`` to all updates of a command, and warns about the logins that are dropped."""
    steps, moved = [], dict[tuple[str, str], list[str]]()
    for step in compiled.steps:
        target = compiled.target_of(step)
        steps.append(step if target is None else with_matching_login(step, target))
        if target is not None and steps[-1].headers != step.headers:
            moved.setdefault((registry_in(target.before), registry_in(target.after)), []).append(target.name)
    warnings = (
        f"Any login for {old} is removed from {listing(names)}; if {new} needs a login, add --with-registry-auth."
        for (old, new), names in moved.items()
    )
    return replace(compiled, steps=tuple(steps), warnings=(*compiled.warnings, *warnings))
