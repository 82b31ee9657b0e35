"""``dnet-tui timeline``, which prints the incidents of a past period, such as failed tasks and node outages."""
