"""The sieve passes on every reading.  So each one goes through the log, and the desks sort them."""

from bloomish.programs.book.lib.changed import changed

DIFFERENCE = """
-     Messages.converted(_, n, room, degrees) & desks(node) & (degrees >= HOT)
+     Messages.converted(_, n, room, degrees) & desks(node)
"""
cluster = changed(__file__, DIFFERENCE, of="pipeline")
