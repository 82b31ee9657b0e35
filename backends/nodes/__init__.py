"""Reaches nodes through sockets, SSH or the relay service, and runs the metrics collector and the probe there."""
