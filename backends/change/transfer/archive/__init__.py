"""The file format of backups, which docs/dev/formats.md describes."""
