"""The relay service: reaches nodes through temporary services, with nothing but a manager's API."""
