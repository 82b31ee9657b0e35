"""Evidence that the lab tests of traces, the doctor and firewalls record, for the unit tests to replay."""
