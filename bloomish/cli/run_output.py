"""What `bloomish run` prints: rows on standard output, messages on standard error."""

import json
import os
import re
import sys
from collections import Counter
from collections.abc import Iterable, Mapping
from itertools import groupby
from operator import attrgetter

from bloomish.analysis.shipped_programs import is_protocol_internal
from bloomish.ir.control_characters import escape_control_characters
from bloomish.ir.errors import pluralize
from bloomish.ir.text import row_text
from bloomish.lattices.row_growth_detection import retracted_rows
from bloomish.lattices.values import Values
from bloomish.runtime.client.client import Change
from bloomish.runtime.input.row_reader import row_json
from bloomish.runtime.network.node_status import Status
from bloomish.runtime.node.replica.inserted_mechanisms import mechanism_lines
from bloomish.runtime.operate.cluster.cluster import RunningCluster
from bloomish.runtime.operate.file_input import CollectionTarget
from bloomish.targets.roles_and_nodes import Roles

COUNTERS = {
    "ticks": "ticks",
    "commits": "commits",
    "rows_in": "rows in",
    "rows_out": "rows out",
    "rows_refused": "rows refused",
    "frames_refused": "frames refused",
    "connections_refused": "connections refused",
    "rows_rejected": "rows rejected",
    "rows_lost": "rows lost",
    "violations": "violations of invariants",
    "trace_records_lost": "trace records lost",
}
"""Counters of a node and their names in the summary."""
TRAFFIC = ("ticks", "commits", "rows_in", "rows_out")
"""The counters that a protocol raises all the time, with or without rows of the user."""


def _count_text(number: int, plural: str) -> str:
    """Return a text such as `3 rows lost`, or `1 row lost` if the number is 1."""
    return f"{number:,} {plural}" if number != 1 else "1 " + re.sub(r"s\b", "", plural, count=1)


class RunPrinter:
    """Prints rows and messages of a run; counts violations and keeps the problems."""

    def __init__(self, declared: Roles, form: str) -> None:
        self._collections = {
            (node, collection.name): collection
            for role in declared.roles
            for collection in role.program.collections
            for node in role.nodes
        }
        self._values = {
            node: Values(role.program.lattices, role.externals.lattices)
            for role in declared.roles
            for node in role.nodes
        }
        self._sinks = {
            collection.name
            for role in declared.roles
            for collection in role.program.collections
            if collection.sink
        }
        self._json = form == "json"
        self.problems: list[str] = []
        self.violations = 0
        self.has_protocol = any(
            role.program.service
            or (collection.kind == "channel" and is_protocol_internal(collection, role.program))
            for role in declared.roles
            for collection in role.program.collections
        )
        """Whether a log or another protocol of bloomish runs beside the user's rules."""
        self.fed = 0
        self.fed_at: Counter[str] = Counter()
        self.shown_at: Counter[str] = Counter()

    def count_inserted(self, to: CollectionTarget, rows: int) -> None:
        """Count inserted rows.  Unless each node gets all of them, the nodes take turns."""
        self.fed += rows
        share, rest = (rows, 0) if to.every_node else divmod(rows, len(to.nodes))
        for rank, node in enumerate(sorted(to.nodes, key=self.fed_at.__getitem__)):
            self.fed_at[node] += share + (rank < rest)

    def print_message(self, text: str) -> None:
        """Print a line for people."""
        print(escape_control_characters(text), file=sys.stderr, flush=True)

    def print_problem(self, text: str) -> None:
        """Print a problem, which makes the run end with status 1."""
        self.problems.append(text)
        self.print_message(text)

    def print_rows(self, node: str, collection: str, changes: Iterable[Change]) -> None:
        """Print the rows that a watched collection has gained or lost.

        A lattice value that grows is shown only as its new row.  JSON has the old row, too.
        """
        for _, group in groupby(changes, attrgetter("tick")):
            of_tick = [*group]
            added = [change.row for change in of_tick if change.added]
            removed = [change.row for change in of_tick if not change.added]
            declared = self._collections[node, collection]
            retracted = {*map(repr, retracted_rows(declared, self._values[node], removed, added))}
            for change in of_tick:
                if self._json or change.added or repr(change.row) in retracted:
                    self._print_row(node, collection, change)

    def _print_row(self, node: str, collection: str, change: Change) -> None:
        invariant = self._collections[node, collection].kind == "invariant"
        if collection in self._sinks and not change.added:
            return  # the row has moved on to the sink, and was not taken back
        self.shown_at[node] += change.added
        if invariant and change.added:
            self.violations += 1
        if self._json:
            line = {
                "kind": "violation" if invariant else "row",
                "node": node,
                "collection": collection,
                "tick": change.tick,
                "row": row_json(change.row),
                "added": change.added,
            }
            print(json.dumps(line, ensure_ascii=False))
            return
        sign = "" if change.added else "no longer "
        note = "violated: " if invariant else ""
        print(escape_control_characters(f"{node}  {sign}{note}{row_text(collection, change.row)}"))

    def print_startup(self, cluster: RunningCluster, seconds: float, keeps_data: bool) -> None:
        """Print which nodes run, and what the user should know before trusting them."""
        names = " ".join(cluster.members)
        if keeps_data and cluster.data is not None:
            names += f"; data in {os.path.relpath(cluster.data)}"
        elif any(role.durable for role in cluster.roles.roles):
            place = "memory only" if cluster.data is None else "a temporary folder"
            names += f"; durable rows in {place} (--data DIR keeps them)"
        self.print_message(
            f"{pluralize(len(cluster.members), 'node')} ready after {seconds:.1f} s: {names}"
        )
        for line in mechanism_lines(role.program for role in cluster.roles.roles):
            self.print_message(line)

    def print_summary(
        self,
        statuses: Mapping[str, Status],
        seconds: float,
        late: Mapping[str, int],
    ) -> None:
        """Print what the nodes have counted; late, refused and rejected rows are problems.

        `late` has the number of late rows of each input.
        """
        self.problems += [
            f"{input}: {_count_text(rows, 'rows late')}" for input, rows in late.items()
        ]
        counters = {name: status["counters"] for name, status in statuses.items()}
        self.problems += [
            f"{name}: {_count_text(counts[counter], COUNTERS[counter])}"
            for name, counts in counters.items()
            for counter in ("rows_refused", "rows_rejected")
            if counts[counter]
        ]
        if self._json:
            summary = {
                "kind": "summary",
                "seconds": round(seconds, 3),
                "fed": self.fed,
                "late": sum(late.values()),
                "violations": self.violations,
                "wrong": self.problems,
                "nodes": counters,
            }
            print(json.dumps(summary, ensure_ascii=False), flush=True)
            return
        totals = {key: sum(counts.get(key, 0) for counts in counters.values()) for key in COUNTERS}
        retained = (
            key for key in totals if totals[key] and not (self.has_protocol and key in TRAFFIC)
        )
        parts = [_count_text(totals[key], COUNTERS[key]) for key in retained]
        if self.has_protocol and (shown := self.shown_at.total()):
            parts.insert(0, _count_text(shown, "rows shown"))
        if late:
            parts.insert(0, _count_text(sum(late.values()), "rows late"))
        self.print_message(
            ", ".join([f"{seconds:.1f} s", _count_text(self.fed, "rows fed"), *parts])
        )
