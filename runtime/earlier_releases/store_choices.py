"""Tells the choices of a plan that a store of release 0.10.0 or an earlier one has not noted."""

import json
from contextlib import suppress
from pathlib import Path

from bloomish.runtime.store.errors import StoreError
from bloomish.runtime.store.sqlite_database import PROGRAM, RELEASE
from bloomish.runtime.store.upgrade import CHOICES, release_numbers, saved_note


def is_early(path: Path, is_alone: bool = False) -> bool:
    """Return whether release 0.10.0 or an earlier one was the last to open a store."""
    return release_numbers(saved_note(path, RELEASE, is_alone) or "0") < release_numbers("0.11.0")


def may_have_early_seal(path: Path, is_alone: bool = False) -> bool:
    """Return whether such a release has planned the seals of a store, if any."""
    return _has_early_choice(path, "has_early_seal", is_alone)


def may_split(path: Path) -> bool:
    """Return whether the plan of a store keeps only the messages of `fifo=True` channels whole."""
    return _has_early_choice(path, "splits_messages")


def has_one_plan(path: Path) -> bool:
    """Return whether a store or a backup has one plan for all components, if there are several."""
    is_alone = not path.with_name(f"{path.name}-wal").exists()
    with suppress(StoreError, ValueError):  # whoever opens the file next says what is wrong
        has_rules = bool(saved_note(path, PROGRAM, is_alone))
        return has_rules and _has_early_choice(path, "is_one_plan", is_alone)
    return False


def _has_early_choice(path: Path, choice: str, is_alone: bool = False) -> bool:
    noted = json.loads(saved_note(path, CHOICES, is_alone) or "{}").values()
    return is_early(path, is_alone) or any(choices.get(choice) for choices in noted)
