"""Implements ``docker stack``. The real docker CLI is run to parse the compose file.

The CLI's API requests are intercepted, so that dnet-tui can preview them and send them later.
"""
