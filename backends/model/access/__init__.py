"""Data types that describe how nodes are reached: addresses, login settings, prompts and connection status.

Nothing here opens a connection. The code that does is in ``backends.nodes.transport``.
"""
