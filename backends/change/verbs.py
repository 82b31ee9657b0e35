"""All docker commands that change something, imported noun by noun when first needed."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from functools import cache
from importlib import import_module
from types import MappingProxyType
from typing import Any

from backends.change.request import Request, Several
from backends.change.verb import Verb

AnyVerb = Verb[Any]
"""A verb whose kind of request is not known where it is used."""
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
"""First words of docker commands, each with the package that declares its verbs."""


@cache
def verbs_of(noun: str) -> Mapping[str, AnyVerb]:
    """Returns a noun's verbs by subcommand name, including the CLI's aliases. Empty for an unknown noun."""
    if noun not in NOUNS:
        return MappingProxyType({})
    declared: Sequence[AnyVerb] = import_module(f"backends.change.{NOUNS[noun]}.verbs").VERBS
    verbs = {verb.words[1]: verb for verb in declared if verb.words[0] == noun}
    aliases = {"remove": "rm"} | ({"up": "deploy", "down": "rm"} if noun == "stack" else {})
    return MappingProxyType(verbs | {other: verbs[word] for other, word in aliases.items() if word in verbs})


def verb_named(*words: str) -> AnyVerb | None:
    """The verb of two words: ``verb_named("service", "create")``."""
    return verbs_of(words[0]).get(words[1]) if len(words) == 2 else None


def verb_for(request: type[Request]) -> AnyVerb:
    """The verb of a class of requests; ``verbs.py`` is beside the module of the class."""
    declared: Sequence[AnyVerb] = import_module(f"{request.__module__.rpartition('.')[0]}.verbs").VERBS
    return next(verb for verb in declared if verb.request is request)


def verb_of(request: Request) -> AnyVerb:
    """Returns a request's verb; for ``Several``, that of its first part."""
    while isinstance(request, Several):
        request = request.parts[0]
    return verb_for(type(request))
