"""A new leader proposes its own value, even if others have accepted one before."""

from bloomish.programs.book.lib.changed import changed

BREAKS = "two_decisions"
DIFFERENCE = """
-     & (size(acceptors) > size(Paxos.nodes) / 2) & (best.version() == NEVER)
+     & (size(acceptors) > size(Paxos.nodes) / 2)

- proposal(instance, ballot, value) <+ (
-     bound(instance, ballot, value) & notin(proposal(instance, ballot, _))
- )
"""
cluster = changed(__file__, DIFFERENCE, module="bloomish.programs.paxos")
