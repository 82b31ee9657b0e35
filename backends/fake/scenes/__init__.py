"""The nodes, services and other objects of each simulation scenario."""
