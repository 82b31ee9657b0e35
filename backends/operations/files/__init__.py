"""Lists, reads, copies and writes files in containers on any node."""
