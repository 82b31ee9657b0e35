"""Records the docker CLI's requests for a command line and compares them with ours; see ``__main__``."""
