"""Builders for Engine API JSON objects. They supply realistic defaults, so scenarios set only the relevant fields."""
