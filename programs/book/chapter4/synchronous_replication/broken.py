"""Asynchronous replication: the primary answers at once, and copies the write afterwards."""

from bloomish.programs.book.lib.changed import changed

BREAKS = "write_lost"
DIFFERENCE = """
      writes(client, number, value)
-     & copies(number, value, backups) & (size(backups) == size(members))
"""
cluster = changed(__file__, DIFFERENCE)
