"""``dnet-tui move``: ``scope`` decides what moves, ``plan`` checks and describes it, and ``run`` lists its steps.

``wording`` has the texts of its results.
"""
