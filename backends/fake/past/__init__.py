"""The demo's past: its recording and its hosts' logs."""
