"""Nobody stands in for the homes: the quorum is strict."""

from bloomish.programs.book.lib.changed import changed

BREAKS = "post"
DIFFERENCE = """
- homes <= [("replica-0", "replica-2"), ("replica-1", "replica-3")]
+ homes <= [("replica-0", "replica-0"), ("replica-1", "replica-1")]
"""
cluster = changed(__file__, DIFFERENCE)
