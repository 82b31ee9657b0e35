"""Pages for viewing and troubleshooting networks."""
