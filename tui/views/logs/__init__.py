"""Log buffering, filtering and rendering, independent of Textual."""
