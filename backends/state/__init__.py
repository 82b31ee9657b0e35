"""The state of a swarm, and the code that keeps it up to date.

The state is an immutable snapshot. The ``store`` module holds the latest snapshot and the event log. The ``fold``
package computes the next snapshot from the previous one and new API responses or events. It does no I/O.

The modules ``relations``, ``evaluation``, ``health``, ``placement`` and ``findings`` derive information from a
snapshot, such as which services are failing. They do no I/O either, and cache their results until their input changes.

The ``feed`` package fetches data from one Docker engine. Its module ``listening`` reads the events, ``schedule``
decides what to query and when, ``fetcher`` runs the queries, and ``engine_status`` tracks the engine's own status.
"""
