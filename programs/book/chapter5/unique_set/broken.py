"""Forget a removal at once, even if the note has not arrived yet."""

from bloomish.programs.book.lib.changed import changed

BREAKS = "notes"
DIFFERENCE = """
- waiting(note, tag) <- waiting(note, tag) & held(note, tag)
+ waiting(note, tag) <- waiting(note, tag)
"""
cluster = changed(__file__, DIFFERENCE)
