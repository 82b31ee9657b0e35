"""Options, settings and guards."""
