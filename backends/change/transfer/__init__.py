"""The commands that copy data, such as ``move``. Each is a procedure: see ``run/procedure.py``."""
