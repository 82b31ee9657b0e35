"""Renders a timeline: its time axis, its lanes, and the descriptions of incidents and gaps."""
