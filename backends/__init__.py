"""Headless asyncio library for Docker engines and swarms.

It never imports Textual, Rich or ``tui``. Importing the package is cheap because it imports none of its modules.
"""
