"""Start-up: draws a placeholder screen, then the first cluster data, and only then starts the Textual app."""
