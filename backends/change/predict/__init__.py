"""Predicts what a docker command's API requests will create, stop or remove, and rates how risky that is."""
