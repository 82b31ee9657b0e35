"""The state of a swarm, and the code that keeps it up to date.

The state is an immutable snapshot. ``store`` holds the latest snapshot and the event log. ``fold`` is pure: it computes
the next snapshot from the previous one and new API responses or events.

``relations``, ``evaluation``, ``health``, ``placement`` and ``findings`` derive information from a snapshot. They are
pure too, and cache their results until something relevant changes.

The ``feed`` package fetches the data of one engine. In it, ``listening`` reads the events, ``schedule`` decides what to
query and when, ``fetcher`` runs the queries, and ``engine_status`` tracks the engine's own status.
"""
