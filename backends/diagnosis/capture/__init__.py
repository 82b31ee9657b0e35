"""Captures a container's packets on its node, then decodes and saves them where dnet-tui runs."""
