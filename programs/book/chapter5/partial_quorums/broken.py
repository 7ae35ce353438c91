"""One replica is enough to write, and one to read."""

from bloomish.programs.book.lib.changed import changed

BREAKS = "stale_read"
DIFFERENCE = """
- quorum <= [(2, 2)]                      # of three replicas
+ quorum <= [(1, 1)]
"""
cluster = changed(__file__, DIFFERENCE)
