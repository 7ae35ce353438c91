"""Send each row only once."""

from bloomish.programs.book.lib.changed import changed

BREAKS = "held"
DIFFERENCE = """
- Messages.store(replica, key, value) <~ rows(key, value) & replicas(replica)
+ Messages.store(replica, key, value) <~ put(key, value) & replicas(replica)
"""
cluster = changed(__file__, DIFFERENCE)
