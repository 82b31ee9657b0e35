"""Start-up sequence: draws a placeholder screen, paints the first data without Textual, then starts the app."""
