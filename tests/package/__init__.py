"""Tests of the ``make dist`` artifacts on minimal Debian roots and in the lab: ``make test-dist``."""
