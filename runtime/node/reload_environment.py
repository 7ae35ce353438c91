"""What `bloomish run --reload` tells the processes that it starts, through their environment."""

import os
import socket
from pathlib import Path

FOLDER = "BLOOMISH_RELOAD"
"""Names a private folder that lasts as long as the command."""
LISTENER = "BLOOMISH_RELOAD_LISTENER"
"""The file descriptor of the API's socket, which the command keeps open between two versions."""


def is_reloading() -> bool:
    """Return whether this process belongs to a development server."""
    return FOLDER in os.environ


def take_inherited_listener() -> socket.socket | None:
    """Return the socket of the API, if the command has passed it to this process."""
    number = os.environ.pop(LISTENER, None)
    if number is None:
        return None
    listener = socket.socket(fileno=int(number))
    listener.set_inheritable(False)
    return listener


def keep_across_reloads(name: str, value: str) -> str:
    """Return the `value` that the first version has passed under this name."""
    if not is_reloading():
        return value
    path = Path(os.environ[FOLDER], name)
    if not path.exists():
        path.write_text(value)
    return path.read_text()
