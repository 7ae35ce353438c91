"""Sort the words by time, and forget after which word each was written."""

from bloomish.programs.book.lib.changed import changed

BREAKS = "jumped"
DIFFERENCE = """
- walk((time, who), path + ((0 - time, who),)) <= (
-     words(time, who, after, _, _) & walk(after, path)
- )
+ walk((time, who), ((0 - time, who),)) <= words(time, who, _, _, _) & (time > 0)
"""
cluster = changed(__file__, DIFFERENCE)
