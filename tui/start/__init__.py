"""From the command line to the running app: skeleton, first picture, takeover."""
