"""Works out which containers talk to each other, from the open sockets on each node.

The sockets are reported by a small program that runs on the node (see ``backends.nodes.metrics``).
"""
