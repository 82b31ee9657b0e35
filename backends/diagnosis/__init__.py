"""Finds out why A cannot reach B: trace, doctor, DNS, firewall analysis and packet capture."""
