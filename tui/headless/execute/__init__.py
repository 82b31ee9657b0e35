"""``dnet-tui exec`` and ``dnet-tui run``, the subcommands that run a program in a container or on a node."""
