"""Reads a Compose project as ``docker compose`` does, and translates it into a file for ``docker stack deploy``."""
