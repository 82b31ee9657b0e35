"""The ``docker image`` subcommands, and their short forms such as ``docker pull``."""
