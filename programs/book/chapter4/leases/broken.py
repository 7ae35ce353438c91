"""The server does not wait for the leases that it has given."""

from bloomish.programs.book.lib.changed import changed

BREAKS = "stale_read"
DIFFERENCE = """
- written(max_(value)) <= beat(_) & waiting(value) & notin(lent(_))
+ written(max_(value)) <= beat(_) & waiting(value)
"""
cluster = changed(__file__, DIFFERENCE)
