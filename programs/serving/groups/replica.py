"""The whole protocol of a replica in a partitioned service."""

from bloomish.programs.serving.groups.commits import Commits
from bloomish.programs.serving.groups.forwarding import Forwarding

TABLES = ("debts", "debt_numbers", "locks", "closings", "emptied", "queue", "parked")
"""What the base of a group has beside that of `Base`."""


class Partitioned(Commits, Forwarding):
    """A replica of one group, without the rules of its operations."""
