"""The network probe. Runs on the nodes under Python 3.6 or later, without third-party or project imports."""
