"""Transports, which make a Docker engine available as a local unix socket, whether it is local, on TCP or on SSH."""
