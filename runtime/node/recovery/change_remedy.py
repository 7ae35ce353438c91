"""Lets a change of a change log apply as far as it can, if a rule fails on it in the order of time.

The queue skips any other failing row as a whole.  For a change, that would leave every table and
output of its key wrong.  So a node of a pipeline first tries two cheaper remedies:

1. If the change is a delete, the failing rule passes it on with zeros for its computed values.  A
   delete may have only its key, so these values come from fields that were made up.
2. The failing rule does not get the change, nor do the rules that must agree with that rule.  The
   node keeps the change as *omitted*, by the path of `dropped_rows.py`.

`change_rules.py` has the rules for both.

The first remedy is for a rule that reads the change itself.  It must derive an output with
`delete_if` whose result deletes, or a scratch or a channel that passes `op` on.  Keys, addresses,
bools, tuples and the conditions of the body are always computed.

In the second remedy, what lacks the change depends on the head of the failing rule:

- For an output or a channel: that collection.
- For a table: that table, the tables that its rules read, and all that is derived from these tables
  for this change.
- For a scratch, or anything from a scratch that has the change: that scratch, and all that is
  derived from it.

A node with a log, or in the simulator, skips the change for all rules, even a delete, and names no
key.
"""

from bloomish.ir.inserted_waits import ORDER
from bloomish.programs.log.interface import SKIP
from bloomish.runtime.evaluate.evaluator import Arrival
from bloomish.runtime.node.recovery.change_rules import BLANK, EXPLAIN, OMIT, ChangeRules
from bloomish.runtime.node.recovery.dropped_rows import printable
from bloomish.runtime.node.recovery.failures import Probe, SkippedCommands, failed_rules
from bloomish.runtime.node.recovery.remedies import Remedy


class ChangeRemedy(Remedy):
    """Decides which rules do not get a change that fails."""

    def __init__(self, rules: ChangeRules) -> None:
        self._rules = rules

    def for_commands(self, commands: SkippedCommands, probe: Probe) -> list[Arrival]:
        """Blank or omit a change for the rules that fail on it, until the tick succeeds."""
        rules = self._rules
        skip, rank, end, failure = commands
        if skip != f"{ORDER}.{SKIP}" or end != rank + 1:
            return []
        blanked = set[int]()
        omitted = set[int]()
        reasons: dict[str, str] = {}
        rows: list[Arrival] = []
        while failure is not None:
            blamed = next(filter(rules.omitted_with.__contains__, failed_rules(failure)), "")
            if not blamed:
                return []
            if blamed in rules.number_of and rules.number_of[blamed] not in blanked:
                blanked.add(rules.number_of[blamed])
            elif rules.omitted_with[blamed] - omitted:
                omitted |= rules.omitted_with[blamed]
                head = rules.head_of[blamed]
                reasons[head] = printable(f"omitted: {head} lacks this change: {failure}")
            else:
                return []
            rows = [
                *((BLANK, (rank, number)) for number in sorted(blanked - omitted)),
                *((OMIT, (rank, number)) for number in sorted(omitted)),
                *((EXPLAIN, (rank, head, reason)) for head, reason in reasons.items()),
            ]
            failure = probe(rows)
        return rows
