"""Reverse proxies: the routes that their labels define, and what is wrong with them."""
