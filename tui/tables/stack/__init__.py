"""The lists that belong to one stack."""
