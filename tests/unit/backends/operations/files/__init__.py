"""Files of containers."""
