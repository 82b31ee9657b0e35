"""The ``docker volume`` commands, which act on the volumes of a single node."""
