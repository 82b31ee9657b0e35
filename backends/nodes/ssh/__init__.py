"""SSH access to machines.

Works out how to log in to each node, verifies host keys, and reuses one connection for each SSH destination.
"""
