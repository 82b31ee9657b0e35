"""The actions of a replay, and what it refuses."""
