"""Collects container metrics and network connections by running a small program on each node.

The program reads them from the kernel. It exits when dnet-tui does.
"""
