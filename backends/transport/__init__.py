"""The implementations of ``NodeLink``: a local socket, TCP with or without TLS, and SSH."""
