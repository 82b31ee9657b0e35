"""Works out which containers talk to each other, from the open sockets on each node.

The sockets are reported by the metrics collector (see ``backends.nodes.metrics``).
"""
