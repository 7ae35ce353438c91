"""What clients insert in a run: the rows of files, or small rows made up from the column types.

Inputs get rows.  So do channels on which no simulated node sends, because their rows come from
outside: this lets you simulate one role without its peers.  Only few different values are used.
Otherwise the rows would seldom share a key or match in a join, and few rules would have work.
Texts are named after their columns, and each request has an id of its own: see
`generated_value_names.py`.

There are three ways to make up rows.  `random_inserts` draws them from a seed, for `bloomish sim`.
`overlapping_inserts` makes them agree in as many columns as possible, for searches that try every
schedule and can afford a few rows only.  `colliding_inserts` draws a few rows from very few
values, for searches that try many inputs.  `rare_rule_inputs.py` builds inputs for rules that these
miss.
"""

import random
from collections import defaultdict
from collections.abc import Collection, Iterable, Iterator, Sequence
from dataclasses import dataclass, replace
from itertools import count, islice

from bloomish import ir
from bloomish.checks.watermark_lookup import declared_watermarks
from bloomish.ir.errors import BloomishError
from bloomish.lattices.values import Values, ValueTypeError
from bloomish.programs.log.interface import INPUTS
from bloomish.runtime.evaluate.evaluator import Row
from bloomish.runtime.input.end_of_input import EndOfInput, end_inputs
from bloomish.runtime.node.replica.log_discovery import membership_inputs, skip_inputs
from bloomish.runtime.node.status.output_dedup_status import gap_acceptance_inputs
from bloomish.runtime.simulation.world.event_time_generation import ROWS, EventTimeGenerator
from bloomish.runtime.simulation.world.simulated_cluster import ClusterMember, SimulatedCluster
from bloomish.runtime.simulation.world.value_generation import (
    PlainValues,
    constants_of_type,
    generate_value,
    numbered_values,
    random_values,
    unique_value,
    values_near_constants,
)

NUMBERS = ((1, 1, 2), (0, 1), (1, 1, 2), (0, 1, 2), (0, 1), (100, 101), (-1, 0, 1, 2, 3, 100))
"""Each collection draws its numbers from one of these pools. Some rules start to count at 0, and
some wait for a limit.
"""


@dataclass(frozen=True, slots=True)
class Insert:
    """Rows that a client inserts at one time."""

    time: int
    node: str
    collection: str
    rows: tuple[Row, ...]


def random_inserts(cluster: SimulatedCluster, seed: int, rows: int, horizon: int) -> list[Insert]:
    """Make up `rows` rows for every input of every node, at random times before `horizon`.

    A key that an input declares is a promise of the client.  So a node gets one row per key.
    """
    rng = random.Random(f"workload/{seed}")
    inserts: list[Insert] = []
    ids = count(1)
    for member, collection in external_collections(cluster):
        made = RowMaker(cluster, member, collection)
        key_columns = unique_key_columns(collection)
        keys: set[Row] = set()
        is_stream = any(
            collection.name in watermark.covered
            for watermark in declared_watermarks(member.program)
        )
        for number in range(rows * ROWS if is_stream else rows):
            row = made.make_row(
                random_values(cluster.nodes, constants.values, rng, number, noun)
                for constants, noun in zip(made.constants, made.nouns, strict=True)
            )
            if row is None:
                continue
            row = made.with_id(row, next(ids))
            key = tuple(row[column] for column in key_columns)
            if key_columns and key in keys:
                continue
            keys.add(key)
            time = rng.randrange(horizon)
            inserts.append(Insert(time, member.node, collection.name, (row,)))
    marks = []
    if any(declared_watermarks(member.program) for member in cluster.members):
        times = EventTimeGenerator((member.program for member in cluster.members), rng, horizon)
        inserts = [*_assign_event_times(cluster, inserts, times)]
        moments = (rng.randrange(horizon) for _ in count())
        marks = [*_watermark_inserts(cluster, times, 2 * rows, moments)]
    ends = end_of_input_inserts(cluster, inserts, horizon)
    # Send the end-of-input rows again for nodes that were down, so that all results can be judged.
    if cluster.batch is not None:
        ends += [replace(insert, time=2 * horizon + 1) for insert in ends]
    inserts = sorted(
        [*inserts, *marks], key=lambda insert: (insert.time, insert.node, insert.collection)
    )
    return [*inserts, *ends]


def _assign_event_times(
    cluster: SimulatedCluster, inserts: Iterable[Insert], times: EventTimeGenerator
) -> Iterator[Insert]:
    """Give each row of a stream an event time that fits the moment of its insertion.

    An int column gets the row's serial number if some collection has a column of that name as its
    only key.
    """
    programs = (
        cluster.batch.before.values()
        if cluster.batch
        else [member.program for member in cluster.members]
    )
    stores = (
        collection
        for program in programs
        for collection in program.collections
        if collection.kind in ("input", "table")
    )
    keys = [[column.name for column in collection.columns if column.key] for collection in stores]
    numbers = defaultdict[str, Iterator[int]](count)
    for insert in sorted(inserts, key=lambda insert: insert.time):
        program = cluster.member(insert.node).program
        (row,) = map(list, insert.rows)
        columns = next(
            collection.columns
            for collection in program.collections
            if collection.name == insert.collection
        )
        for watermark in declared_watermarks(program):
            if insert.collection not in watermark.covered:
                continue
            number = next(numbers[insert.collection])
            for place, column in enumerate(columns):
                if column.type == ir.Plain("int") and [column.name] in keys:
                    row[place] = number
            row[watermark.covered[insert.collection]] = times.row_time(watermark.type, insert.time)
        yield replace(insert, rows=(tuple(row),))


def _watermark_inserts(
    cluster: SimulatedCluster, times: EventTimeGenerator, each: int, moments: Iterator[int]
) -> Iterator[Insert]:
    """Yield some watermarks for each node that takes them."""
    for member in cluster.members:
        for end in end_inputs(member.program):
            for moment in islice(moments, each if end.watermark else 0):
                if row := end.end_row((times.watermark_time(end.key_types[0], moment),)):
                    yield Insert(moment, member.node, end.collection.name, (row,))


def end_of_input_inserts(
    cluster: SimulatedCluster, inserts: Sequence[Insert], time: int
) -> list[Insert]:
    """Return the inserts that tell the nodes that no more input follows: see `end_of_input`."""
    programs = {member.node: member.program for member in cluster.members}
    ends = EndOfInput(programs)
    for insert in inserts:
        ends.record_inserted_rows(insert.node, insert.collection, insert.rows)
    return [
        Insert(time, node, collection, (row,))
        for node, collection, rows in ends.rows(cluster.nodes)
        for row in rows
    ]


def overlapping_inserts(
    cluster: SimulatedCluster, rows: int, all_numbers: bool = False
) -> list[Insert]:
    """Make up `rows` rows for every input of every node, so that rows meet and conflict.

    Rows of one collection differ only in the last column.  If the collection has a key, they differ
    in the key instead, so that they do not contradict each other.  With `all_numbers` they differ
    in all int columns too, because those may be slots or timestamps.  If rules ask for several
    values of a column by name, such as "buy" and "sell", the rows take these in turn.
    """
    inserts: list[Insert] = []
    last_number: dict[str, int] = {}
    made = [RowMaker(cluster, *target) for target in external_collections(cluster)]
    for _ in range(rows):
        for maker in made:
            name = maker.collection.name
            number = last_number[name] = last_number.get(name, -1) + 1
            row = maker.make_row(
                numbered_values(cluster.nodes, known, place, noun)
                for (known, place), noun in zip(
                    maker.numbered_values(number, all_numbers), maker.nouns, strict=True
                )
            )
            if row is not None:
                inserts.append(Insert(0, maker.member.node, name, (row,)))
    return [*inserts, *end_of_input_inserts(cluster, inserts, 0)]


def colliding_inserts(
    cluster: SimulatedCluster, seed: int, rows: int, shares_ids: bool = False
) -> list[Insert]:
    """Make up at most `rows` rows in all, which often agree in some columns and differ in others.

    No row says that the input has ended.  With `shares_ids`, two requests may have one id.
    """
    rng = random.Random(f"meeting/{seed}")
    made = [RowMaker(cluster, *target) for target in external_collections(cluster)]
    rng.shuffle(made)
    inserts: dict[Insert, None] = {}
    numbers = {maker.collection.name: rng.choice(NUMBERS[: 1 + seed]) for maker in made}
    for number in range(rows if made else 0):
        maker = made[number] if number < len(made) and seed % 2 else rng.choice(made)
        row = maker.make_row(
            values_near_constants(
                cluster.nodes, known.values, rng, numbers[maker.collection.name], noun
            )
            for known, noun in zip(maker.constants, maker.nouns, strict=True)
        )
        if row is not None:
            row = row if shares_ids else maker.with_id(row, number + 1)
            inserts[Insert(0, maker.member.node, maker.collection.name, (row,))] = None
    return list(inserts)


def with_unique_ids(cluster: SimulatedCluster, inserts: Sequence[Insert]) -> list[Insert]:
    """Return made-up rows in which the requests have the ids 1, 2, 3, and so on."""
    made = _row_makers(cluster)
    return [
        replace(
            insert, rows=(made[insert.node, insert.collection].with_id(insert.rows[0], number),)
        )
        for number, insert in enumerate(inserts, 1)
    ]


def shares_an_id(cluster: SimulatedCluster, inserts: Sequence[Insert]) -> bool:
    """Return whether two made-up rows of one input have the same request id."""
    made = _row_makers(cluster)
    ids = [
        (insert.collection, insert.rows[0][column])
        for insert in inserts
        if (insert.node, insert.collection) in made
        for column in made[insert.node, insert.collection].ids[:1]
    ]
    return len({*ids}) < len(ids)


def _row_makers(cluster: SimulatedCluster) -> dict[tuple[str, str], RowMaker]:
    return {
        (member.node, collection.name): RowMaker(cluster, member, collection)
        for member, collection in external_collections(cluster)
    }


class RowMaker:
    """Makes rows of one collection."""

    def __init__(
        self, cluster: SimulatedCluster, member: ClusterMember, collection: ir.Collection
    ) -> None:
        self.member = member
        self.collection = collection
        self.constants = [
            cluster.program_constants.constants_for_column(member.program, collection, column)
            for column in range(len(collection.columns))
        ]
        places = [
            (member.program, collection, position) for position in range(len(collection.columns))
        ]
        self.nouns = [cluster.value_names.noun_for_column(*place) for place in places]
        self.ids = [place[2] for place in places if cluster.value_names.is_request_id(*place)]
        """The columns in which each request has an id of its own."""
        self._carriers = {lattice.name: lattice.carrier for lattice in member.program.lattices}
        self._values = Values(member.program.lattices, member.externals.lattices)

    def make_row(self, columns: Iterable[PlainValues]) -> Row | None:
        """Return a row with these plain values; None if a column does not accept its value."""
        row: list[object] = []
        for column, plain in zip(self.collection.columns, columns, strict=True):
            if not row and self.collection.kind == "channel":
                row.append(self.member.node)
                continue
            try:
                value = generate_value(column.type, plain, self._carriers)
                row.append(self._values.conform(column.type)(value))
            except ValueTypeError, TypeError:
                return None
        return tuple(row)

    def with_id(self, row: Row, number: int) -> Row:
        """Return a row as the `number`-th request.  Only a row with a request id changes."""
        return tuple(
            unique_value(noun, number)(type(value).__name__) if column in self.ids else value
            for column, (value, noun) in enumerate(zip(row, self.nouns, strict=True))
        )

    def numbered_values(
        self, number: int, all_numbers: bool
    ) -> Iterator[tuple[Collection[object], int]]:
        """For each column, yield its constants and the index of its value in row `number`."""
        columns = self.collection.columns
        key = unique_key_columns(self.collection)
        rest = number
        for position, (column, constants) in enumerate(zip(columns, self.constants, strict=True)):
            is_last = position == len(columns) - 1
            named: Sequence[object] = ()
            if isinstance(column.type, ir.Plain):
                named = constants_of_type(column.type.name, constants.named)
            if position in key or (all_numbers and column.type == ir.Plain("int")):
                yield constants.values, number
            elif len(named) > 1 and not is_last:
                yield named, rest % len(named)
                rest //= len(named)
            else:
                yield constants.values, rest if is_last and not key else 0


def unique_key_columns(collection: ir.Collection) -> tuple[int, ...]:
    """Return the key columns, in which a client's rows must differ; () if any rows are allowed.

    Rows that differ only in lattices do not contradict each other, because they are merged.
    """
    others = [column for column in collection.columns if not column.key]
    if all(isinstance(column.type, ir.Lattice) for column in others):
        return ()
    return tuple(position for position, column in enumerate(collection.columns) if column.key)


def external_collections(
    cluster: SimulatedCluster,
) -> Iterable[tuple[ClusterMember, ir.Collection]]:
    """Yield the collections that get rows from outside the cluster, each with its member.

    Some inputs are left out: those that say "there is no more input", those that the node fills
    itself, and those with which an operator changes the cluster.  A service gets calls instead.
    """
    internal = cluster.internal_channels()
    for member, collection in cluster.collections("input", "channel"):
        if member.program.notation == "dedalus" or member.program.service is not None:
            continue
        left_out = {ending.collection.name for ending in end_inputs(member.program)}
        left_out.update(skip_inputs(member.program), gap_acceptance_inputs(member.program))
        left_out.update(membership_inputs(member.program, *INPUTS))
        if collection.name in left_out:
            continue
        if collection.kind == "input" or (collection.wire or collection.name) not in internal:
            yield member, collection


def inserts_from_feeds(
    feeds: Sequence[str], horizon: int, cluster: SimulatedCluster
) -> list[Insert]:
    """Spread the rows of `--feed` options over their nodes, and evenly over time to `horizon`."""
    from bloomish.runtime.operate.file_input import parse_feed  # late: `check` needs no client

    if cluster.declared is None:
        raise BloomishError("--feed needs a cluster or a single node")
    rows: list[tuple[str, str, Row]] = []
    for feed in [parse_feed(text, cluster.declared) for text in feeds]:
        nodes = feed.selection.nodes
        for number, row in enumerate(feed.rows or ()):
            receivers = nodes if feed.selection.every_node else (nodes[number % len(nodes)],)
            rows += ((node, feed.selection.collection, row) for node in receivers)
    pause = max(1, horizon // (len(rows) + 1))
    inserts = [
        Insert(number * pause, node, collection, (row,))
        for number, (node, collection, row) in enumerate(rows, start=1)
    ]
    return [*inserts, *end_of_input_inserts(cluster, inserts, (len(inserts) + 1) * pause)]
