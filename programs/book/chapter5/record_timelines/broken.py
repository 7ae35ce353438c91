"""Each replica numbers the changes that it gets."""

from bloomish.programs.book.lib.changed import changed

BREAKS = "fork"
DIFFERENCE = """
- forward(home, user, now(), text) <~ save(user, text) & homes(user, home)
+ forward(here, user, now(), text) <~ save(user, text)
"""
cluster = changed(__file__, DIFFERENCE)
