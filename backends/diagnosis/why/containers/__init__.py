"""Lets the rules for services explain standalone containers.

``case`` presents each container as a service with one task. ``changes`` reads the ``docker service update`` that
results, ``fixes`` turns it into commands for the container, and ``compose_file`` into lines of its Compose file.
"""
