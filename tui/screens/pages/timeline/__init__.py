"""The timeline page, and the pages that it opens."""
