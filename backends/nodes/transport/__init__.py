"""The types of connection to a node (``NodeLink``): a local socket, TCP with or without TLS, and SSH."""
