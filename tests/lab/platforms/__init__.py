"""Imitations of Dokploy and CapRover in a lab, with real Traefik and nginx.

Neither platform runs. Each imitation stores its apps' settings, and at a deploy writes the service and the proxy's
files as the platform's source does. Start one by hand with ``python -m tests.lab.platforms`` (see ``--help``).
"""
