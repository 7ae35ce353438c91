"""The file trusts every client that thinks it holds the lock."""

from bloomish.programs.book.lib.changed import changed

BREAKS = "stale_text"
DIFFERENCE = """
-     Messages.write(_, token, text) & content(1, last, _) & (token >= last)
+     Messages.write(_, token, text)
"""
cluster = changed(__file__, DIFFERENCE)
