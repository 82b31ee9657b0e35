"""Lets the rules for services explain standalone containers.

``case`` presents each container as a service with one task, and ``fixes`` turns the resulting ``docker service update``
into commands for the container, or into lines of its Compose file.
"""
