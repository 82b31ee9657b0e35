"""``docker stack``: the docker CLI parses the compose file, and the requests that it would send become the plan."""
