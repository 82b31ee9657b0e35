"""Actions for replaying a cluster's recorded history, and the list of what is unavailable during a replay."""
