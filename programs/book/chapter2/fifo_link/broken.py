"""Print each line as soon as it arrives."""

from bloomish.programs.book.lib.changed import changed

BREAKS = "overtook"
DIFFERENCE = """
- printed(node, n, text) <= arrived(node, n, text) & printed(node, n - 1, _)
+ printed(node, n, text) <= arrived(node, n, text)
"""
cluster = changed(__file__, DIFFERENCE)
