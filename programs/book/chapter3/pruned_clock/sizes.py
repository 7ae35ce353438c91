"""The same program with stamps of other sizes."""

from bloomish.programs.book.lib.changed import changed

one, two, three, four = (
    changed(__file__, f"- ENTRIES = 2\n+ ENTRIES = {entries}") for entries in range(1, 5)
)
