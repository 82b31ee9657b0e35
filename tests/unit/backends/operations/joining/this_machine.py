"""This machine, as the checks before a join see it."""

from backends.engine.contexts import EndpointSpec
from backends.nodes.transport.local import LocalNodeLink
from backends.operations.joining.connector import LinkMachine


def this_machine() -> LinkMachine:
    return LinkMachine("this machine", LocalNodeLink(EndpointSpec("unix:///unused.sock")))
