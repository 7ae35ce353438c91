"""Give nobody the result, only entries of the log."""

from bloomish.programs.book.lib.changed import changed

BREAKS = "store"
DIFFERENCE = """
-     MultiPaxos.fetch(_, replica, first) & truncated(lowest) & (first < lowest) & notin(busy(_))
-     & notin(helped(_)) & notin(Versions.halted(_)) & notin(damaged_state(_))
+     MultiPaxos.fetch(_, replica, 0)
"""
cluster = changed(__file__, DIFFERENCE, module="bloomish.programs.log.paxos")
