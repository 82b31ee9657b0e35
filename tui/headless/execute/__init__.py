"""The commands for scripts that run a program in the cluster: ``exec`` and ``run``."""
