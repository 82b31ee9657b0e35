"""All code that uses Textual's private names or depends on its undocumented behaviour.

``tests/hygiene/test_structure.py`` keeps such code out of other packages, and fails when Textual's version changes.
"""
