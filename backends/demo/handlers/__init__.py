"""Request handlers of the simulated Engine API. Importing a module registers its handlers."""
