"""The client does not remember what it has written."""

from bloomish.programs.book.lib.changed import changed

BREAKS = "went_back"
DIFFERENCE = """
- cache(1, (version, text)) <= save(_, version, text)
"""
cluster = changed(__file__, DIFFERENCE)
