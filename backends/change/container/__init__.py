"""The ``docker container`` subcommands, and their short forms such as ``docker stop``."""
