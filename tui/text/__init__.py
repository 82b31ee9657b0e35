"""Styled text, symbols and colours."""
