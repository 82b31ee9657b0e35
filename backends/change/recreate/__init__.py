"""``dnet-tui update-network``: recreates an overlay network that is in use, since Docker cannot change one.

``settings`` decides what the new network is like, ``plan`` checks and describes the change, and ``run`` has the steps.
``crossing`` moves the services and containers from one network to another, and ``tracing`` tests the result.
"""
