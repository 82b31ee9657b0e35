"""This machine, as the checks before a join see it."""

from backends.contexts import EndpointSpec
from backends.joining.connector import LinkMachine
from backends.transport.local import LocalNodeLink


def this_machine() -> LinkMachine:
    return LinkMachine("this machine", LocalNodeLink(EndpointSpec("unix:///unused.sock")))
