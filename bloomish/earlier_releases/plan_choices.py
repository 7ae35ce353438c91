"""Recognises what only the planners up to release 0.11 have put into plans and their choices."""

RETIRED_CHOICES = ("has_early_seal", "splits_messages", "own_timers", "is_one_plan", "is_joined")
"""These told a planner to imitate an earlier one.  The stored rules show the same."""
