"""The server does not wait for the leases that it has given."""

from bloomish.programs.book.lib.changed import changed

BREAKS = "stale_read"
DIFFERENCE = """
- written(argmin(value, by=asked)) <= beat(_) & waiting(value, asked) & notin(lent(_))
+ written(argmin(value, by=asked)) <= beat(_) & waiting(value, asked)
"""
cluster = changed(__file__, DIFFERENCE)
