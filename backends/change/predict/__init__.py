"""Rules that predict what an API request will create, stop or remove. ``prediction.py`` applies them to a command."""
