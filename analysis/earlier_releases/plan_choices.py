"""Recognises what only the planners up to release 0.11 have put into plans and their choices."""

from collections.abc import Iterable, Mapping

RETIRED_CHOICES = ("has_early_seal", "splits_messages", "own_timers", "is_one_plan", "is_joined")
"""These told a planner to imitate an earlier one.  The stored rules show the same."""


def has_early_seals(steps: Iterable[tuple[str, Mapping[str, object]]]) -> bool:
    """Return whether release 0.10 has planned the seals of a plan file."""
    return any(name == "seals" and "beside" not in facts for name, facts in steps)
