"""Derives the routes of reverse proxies (Traefik and Caddy) from Docker labels, and finds mistakes in them."""
