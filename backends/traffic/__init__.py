"""Works out which containers talk to each other, from the sockets that the watcher on each node reports."""
