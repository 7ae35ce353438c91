"""Take what is unknown for false."""

from bloomish.programs.book.lib.changed import changed

BREAKS = "wrong_no"
DIFFERENCE = """
-     asked(start, end) & notin(route(start, end))
-     & known(1, heard) & (size(heard) == size(airlines))
+     asked(start, end) & notin(route(start, end))
"""
cluster = changed(__file__, DIFFERENCE)
