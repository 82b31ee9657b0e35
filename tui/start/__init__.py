"""Start-up, from the command line to the running app: skeleton, first paint, takeover."""
