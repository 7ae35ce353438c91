"""Tells what a store of release 0.11.0 or an earlier one has not noted about its plan."""

import json
from pathlib import Path

from bloomish.analysis.coordination.plan.stored_plan import StoredPlan
from bloomish.runtime.store.sqlite_database import RELEASE
from bloomish.runtime.store.upgrade import CHOICES, release_numbers, saved_note

NUMBERED = StoredPlan(is_numbered=True)
"""Up to release 0.11, the mechanisms of a plan were numbered by their position."""


def predates(path: Path, release: str) -> bool:
    """Return whether the last release to open a store was older than this one."""
    return release_numbers(saved_note(path, RELEASE) or "0") < release_numbers(release)


def is_early(path: Path) -> bool:
    """Return whether release 0.10.0 or an earlier one was the last to open a store."""
    return predates(path, "0.11.0")


def has_numbered_paths(release: str) -> bool:
    """Return whether the mechanisms are `NUMBERED` in a store that this release has opened last."""
    return release_numbers(release or "0") < release_numbers("0.12.0")


def may_have_early_seal(path: Path) -> bool:
    """Return whether release 0.10.0 or an earlier one has planned the seals of a store, if any."""
    noted = json.loads(saved_note(path, CHOICES) or "{}").values()
    return is_early(path) or any(choices.get("has_early_seal") for choices in noted)
