"""Records a cluster's state over time in an SQLite file, and reads it back."""
