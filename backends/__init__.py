"""Asyncio library for Docker engines and swarms, with no user interface.

It never imports Textual, Rich or ``tui``. Importing the package is cheap because it imports none of its modules.
"""
