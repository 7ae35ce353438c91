"""Escapes control characters, so that a user's text cannot control the terminal."""

import re

_CONTROL = re.compile("[\0-\x08\x0b-\x1f\x7f-\x9f\u2028-\u202e\u2066-\u2069]")
"""Control characters except tab and line feed, and those that end a line or reverse its text."""


def escape_control_characters(text: str) -> str:
    """Return a text with its control characters written as in JSON: `\\u001b`."""
    return _CONTROL.sub(lambda found: f"\\u{ord(found[0]):04x}", text)


def as_one_line(text: str) -> str:
    """Return a text with its control characters and its line feeds as escapes."""
    return escape_control_characters(text).replace("\n", "\\n")
