"""Low-level terminal handling: input, output, and handing the terminal to a shell and back."""
