"""A node does not learn from its mistakes: it always waits for the same time."""

from bloomish.programs.book.lib.changed import changed

BREAKS = "fooled_again"
DIFFERENCE = """
- patience(peer, beats + 2) <+ (
-     heartbeat(_, peer) & suspect(peer) & silence(peer, beats) & (beats < LONG)
- )
"""
cluster = changed(__file__, DIFFERENCE, module="bloomish.programs.protocols.failure_detector")
