"""Records what a released version leaves behind when it is killed, so that later versions can be tested on it.

    python -m tests.released 241376c3

This extracts the commit, and copies this package into it. ``neutral``, ``recording`` and ``scenarios`` run only there,
so they import that commit's modules, and must not follow a renaming in this tree. ``state`` runs in both trees.
"""
