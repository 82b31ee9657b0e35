"""Implements ``docker stack``. The real docker CLI is run to parse the compose file.

The API requests that the CLI would send are captured, and become the planned change.
"""
