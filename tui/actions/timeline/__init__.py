"""Commands and key bindings for the timeline view, which shows past incidents such as outages and crashes."""
