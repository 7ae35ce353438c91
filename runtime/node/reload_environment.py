"""What `bloomish run --reload` tells the processes that it starts, through their environment."""

from __future__ import annotations

import os
from pathlib import Path

FOLDER = "BLOOMISH_RELOAD"
"""Names a private folder that lasts as long as the command."""


def is_reloading() -> bool:
    """Return whether this process belongs to a development server."""
    return FOLDER in os.environ


def value_from_earlier_version(name: str) -> str:
    """Return what `keep_across_reloads` has kept under this name, or ""."""
    path = Path(os.environ.get(FOLDER, ""), name)
    return path.read_text() if is_reloading() and path.exists() else ""


def keep_across_reloads(name: str, value: str) -> str:
    """Return the `value` that the first version has passed under this name."""
    if is_reloading() and not value_from_earlier_version(name):
        Path(os.environ[FOLDER], name).write_text(value)
    return value_from_earlier_version(name) or value
