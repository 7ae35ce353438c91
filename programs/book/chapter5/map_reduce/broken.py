"""Tell results apart by their worker, too."""

from bloomish.programs.book.lib.changed import changed

BREAKS = "counted_twice"
DIFFERENCE = """
- parts = table(number=Key(int), words=Words)
+ parts = table(worker=Key(Address), number=Key(int), words=Words)

- parts(number, words) <= Messages.counted(_, _, number, words)
- total(word, sum_(times)) <= parts(_, words) & each(word, times, words)
+ parts(node, number, words) <= Messages.counted(_, node, number, words)
+ total(word, sum_(times)) <= parts(_, _, words) & each(word, times, words)
"""
cluster = changed(__file__, DIFFERENCE)
