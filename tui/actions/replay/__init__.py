"""Actions for replaying a cluster's recorded history. Also defines which features are disabled during a replay."""
