"""Lets the rules for services explain standalone containers.

``case`` presents each container as a service with one task, and ``changes`` reads the resulting ``docker service update``.
``fixes`` turns that into commands for the container, and ``compose_file`` into lines of its Compose file.
"""
