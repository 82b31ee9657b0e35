"""Transports, which expose every kind of endpoint as a private unix socket."""
