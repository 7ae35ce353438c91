"""Decides whether each stream ends in parts, such as job by job, or only as a whole.

Smaller parts are better, because an answer about one job need not wait for the others.  But

- every question about a stream must group by the columns that name a part, and
- the client of every sender must be able to say that a part has ended.

A client has only one way to end all the streams that it feeds.  So the streams of one role all end
in the same parts, or each ends as a whole.
"""

from collections.abc import Iterable, Mapping, Set

from bloomish import ir
from bloomish.analysis.coordination.seal.stream_producers import (
    EndCondition,
    SealTooFine,
    Stream,
    StreamAnalysis,
    WaitingRule,
)
from bloomish.analysis.dependency_graph_queries import AnalysisGraph
from bloomish.analysis.properties.seal_contracts import SealContracts
from bloomish.ir.seal_ends import is_inserted_end

WHOLE = ir.Column("all", ir.Plain("bool"))
"""The column that names the part of a stream if the stream ends as a whole.  Its value is always
true."""


def is_unpartitioned(columns: tuple[ir.Column, ...]) -> bool:
    """Return whether these columns say that a stream ends as a whole."""
    return [(column.name, column.type) for column in columns] == [(WHOLE.name, WHOLE.type)]


def choose_partition_columns(
    survey: StreamAnalysis,
    questions: Iterable[WaitingRule],
    coarse: Set[str] = frozenset(),
    keeps_declared_ends: bool = False,
) -> None:
    """Choose the columns that divide each stream into parts, and store them in its `part`.

    The columns named in `coarse` are never chosen.  A part is a single row only if the program
    declares that, and `keeps_declared_ends` is set.
    """
    system, contracts, streams = survey.system, survey.contracts, survey.streams
    asked: dict[str, frozenset[int]] = {}
    for question in questions:
        for node, columns in question.streams.items():
            asked[node] = asked.get(node, frozenset(columns)) & frozenset(columns)
    for node, stream in streams.items():
        can_end = [
            frozenset(
                at
                for column, at in end.columns
                if column.name not in coarse
                and all(
                    column.name in _sealed_partition_columns(system, contracts, rows)
                    for rows in end.sealed
                )
            )
            for end in stream.ends
        ]
        every = frozenset(range(len(system.nodes[node].columns)))
        stream.part = tuple(sorted(asked.get(node, every).intersection(*can_end)))
        made_of_sealed = any(end.sealed for end in stream.ends)
        if node in asked and not made_of_sealed and _is_single_row(system, stream):
            if not (keeps_declared_ends and _has_declared_parts(system, stream)):
                stream.part = ()  # no client would end each row separately
        _apply_declared_partitions(system, stream)
    parts: list[tuple[int, ...]] = []
    while parts != (now := [stream.part for stream in streams.values()]):
        parts = now
        _inherit_partitions(streams)
        _unify_partitions_by_role(streams)
    for stream in streams.values():
        for end in stream.ends:
            _check_sealed(system, contracts, stream, end)


def _is_single_row(system: AnalysisGraph, stream: Stream) -> bool:
    """Return whether a stream is divided by all its columns, so that each part is one row."""
    declared = system.nodes[stream.node]
    return len(stream.part) == len(declared.columns) - (declared.kind == "channel")


def written_end_keys(program: ir.Program) -> list[set[str]]:
    """Return the key of each `ends` line that the author has written."""
    inserted = {one.name for one in program.collections if is_inserted_end(one)}
    lines = (line for line in program.assumptions if line.kind == "ends")
    return [{*line.key} for line in lines if line.collection not in inserted]


def _has_declared_parts(system: AnalysisGraph, stream: Stream) -> bool:
    """Return whether a role that feeds a stream declares an end for some of its `part` columns."""
    return any(
        key and key <= {column.name for column in ending_columns(stream, end)}
        for end in stream.ends
        for key in written_end_keys(system.program(end.role))
    )


def _apply_declared_partitions(system: AnalysisGraph, stream: Stream) -> None:
    """If the program itself declares the parts of a stream, use those parts.

    A program with an input "the day has ended" needs no second one for the end of each hour.
    """
    for end in stream.ends:
        if not end.inputs:
            continue
        names = {column.name for column in ending_columns(stream, end)}
        declared = [
            set(assume.key)
            for assume in system.program(end.role).assumptions
            if assume.kind == "ends"
        ]
        fitting = [key for key in declared if key <= names]
        if fitting:
            most = max(fitting, key=lambda key: (len(key), sorted(key)))
            stream.part = tuple(
                at for column, at in end.columns if column.name in most and at in stream.part
            )


def _inherit_partitions(streams: Mapping[str, Stream]) -> None:
    """Give each stream the same parts as the channels from which its rows are derived."""
    for stream in streams.values():
        for end in stream.ends:
            for node in end.channels:
                behind = streams[node]
                places = {at: column for channel, column, at in end.copied if channel == node}
                stream.part = tuple(at for at in stream.part if places.get(at) in behind.part)
                behind.part = tuple(sorted(places[at] for at in stream.part))


def _unify_partitions_by_role(streams: Mapping[str, Stream]) -> None:
    """If a role's streams are divided into different parts, make each of them end as a whole.

    The clients of a role have only one way to end all its streams.
    """
    for role, parts in _parts_by_role(streams).items():
        for stream in streams.values():
            if len(parts) > 1 and any(end.role == role and end.inputs for end in stream.ends):
                stream.part = ()


def _parts_by_role(streams: Mapping[str, Stream]) -> dict[str, set[tuple[ir.Column, ...]]]:
    """Map each role to the sets of columns by which its clients would have to end streams."""
    parts: dict[str, set[tuple[ir.Column, ...]]] = {}
    for stream in streams.values():
        for end in stream.ends:
            if end.inputs:
                parts.setdefault(end.role, set()).add(ending_columns(stream, end))
    return parts


def ending_columns(stream: Stream, end: EndCondition) -> tuple[ir.Column, ...]:
    """Return the columns of an end-of-stream row, in the order of the stream's parts."""
    known = {at: column for column, at in end.columns}
    return tuple(ir.Column(known[at].name, known[at].type) for at in stream.part)


def _sealed_partition_columns(
    system: AnalysisGraph, contracts: SealContracts, rows: str
) -> frozenset[str]:
    """Return the columns that name a part of a collection that is already sealed."""
    columns = system.nodes[contracts.by_rows[rows].complete].columns
    return (
        frozenset() if is_unpartitioned(columns) else frozenset(column.name for column in columns)
    )


def _check_sealed(
    system: AnalysisGraph, contracts: SealContracts, stream: Stream, end: EndCondition
) -> None:
    """Raise SealTooFine if a stream is derived from rows that are sealed in smaller parts."""
    for rows in end.sealed:
        names = _sealed_partition_columns(system, contracts, rows)
        asked = {column.name for column in ending_columns(stream, end)}
        if names != asked:
            per = ", ".join(sorted(names))
            name = system.nodes[stream.node].collection.name
            raise SealTooFine(
                f"{name} is made of rows sealed per {per}, and this rule needs larger parts",
                names - asked,
            )
