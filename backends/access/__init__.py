"""What the rest of the program may know about reaching nodes: addresses, login settings, prompts and status.

Nothing here opens a connection. The links themselves are in ``backends.transport``.
"""
