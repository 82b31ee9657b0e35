"""Tasks that are not a single docker command: files, port forwards, disk usage, image checks, joining and
notifications.
"""
