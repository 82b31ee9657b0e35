"""The tables of the timeline page: past incidents, the evidence for an incident, and periods with missing data."""
