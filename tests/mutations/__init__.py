"""Disables the guards of the procedures that handle data, one at a time, and expects a test to fail for each."""
