"""The subcommands, for scripts: declared in ``commands``, and run by the other modules.

They share their backend code and messages with the UI, but import neither Textual nor Rich's console.
"""
