"""Choose the node of a new row by its value, and look for it by its key."""

from bloomish.programs.book.lib.changed import changed

BREAKS = "misplaced"
DIFFERENCE = """
- Messages.store(part, key, value) <~ put(key, value) & places(owner(key, size(parts)), part)
+ Messages.store(part, key, value) <~ put(key, value) & places(owner(value, size(parts)), part)
"""
cluster = changed(__file__, DIFFERENCE)
