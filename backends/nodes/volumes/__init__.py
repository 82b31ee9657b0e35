"""The tar stream that moves, backs up and restores a volume or a bind source.

``NodeData`` runs each step of ``script`` in a helper container, and needs only the Engine API. Data is written in three
steps: ``stage`` extracts it into a hidden directory, ``verify`` reads it back, and ``commit`` renames it into place.
"""
