"""Registry of all docker subcommands that change something. The package for each group, such as ``service``, is
imported on first use.
"""

from __future__ import annotations

from collections.abc import Mapping
from functools import cache
from importlib import import_module
from types import MappingProxyType
from typing import Any

from backends.change.request import OWN_PROGRAM, Request, RequestSequence
from backends.change.verb import Verb

AnyVerb = Verb[Any]
NOUNS: Mapping[str, str] = MappingProxyType(
    {
        "service": "service",
        "network": "network",
        "swarm": "swarm",
        "node": "node",
        "secret": "data",
        "config": "data",
        "container": "container",
        "image": "image",
        "builder": "image",
        "volume": "volume",
        "stack": "stack",
    }
)
"""Maps the first word of a docker command to the package that defines its subcommands."""


@cache
def verbs_of(noun: str) -> Mapping[str, AnyVerb]:
    """Returns the subcommands of a docker command such as ``service``, keyed by name and by alias. Empty for an unknown
    command.
    """
    package = "deploy" if noun == OWN_PROGRAM else NOUNS.get(noun)
    if package is None:
        return MappingProxyType({})
    declared = [*_declared(f"backends.change.{package}").values()]
    if noun == OWN_PROGRAM:
        for other in ("transfer", "maintenance", "recreate"):
            declared += _declared(f"backends.change.{other}").values()
    verbs = {verb.words[1]: verb for verb in declared if verb.words[0] == noun}
    aliases = {"remove": "rm"} | ({"up": "deploy", "down": "rm"} if noun == "stack" else {})
    return MappingProxyType(verbs | {other: verbs[word] for other, word in aliases.items() if word in verbs})


def verb_named(*words: str) -> AnyVerb | None:
    """Looks up the definition of a docker subcommand, as in ``verb_named("service", "create")``."""
    if words == ("network", "update"):  # Docker lacks it, but people try it
        words = (OWN_PROGRAM, "update-network")
    return verbs_of(words[0]).get(words[1]) if len(words) == 2 else None


def verb_for(request: type[Request]) -> AnyVerb:
    """Returns the definition of the docker subcommand for a ``Request`` subclass, such as ``ServiceCreate``.

    The definition is looked up in the ``verbs.py`` of the package that contains the class.
    """
    return _declared(request.__module__.rpartition(".")[0])[request]


@cache
def _declared(package: str) -> Mapping[type[Request], AnyVerb]:
    return {verb.request: verb for verb in import_module(f"{package}.verbs").VERBS}


def verb_of(request: Request) -> AnyVerb:
    """Returns the definition of the docker subcommand that ``request`` runs, such as ``service create``.

    For a ``RequestSequence`` of several commands, the first command is used.
    """
    while isinstance(request, RequestSequence):
        request = request.parts[0]
    verb = verb_for(type(request))
    return verb.variant(request) or verb
