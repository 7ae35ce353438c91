"""A node keeps its suspicions to itself."""

from bloomish.programs.book.lib.changed import changed

BREAKS = "trusted"
DIFFERENCE = """
- dead(peer, next) <~ detector.beat(_) & members(peer) & detector.suspect(next)
+ dead(here, next) <~ detector.beat(_) & detector.suspect(next)
"""
cluster = changed(__file__, DIFFERENCE)
