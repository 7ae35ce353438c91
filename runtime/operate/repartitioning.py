"""Splits the tables of a service among a different number of groups, for a restore.

First, the tables of the old groups are merged, as if there were a single log.  The merged tables
get the migrations and the columns of the new version, as in any restore.  So a migration may give a
table its partition key.  Then each new group takes

- the rows and counters of its keys, and with them the work that is due,
- the failed attempts at its tasks, and the data that a rollback has hidden for its keys,
- all remembered answers, because an answer does not say which keys its call had,
- the service's history of versions, and the latest agreed time of all groups.

Group 0 takes the list of torn commits.  Everything else begins anew: the logs, the commits between
groups, and the feed.
"""

from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import replace
from functools import partial, reduce
from itertools import chain, count, islice
from operator import getitem
from pathlib import Path
from typing import Any

from bloomish import ir
from bloomish.checks.partitioning import Partitioning
from bloomish.ir.errors import BloomishError
from bloomish.ir.migrations import ACCEPTED, FINISHED, PAST, VOID
from bloomish.ir.operation_signatures import EARLIER
from bloomish.ir.rollback_hidden_data import HIDDEN_ROWS, HIDDEN_SHAPES, hidden_parts
from bloomish.ir.service_structure import SECRET_KEY, SERVING, Written, partition_place
from bloomish.ir.text import row_text
from bloomish.programs.log.interface import APPLIED, CONFIGURATION, IDENTITY, SALT
from bloomish.programs.serving.partitions.keys import group_of, require_group
from bloomish.programs.serving.partitions.stuck import DOUBTS
from bloomish.runtime.evaluate.evaluator import Row
from bloomish.runtime.node.replica.log_discovery import log_prefixes
from bloomish.runtime.node.replica.program_versions import Version
from bloomish.runtime.store.lazy_table_loading import LazyRows
from bloomish.runtime.store.migrations import Tables
from bloomish.runtime.store.schema_compatibility import durable_tables, initial_rows
from bloomish.runtime.store.sql_tables import key_positions, row_key
from bloomish.runtime.store.upgrade import BATCHES, TIME, table_converter

ANSWERS, SPANS, HORIZON, TASK_RESULTS, FAILURES, SETBACKS = (
    f"{SERVING}.{name}"
    for name in ("answers", "spans", "horizon", "task_result", "failure_count", "setbacks")
)
UNITED = (TASK_RESULTS, FAILURES, FINISHED, PAST, ACCEPTED, VOID, HIDDEN_SHAPES, HIDDEN_ROWS)
"""The tables of the protocol that are merged as the union of the rows of all groups."""
COPIED_TABLES = (*UNITED, ANSWERS, BATCHES, SPANS, HORIZON, EARLIER, TIME, SECRET_KEY)
"""The tables of the protocol that the new groups inherit."""
STEP = 10_000
"""How many rows are in memory at a time, if no migration needs them all."""


def group_count(program: ir.Program) -> int:
    """Return among how many groups a program splits its rows; 0 without `partition`."""
    partition = program.service and program.service.partition
    return partition.groups if partition else 0


def _group_number(program: ir.Program) -> int:
    partition = program.service and program.service.partition
    return partition.group if partition else 0


def repartition(
    old: Sequence[tuple[ir.Program, Tables]], new: Sequence[Version], backup: Path
) -> Iterator[Tables]:
    """Yield the durable tables of each new group, given the old groups' tables at one moment."""
    program = old[0][0]
    first = new[0]
    if any(_schema_signature(other) != _schema_signature(program) for other, _ in old):
        raise BloomishError(
            f"{backup} was taken during an upgrade, so its groups have different versions",
            fix="take a new backup when all groups have switched",
        )
    groups = [tables for _, tables in old]
    merged_version = Version(_merged_program([version.program for version in new]), first.externals)
    before = _merged_program([old_program for old_program, _ in old])
    convert = table_converter(
        before, merged_version.program, first.values, merged_version.restored, backup
    )
    tables = convert(_merge_group_tables(program, groups))
    _require_room(first.program, tables)
    start = _initial_log_rows(program, groups, first.program)
    # One commit may be torn in several groups, which then share its row.
    doubts = {row[:3]: row for tables in groups for row in _rows_of(tables, DOUBTS)}
    # In the same groups, a commit stays with the group that must answer a repetition of its call.
    stays = group_count(program) == group_count(first.program) > 0
    for version in new:
        number = _group_number(version.program)
        own = _tables_of_group(version.program, number, tables)
        if stays:
            kept = (rows for saved, rows in old if _group_number(saved) == number)
            own = {**own, DOUBTS: [row for rows in kept for row in _rows_of(rows, DOUBTS)]}
        else:
            own = {**own, DOUBTS: [] if number else [*doubts.values()]}
        _require_unique_keys(program, version.program, own)
        yield {
            name: own.get(
                name, start.get(name) or initial_rows(version.program, collection, first.values)
            )
            for name, collection in durable_tables(version.program).items()
        }


def _schema_signature(program: ir.Program) -> object:
    return program.service and program.service.source, durable_tables(program)


def _is_user_table(table: str) -> bool:
    return not table.startswith(f"{SERVING}.")


def _merged_program(groups: Sequence[ir.Program]) -> ir.Program:
    """Return a program that declares the tables of all groups together.  No node can run it."""
    program = groups[0]
    assert program.service and program.service.source and program.service.source.service
    source = program.service.source
    source = replace(source, service=replace(program.service.source.service, partition=None))
    stored = {name for name in durable_tables(program) if _is_user_table(name)}
    others = (
        facts
        for group_program in groups[1:]
        for facts in group_program.facts
        if facts.collection in stored
    )
    service = replace(program.service, partition=None, source=source)
    return replace(program, facts=(*program.facts, *others), service=service)


# -- from the old groups to one log


def _merge_group_tables(program: ir.Program, groups: Sequence[Tables]) -> dict[str, Iterable[Row]]:
    """Merge the tables of all groups into the tables that a single log would have."""
    copied = dict(program.service.copied) if program.service else {}

    def rows(name: str) -> Iterator[Any]:
        owners = groups[:1] if name in copied else groups
        return chain.from_iterable(tables.get(name, ()) for tables in owners)

    declared = durable_tables(program)
    setbacks = [
        max((row[0] for row in _rows_of(tables, SETBACKS)), default=0.0) for tables in groups
    ]
    pairs = [*zip(groups, setbacks, strict=True)]
    time = max(row[0] - setback for tables, setback in pairs for row in _rows_of(tables, TIME))
    united: dict[str, Iterable[Row]] = {
        **{name: _lazy_rows(partial(rows, name)) for name in declared if _is_user_table(name)},
        **{
            name: _deduplicate_by_key(declared[name], rows(name))
            for name in UNITED
            if name in declared
        },
        **_merge_answers(pairs),
        HORIZON: [max(rows(HORIZON))],
        TIME: [(time,)],
        EARLIER: _merge_signatures(groups, time),
        SECRET_KEY: [*rows(SECRET_KEY)][:1],
    }
    return {name: table_rows for name, table_rows in united.items() if name in declared}


def _rows_of(tables: Tables, name: str) -> Iterable[Any]:
    return tables.get(name, ())


def _deduplicate_by_key(table: ir.Collection, rows: Iterable[Row]) -> list[Row]:
    keys = sum(column.key for column in table.columns) or len(table.columns)
    return [*{row[:keys]: row for row in rows}.values()]


def _merge_answers(groups: Sequence[tuple[Tables, float]]) -> dict[str, list[Any]]:
    """Return all answers, in batches that expire when the old ones would.

    After an earlier regrouping, several groups have the same answer.
    """
    batches = sorted(
        (time - setback, place, given, pinned, number, position)
        for place, (tables, setback) in enumerate(groups)
        for given, pinned, number, time, position in _rows_of(tables, BATCHES)
    )
    order: dict[tuple[Any, ...], int] = {batch[1:5]: rank for rank, batch in enumerate(batches)}
    latest: dict[str, tuple[int, Any]] = {}
    for place, (tables, _) in enumerate(groups):
        for id_, result, *batch in _rows_of(tables, ANSWERS):
            if (rank := order[place, *batch]) > latest.get(id_, (-1,))[0]:
                latest[id_] = rank, result
    numbers = {(given, pinned): count() for given in (False, True) for pinned in (False, True)}
    new = {}
    for rank in sorted({rank for rank, _ in latest.values()}):
        time, _, given, pinned, _, position = batches[rank]
        new[rank] = given, pinned, next(numbers[given, pinned]), time, position
    return {
        ANSWERS: [(id_, result, *new[rank][:3]) for id_, (rank, result) in latest.items()],
        BATCHES: [*new.values()],
        SPANS: [(*kind, 0, next(left)) for kind, left in numbers.items()],
    }


def _merge_signatures(groups: Sequence[Tables], time: float) -> list[Row]:
    """Return the earlier parameters of each operation, from the group that remembers the most.

    They get the current time, so that they expire after the answers of all groups.
    """
    longest: dict[str, list[Row]] = {}
    for tables in groups:
        rows = [(name, number, time, text) for name, number, _, text in _rows_of(tables, EARLIER)]
        for name in {row[0] for row in rows}:
            own: list[Row] = [row for row in rows if row[0] == name]
            longest[name] = max(longest.get(name, []), own, key=len)
    return [*chain.from_iterable(longest.values())]


def _initial_log_rows(old: ir.Program, groups: Sequence[Tables], new: ir.Program) -> Tables:
    """Return the rows with which a new log starts.

    They keep the old configuration, identity and salt, and the highest position of all groups.
    """
    (was,) = log_prefixes(old)
    (log,) = log_prefixes(new)
    start = {
        log + name: [*_rows_of(groups[0], was + name)] for name in (CONFIGURATION, IDENTITY, SALT)
    }
    return start | {
        log + APPLIED: [max(row for tables in groups for row in _rows_of(tables, was + APPLIED))]
    }


# -- from one log to the new groups


def _require_room(program: ir.Program, tables: Tables) -> None:
    assert program.service is not None
    given = sum(row[2] for row in _rows_of(tables, ANSWERS)) - len(
        [*_rows_of(tables, TASK_RESULTS)]
    )
    if given >= program.service.ids:
        raise BloomishError(
            f"each new group must remember {given:,} idempotency keys, so it would have no room "
            "for another one",
            fix=f"write `remember(ids={2 * given:_})` in the service",
        )


def _require_unique_keys(old: ir.Program, new: ir.Program, tables: Tables) -> None:
    """Raise BloomishError if two old groups bring the same key into one new group.

    That is possible only if the partition column is no part of the key.
    """
    if not (old.service and old.service.partition):
        return
    by = old.service.partition.by
    for name, table in durable_tables(new).items():
        keys = key_positions(table)
        if not _is_user_table(name) or any(table.columns[place].name == by for place in keys):
            continue
        key_of, seen = row_key(table), set()
        for row in tables.get(name, ()):
            if (key := key_of(row)) in seen:
                raise BloomishError(
                    f"two groups have a row with the key of {row_text(name, row)}, and one new "
                    "group would get both",
                    fix="keep the old groups for now. Delete one of the two rows there, or give "
                    "it another key, and take a new backup",
                )
            seen.add(key)


def _tables_of_group(program: ir.Program, number: int, tables: Tables) -> Tables:
    assert program.service is not None and program.service.source is not None
    own = {
        name: rows for name, rows in tables.items() if name in COPIED_TABLES or _is_user_table(name)
    }
    if (partition := program.service.partition) is None:
        return own
    service = Written(program.service.source)
    keys = Partitioning(service)

    def is_here(row: Any, path: Sequence[int]) -> bool:
        if not path:
            return number == 0
        key = reduce(getitem, path, row)
        try:
            require_group(partition, key)
        except ValueError as fault:
            fix = "declare more groups, or let a migration give each key the prefix of its group"
            raise BloomishError(f"a row cannot be restored: {fault}", fix=fix) from None
        return group_of(partition, [key], 0) == number

    def share(name: str) -> Iterator[Row]:
        return (row for row in tables[name] if is_here(row, (keys.split[name],)))

    for name in filter(_is_user_table, tables):
        if name in keys.split:
            own[name] = _lazy_rows(partial(share, name))
        elif number and name not in dict(program.service.copied):
            own[name] = []
    places = {
        name: partition_place(program.service, part.shape)
        if part.is_table
        else keys.split.get(name)
        for name, part in hidden_parts(tables).items()
    }

    def is_hidden_here(row: Any) -> bool:
        table, key = row[:2]
        if (place := places.get(table)) is not None and place >= len(key):
            raise BloomishError(
                f"a rollback has hidden data of {table}, whose keys do not tell their groups",
                fix="keep the old number of groups, or declare the hidden data again",
            )
        return is_here(key, () if place is None else (place,))

    own[HIDDEN_ROWS] = [*filter(is_hidden_here, _rows_of(tables, HIDDEN_ROWS))]
    failures = _rows_of(tables, FAILURES)
    return own | {FAILURES: [row for row in failures if is_here(row[2], keys.due.get(row[1], ()))]}


def _lazy_rows(rows: Callable[[], Iterator[Row]]) -> LazyRows:
    def steps() -> Iterator[list[Row]]:
        left = rows()
        while some := [*islice(left, STEP)]:
            yield some

    return LazyRows(steps)
