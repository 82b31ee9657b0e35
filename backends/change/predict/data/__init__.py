"""Predicts what a command means for the data in volumes and bind mounts, which Swarm's scheduler ignores.

``starts`` works out where new tasks can run, and ``hazards`` compares that with the model in ``state.data``.
``gather`` reads what both need, and ``predict.data_warnings`` words the result.
"""
