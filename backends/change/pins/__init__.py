"""``--pin-data``: extends any plan so that its services stay on the nodes that have their data."""
