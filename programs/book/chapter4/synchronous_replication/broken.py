"""Asynchronous replication: the primary answers at once, and copies the write afterwards."""

from bloomish.programs.book.lib.changed import changed

BREAKS = "write_lost"
DIFFERENCE = """
-     writes(client, number, _) & copies(number, backups) & (size(backups) == size(members))
+     writes(client, number, _)
"""
cluster = changed(__file__, DIFFERENCE)
