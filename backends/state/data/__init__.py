"""Where data lives, derived from a snapshot.

A *store* is a named volume or the source of a bind mount. Unless its storage is shared, each node has its own *copy*.
``mounts`` names a service's stores, ``uses`` collects who used them where, and ``stores`` evaluates the copies.
``marks`` records which copy the user chose, and ``current`` picks the copies of particular services. ``problems``
reports data that was left behind or split. ``unmounts`` evaluates changed mounts, and ``advice`` suggested commands.
"""
