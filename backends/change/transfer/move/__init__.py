"""``dnet-tui move``: ``scope`` decides what moves, ``plan`` checks and describes it, and ``run`` does or undoes it."""
