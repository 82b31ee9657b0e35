"""What ``make dist`` has built, tried on bare Debian roots and in the lab: ``make test-dist``."""
