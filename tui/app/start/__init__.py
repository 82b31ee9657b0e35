"""Start-up: draws a placeholder screen, then the first cluster data, and only then starts the Textual app.

1. ``Skeleton`` draws the outline. It uses ``colors`` and ``detection`` of ``tui.text.look``, which must stay cheap to
   import.
2. ``send_first_requests`` queries the engine in threads.
3. ``Startup`` folds the responses and draws the first paint. While it imports the rest, it moves the cursor
   up and down, and buffers all other keys.
4. ``Takeover`` starts the cluster from the same responses, sends only the cells that differ, and replays the keys.
"""
