"""Builds a timeline of incidents, such as outages and crash loops, from a cluster's events, tasks and node logs."""
