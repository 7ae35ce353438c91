"""The oracle: each acknowledged call is present, or has been reported as lost.

It knows only the calls, the rows in the end, and what the commands have printed.
"""

import re
from math import inf
from pathlib import PurePath
from typing import NamedTuple

LOSS = re.compile(r"\blost\b")
TORN_COMMITS = "parts of cross-group commits"


class Call(NamedTuple):
    rows: dict[str, str]
    """The key of each row that the call writes, with its group."""
    id: str | None
    """None if the call was not acknowledged."""


class AcknowledgedCalls:
    def __init__(self):
        self.calls = []
        self.ages = {}
        """For each backup or copy of a store: how many calls it has."""
        self.on_all_disks = 0
        """How many calls each replica had before the fault."""
        self._printed = ""
        self._kept = {}
        """For each restored group: how many calls it must still have."""

    def note_copy(self, path):
        self.ages[str(path)] = len(self.calls)

    def age_of(self, path):
        return self.ages.get(str(path), self.on_all_disks)

    def note_command(self, words, said):
        """Take the output of a command that has succeeded."""
        if words[0] != "status":
            self._printed += said
        if words[0] != "restore" or not LOSS.search(said):
            return
        sources = words[1 : next(n for n, word in enumerate(words) if word.startswith("--"))]
        stores = {PurePath(path).name.partition("-")[0]: path for path in sources}
        backups = [path for path in sources if not path.endswith(".sqlite")]
        for group in {*re.findall(r"^(\w+)-\d+: ", said, re.MULTILINE)}:
            ages = map(self.age_of, [stores[group]] if group in stores else backups)
            self._kept[group] = min(self._kept.get(group, inf), max(ages, default=0))

    def complaints(self, keys):
        """Yield what is wrong with these keys of each group."""
        written = {row for call in self.calls for row in call.rows.items()}
        for group, own in keys.items():
            yield from (f"no call has written {key}" for key in own if (key, group) not in written)
        for number, call in enumerate(self.calls):
            missing = [key for key, group in call.rows.items() if key not in keys[group]]
            if any(name and name in self._printed for name in (call.id, *call.rows)):
                continue
            if 0 < len(missing) < len(call.rows) and TORN_COMMITS not in self._printed:
                yield f"a call is torn in silence: {missing[0]} is missing"
            for key in missing if call.id else ():
                if number < self._kept.get(call.rows[key], inf):
                    yield f"{key} was acknowledged, and is lost in silence"
