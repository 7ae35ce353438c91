"""Reads a story: a text that says who does what and when, and what must come out of it.

    # The primary crashes right after it has answered.
    0.1      client-0   put(1, "milk")
    0.2      client-0   shows done(1)
    0.3      crash      primary-0
    0.5-0.9  partition  backup-0|backup-1
    end      backup-*   shows store(1, "milk")
    end      client-*   shows no lost(_)

docs/reference/stories.md explains all kinds of lines.
"""

import ast
import re
from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass
from fnmatch import fnmatchcase
from pathlib import Path
from typing import Any, Literal, cast

from bloomish import ir
from bloomish.ir.errors import BloomishError
from bloomish.lattices.values import Values, ValueTypeError
from bloomish.readers.text_decoding import read_text
from bloomish.runtime.evaluate.evaluator import Row
from bloomish.runtime.simulation.random.fault_rates import FaultRates, parse_rates
from bloomish.runtime.simulation.world.fault_schedule import (
    SECOND,
    FaultSchedule,
    LinkFault,
    parse_schedule,
)
from bloomish.runtime.simulation.world.simulated_cluster import ClusterMember, SimulatedCluster

ANYTHING = object()
"""What `_` stands for in a row."""
END = 1 << 62
"""The time of the story lines that begin with `end`.  It is later than all other times."""

_COMMENT = re.compile(r"(?<!\s)\s+#[^\"]*$")
_TIMED = re.compile(r"(\d{1,9}(?:\.\d+)?(?:-\d{1,9}(?:\.\d+)?)?|end)\s+(.+)")
_RANDOM = re.compile(r"random (\S+)(?: (\d{1,9}) seeds?)?")
_FAULTS = ("partition", "oneway", "crash", "restart", "losedisk", "join", "pause", "jump")
_UNTIMED_FAULTS = ("drop", "duplicate", "delay", "split", "skew")
_STEP = re.compile(r"(\S+)\s+(?:(shows no|shows)\s+)?(\w[\w.]*\(.*\))")


Verb = Literal["", "shows", "shows no"]
"""What a node does with a row.  With "", its user inserts the row."""


@dataclass(frozen=True)
class StoryLine:
    """One line of a story: a row that users insert, or one that nodes must or must not show."""

    line: int
    time: int
    nodes: tuple[str, ...]
    verb: Verb
    text: str
    """The row, as the line writes it."""
    collection: str
    row: Row

    def __str__(self) -> str:
        return f"line {self.line}, {self.verb} {self.text}".replace("  ", " ")

    @property
    def at_end(self) -> bool:
        """Whether the line is checked at the end, when nothing changes any more."""
        return self.time == END

    def is_met_by(self, rows: Iterable[Row]) -> bool:
        """Return whether a node with these `rows` meets the expectation of this line."""
        return any(map(self._matches, rows)) is (self.verb == "shows")

    def count_matching_values(self, row: Row) -> int:
        """Return how many values of `row` match the row in this line."""
        return sum(
            wanted is ANYTHING or wanted == value
            for wanted, value in zip(self.row, row, strict=True)
        )

    def _matches(self, row: Row) -> bool:
        return self.count_matching_values(row) == len(self.row)


@dataclass(frozen=True)
class Story:
    """A story for one cluster."""

    title: str
    steps: tuple[StoryLine, ...]
    """The steps, sorted by time."""
    faults: FaultSchedule
    rates: FaultRates = FaultRates()
    seeds: int = 1

    @property
    def expected_collections(self) -> frozenset[str]:
        """The collections whose expected rows the story itself states.

        A story may expect that an invariant is violated, or that some row never appears.
        """
        return frozenset(step.collection for step in self.steps if step.verb)


def stories_in(folder: Path) -> list[Path]:
    """Return the files of the stories in a folder, beginning with `story.txt`."""
    return sorted(folder.glob("*.txt"), key=lambda path: (path.stem != "story", path))


def read_story(path: Path, cluster: SimulatedCluster) -> Story:
    """Read the story in a file.  Raise BloomishError if it is wrong or empty."""
    story = parse_story(read_text(path), str(path), cluster)
    if not story.steps and not story.faults and story.rates == FaultRates():
        raise BloomishError(
            f"{path}: nothing happens in this story",
            fix='write a line such as `0.1 client-0 put(1, "milk")`',
        )
    return story


def parse_story(text: str, name: str, cluster: SimulatedCluster) -> Story:
    """Read a story; raise BloomishError with the line if something is wrong with it."""
    title: list[str] = []
    steps: list[StoryLine] = []
    faults: list[str] = []
    rates = FaultRates()
    seeds = 1
    for number, line in enumerate(text.split("\n"), start=1):
        line = line.strip()
        if line.startswith("#"):
            if not steps and not faults:
                title.append(line.lstrip("# "))
            continue
        line = _COMMENT.sub("", line)
        if not line:
            continue
        try:
            if found := _RANDOM.fullmatch(line):
                rates = parse_rates(found[1])
                seeds = int(found[2] or 20)
            elif line.split()[0] in _UNTIMED_FAULTS:
                faults += map(str, parse_schedule(line, cluster.nodes))
            elif (timed := _TIMED.fullmatch(line)) is None:
                raise BloomishError(
                    f"{line!r} does not begin with a time",
                    fix='write `0.5 client-0 put(1, "milk")`, `0.5 crash server-0` or '
                    "`end client-0 shows done(1)`",
                )
            elif timed[2].split()[0] in _FAULTS:
                words = timed[2].split()
                fault = " ".join([*words[:2], timed[1], *words[2:]])
                for parsed in parse_schedule(fault, cluster.nodes):
                    if isinstance(parsed, LinkFault) and parsed.is_lasting:
                        raise BloomishError(
                            f"{line!r}: in a story, a cut needs an end", fix="begin with `1.0-2.5`"
                        )
                    faults.append(str(parsed))
            else:
                steps.append(_parse_line(number, timed[1], timed[2], cluster))
        except BloomishError as wrong:
            raise BloomishError(f"{name}:{number}: {wrong}") from None
    steps.sort(key=lambda step: step.time)
    schedule = parse_schedule(";".join(faults), cluster.nodes)
    return Story(" ".join(title), tuple(steps), schedule, rates, seeds)


def _parse_line(line: int, time: str, text: str, cluster: SimulatedCluster) -> StoryLine:
    found = _STEP.fullmatch(text)
    if found is None:
        raise BloomishError(
            f"{text!r} is neither a fault nor what a node does",
            fix='write `client-0 put(1, "milk")` or `client-0 shows done(1)`',
        )
    who, verb, row = found.groups(default="")
    nodes = tuple(node for node in cluster.nodes if fnmatchcase(node, who))
    if not nodes:
        raise BloomishError(
            f"there is no node {who}", fix=f"the nodes are {', '.join(cluster.nodes)}"
        )
    if not verb and time == "end":
        raise BloomishError("rows cannot be inserted at the end", fix="write a time in seconds")
    if "-" in time:
        raise BloomishError(f"{time} is a span of time", fix="only faults last; write one time")
    at = END if time == "end" else round(float(time) * SECOND)
    name, values = parse_row(row)
    if not verb and _omits_request_column(cluster.member(nodes[0]), name, values):
        values = [f"line {line}", *values]
    conformed = _conform_row(cluster.member(nodes[0]), name, values, not verb)
    return StoryLine(line, at, nodes, cast(Verb, verb), row, name, conformed)


def parse_row(text: str) -> tuple[str, Sequence[Any]]:
    """Return the collection and the values of `put(1, "milk")`."""
    try:
        call = ast.parse(text, mode="eval").body
        assert isinstance(call, ast.Call) and not call.keywords
        values = [
            ANYTHING if isinstance(arg, ast.Name) and arg.id == "_" else ast.literal_eval(arg)
            for arg in call.args
        ]
    except SyntaxError, ValueError, TypeError, AssertionError, RecursionError, MemoryError:
        raise BloomishError(
            f"{text!r} is not a row",
            fix='write its values as in Python, with texts in quotes: `put(1, "milk")`',
        ) from None
    return ast.unparse(call.func), values


def _omits_request_column(member: ClusterMember, name: str, values: Sequence[Any]) -> bool:
    """Return whether `values` omit the first column `request`, as a caller of `ask` does."""
    columns = next(
        (
            collection.columns
            for collection in member.program.collections
            if collection.name == name
        ),
        (),
    )
    first = columns[0] if len(columns) == len(values) + 1 else None
    return first is not None and (first.name, first.type) == ("request", ir.Plain("str"))


def _conform_row(member: ClusterMember, name: str, values: Sequence[Any], inserts: bool) -> Row:
    """Return the values as a row of the collection; raise BloomishError if they do not fit."""
    program = member.program
    known = {collection.name: collection for collection in program.collections}
    inputs = [collection.name for collection in program.collections if collection.kind == "input"]
    if name not in known or (inserts and known[name].kind not in ("input", "channel")):
        names = ", ".join(
            inputs if inserts else [candidate for candidate in known if "." not in candidate]
        )
        kind = "input" if inserts else "collection"
        raise BloomishError(
            f"{member.node} has no {kind} {name}", fix=f"its {kind}s are {names or 'none'}"
        )
    columns = known[name].columns
    if len(values) != len(columns):
        wanted = ", ".join(column.name for column in columns)
        raise BloomishError(
            f"{name} has {len(columns)} columns, not {len(values)}", fix=f"write {name}({wanted})"
        )
    row = []
    for value, column, conform in zip(
        values, columns, column_converters(member, name), strict=True
    ):
        if value is ANYTHING and inserts:
            raise BloomishError("`_` cannot be inserted", fix="write a value")
        try:
            row.append(value if value is ANYTHING else conform(value))
        except ValueTypeError as wrong:
            raise BloomishError(f"{name}, column {column.name}: {wrong}") from None
    return tuple(row)


def column_converters(member: ClusterMember, name: str) -> list[Callable[[Any], Any]]:
    """Return for each column a function that turns plain data into a value of its type."""
    types = Values(member.program.lattices, member.externals.lattices)
    columns = next(
        collection.columns for collection in member.program.collections if collection.name == name
    )
    return [types.conform(column.type) for column in columns]
