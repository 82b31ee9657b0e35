"""Shows a recording as a cluster that stands at a chosen time, and compares that time with another."""
