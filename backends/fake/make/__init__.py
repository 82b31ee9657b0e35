"""Builders for Engine JSON. They fill in a real engine's fields, so scenarios specify only what matters."""
