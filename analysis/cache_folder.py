"""The folder in which bloomish caches results that it could compute again.

`check` keeps these results there, and finds each again if the things behind the colon are the same:

- An answer of the solver: the formula.
- A proof for two operations of a service: their rules, the views that they read, and the
  invariants.  A counterexample also depends on the functions that these call.
- The runs and the tried fixes of a component: its rules and functions.
- The whole report, for 15 rules or more: the program, its functions and the options.
"""

import os
from pathlib import Path


def cache_folder() -> Path:
    """Return the folder.  A user without a home gets an unusable path, so nothing is cached."""
    folder = os.environ.get("XDG_CACHE_HOME") or os.path.expanduser("~/.cache")
    return Path(os.devnull if folder.startswith("~") else folder) / "bloomish"
