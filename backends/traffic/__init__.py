"""Traffic between containers: connections read by the node watchers, paired and named."""
