"""The Engine API clients, and the choice of an engine from docker contexts."""
