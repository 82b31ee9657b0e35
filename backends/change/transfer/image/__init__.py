"""``dnet-tui copy-image``: copies an image from one node to others, through their engines and without a registry."""
