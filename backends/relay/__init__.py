"""The relay service: temporary swarm services through which dnet-tui reaches nodes without an SSH login.

It needs only a manager's Docker API. A *relay task* runs on each node and connects to a relay container on the manager
(the *hub*), which forwards the connection to dnet-tui. A *run* lasts from the start of a hub until that hub stops.
"""
