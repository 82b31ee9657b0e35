"""Folds Docker events into activities: one for each thing that happened, such as a rollout or a crash loop."""
