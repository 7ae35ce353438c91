"""Show the newest page to the reader, and tell nobody."""

from bloomish.programs.book.lib.changed import changed

BREAKS = "post"
DIFFERENCE = """
- Messages.write(replica, page) <~ answered(replica, number) & got(number, page)
"""
cluster = changed(__file__, DIFFERENCE)
