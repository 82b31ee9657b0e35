"""What happened earlier: recordings, their replay, and the timeline of incidents."""
