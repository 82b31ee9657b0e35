"""Terminal emulation, for showing shells in panes inside the UI.

A ``Shell`` feeds all output to its ``Emulator``, and during a handover also to the user's terminal. In the dock, a
``TerminalPage`` draws the emulator, and receives input as ``RawKeys`` before any key binding applies.

The size limits in this package keep hostile output from growing memory or blocking the event loop.
"""
