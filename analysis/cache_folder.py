"""The folder in which bloomish caches results that it could compute again."""

from __future__ import annotations

import os
from pathlib import Path


def cache_folder() -> Path:
    """Return the folder.  A user without a home gets an unusable path, so nothing is cached."""
    folder = os.environ.get("XDG_CACHE_HOME") or os.path.expanduser("~/.cache")
    return Path(os.devnull if folder.startswith("~") else folder) / "bloomish"
