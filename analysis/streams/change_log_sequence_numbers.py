"""Follows the sequence numbers of change logs to the entries of a queue.

The changes of one time must keep their order, also if rules have passed them on to another role, or
have split them among several channels.  So each such channel needs a column with their numbers.
"""

from collections.abc import Iterator
from dataclasses import replace

from bloomish import ir
from bloomish.analysis.dependency_graph import RuleNode
from bloomish.analysis.streams.stream_graph import CollectionName, StreamGraph
from bloomish.analysis.streams.window_analysis import (
    CannotWait,
    ColumnRef,
    SequenceColumn,
    TimeOrderQueue,
)
from bloomish.checks.change_log_lookup import SEQUENCE, declared_change_logs
from bloomish.ir.walk import atoms_of


def with_sequence_columns(queue: TimeOrderQueue, flow: StreamGraph) -> TimeOrderQueue:
    """Return a queue with the sequence column of each entry that carries changes.

    Raise CannotWait if such an entry has none.
    """
    sequences = dict[CollectionName, SequenceColumn]()
    for change_log, source in _sequence_sources(flow):
        copies = _find_copies(flow, source)
        carriers = flow.downstream_collections(
            [source.of],
            lambda rule_node: flow.collection_kind(flow.head_collection(rule_node)) != "table",
        )
        for entry in queue.entries:
            places = [column.place for column in copies if column.of == entry]
            if entry in queue.timers or entry in sequences:
                continue
            if places:
                sequences[entry] = SequenceColumn(change_log, min(places))
            elif entry in carriers:
                raise CannotWait(
                    f"{entry.name} carries the changes of {change_log} without their order; "
                    f"give it a column with their `{SEQUENCE.name}`"
                )
    return replace(queue, sequences=sequences)


def _sequence_sources(flow: StreamGraph) -> Iterator[tuple[str, ColumnRef]]:
    for role, program in flow.programs.items():
        for change_log in declared_change_logs(program):
            name = flow.name(role, change_log)
            columns = [column.name for column in flow.declared[name].columns]
            yield change_log, ColumnRef(name, columns.index(SEQUENCE.name))


def _find_copies(flow: StreamGraph, source: ColumnRef) -> list[ColumnRef]:
    """Return a column, and all columns into which rules copy its values without storing them."""
    copies = [source]
    for column in copies:
        for reader in flow.readers[column.of]:
            if flow.collection_kind(flow.head_collection(reader)) != "table":
                copies += sorted({*_copied_to(flow, reader, column)}.difference(copies))
    return copies


def _copied_to(flow: StreamGraph, rule_node: RuleNode, column: ColumnRef) -> Iterator[ColumnRef]:
    for atom, name in zip(atoms_of(rule_node.rule), flow.body_collections(rule_node), strict=True):
        if name == column.of and isinstance(variable := atom.args[column.place], ir.Var):
            for place, value in enumerate(rule_node.rule.args):
                if value == variable:
                    yield ColumnRef(flow.head_collection(rule_node), place)
