"""Rules that predict what a Docker API request will create, stop or remove, before it is sent.

``prediction.py`` applies the rules to each request of a docker command.
"""
