"""What the action menu offers, and what typing in it finds."""
