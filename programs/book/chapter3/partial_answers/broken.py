"""Take the sum for the answer, no matter how many nodes have answered."""

from bloomish.programs.book.lib.changed import changed

BREAKS = "guessed"
DIFFERENCE = """
-     known(name, followers) & heard(name, answered) & (size(answered) == size(parts))
+     known(name, followers)
"""
cluster = changed(__file__, DIFFERENCE)
