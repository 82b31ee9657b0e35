"""Renders the cluster's incident timeline: a time axis, a row per node or service, and descriptions of incidents."""
