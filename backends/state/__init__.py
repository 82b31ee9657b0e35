"""The state of a swarm, and the code that keeps it up to date.

``fold`` computes the next snapshot from the last one and new inputs; it is pure. ``relations``, ``evaluation``,
``health``, ``placement`` and ``findings`` derive information from a snapshot; they are also pure, and cache their
results until something relevant changes. ``store`` owns the latest snapshot and the events.

A ``feed`` keeps one engine's data up to date: ``listening`` reads its events, ``schedule`` decides what to query and
when, ``fetcher`` runs the queries, and ``engine_status`` tracks the engine's own status.
"""
