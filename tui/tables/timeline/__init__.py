"""The tables of the timeline: incidents, the evidence for one of them, and gaps."""
