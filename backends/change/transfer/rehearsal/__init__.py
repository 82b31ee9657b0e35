"""``dnet-tui restore --rehearse``: starts a backup's services on temporary copies of its data, then removes them.

``plan`` drafts it, with ``choosing`` (which services), ``storage`` (their mounts) and ``specs`` (all else). ``run``
lists the steps, with ``proving`` (the verdict) and ``removing`` (also after a kill).
"""
