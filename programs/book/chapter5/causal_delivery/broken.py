"""Show each message as soon as it arrives."""

from bloomish.programs.book.lib.changed import changed

BREAKS = "too_early"
DIFFERENCE = """
- read(1, {text}) <= arrived(text, after) & read(1, texts) & all_read(after, texts)
+ read(1, {text}) <= arrived(text, _)
"""
cluster = changed(__file__, DIFFERENCE)
