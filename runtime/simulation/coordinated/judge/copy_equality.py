"""Guarantee 4: in the end, the nodes that hold a key of a copied table have the same rows for it.

A key may be at only some nodes of a role.  A node holds the key if a message has changed the key
there, or if a message that has changed the key at another node was sent to this node, too.
Rows in which each node names itself are not compared.
"""

from collections import defaultdict
from collections.abc import Iterator, Sequence
from itertools import combinations

from bloomish import ir
from bloomish.runtime.evaluate.evaluator import Row
from bloomish.runtime.simulation.coordinated.judge.input_row_tracking import TaggedRun, names_node
from bloomish.runtime.simulation.coordinated.judge.observations import Deviation, format_rows
from bloomish.runtime.simulation.coordinated.judge.serial_run import SerialNode, Step


def find_differing_copies(run: TaggedRun) -> Iterator[Deviation]:
    """Yield an objection for each copied table in which two nodes differ now."""
    for node, other, table in _pairs_of_tables(run):
        if table.name not in run.intent.tables(node.role, "copies"):
            continue
        writes = _writes_by_key(node, table), _writes_by_key(other, table)
        facts = {_key_of(table, row) for row in _facts(node, table)}
        for key, rows in _differing_keys(node, other, table):
            causes = [step for own in writes for step in own[key] if _has_message(step)]
            holds = (
                any(map(_has_message, own[key]))
                or (held and key not in facts)
                or any(_was_sent(run, step, to) for step in causes)
                or (not causes and (held or own[key]) and table.name not in to.observed.hidden)
                for to, own, held in zip((node, other), writes, rows, strict=True)
            )
            if all(holds):
                first, second = (format_rows(table.name, held) or "no such row" for held in rows)
                text = f"it has {first}, but {other.name} has {second}"
                yield Deviation("copies differ:", node.name, table.name, None, text)
                break


def find_unstated_differences(run: TaggedRun) -> Iterator[str]:
    """Yield a warning for each table without a line that differs after the same messages."""
    for node, other, table in _pairs_of_tables(run):
        name = table.name
        if run.intent.is_stated(node.role, name):
            continue
        mine, theirs = _writes_by_key(node, table), _writes_by_key(other, table)
        for key, _ in _differing_keys(node, other, table):
            sent = [_was_sent(run, step, other) for step in mine[key]]
            sent += (_was_sent(run, step, node) for step in theirs[key])
            if mine[key] and theirs[key] and all(sent):
                yield (
                    f"nodes that got the same messages differ in {name}: write "
                    f'`assume("copies", {name})` if they must agree, or else '
                    f'`assume("varies", {name})`'
                )
                break


def _pairs_of_tables(run: TaggedRun) -> Iterator[tuple[SerialNode, SerialNode, ir.Collection]]:
    """Yield two nodes of a role with each table that no restart has emptied."""
    for node, other in combinations(run.nodes.values(), 2):
        if node.role == other.role:
            for table in map(node.rules.declared.__getitem__, node.rules.tables):
                if table.durable or not (node.restarts or other.restarts):
                    yield node, other, table


def _key_of(table: ir.Collection, row: Row) -> Row:
    """Return the key of a row.  Without a declared key, that is the whole row."""
    return row[: sum(column.key for column in table.columns) or None]


def _facts(node: SerialNode, table: ir.Collection) -> list[Row]:
    stated = (facts for facts in node.rules.program.facts if facts.collection == table.name)
    return [row for facts in stated for row in facts.rows]


def _differing_keys(
    node: SerialNode, other: SerialNode, table: ir.Collection
) -> Iterator[tuple[Row, tuple[Sequence[Row], Sequence[Row]]]]:
    mine, theirs = (
        {_key_of(table, row): [row] for row in holder.observed.contents(table.name)}
        for holder in (node, other)
    )
    for key in mine | theirs:
        rows = mine.get(key, []), theirs.get(key, [])
        is_signed = names_node(tuple(rows[0]), node.name) and names_node(tuple(rows[1]), other.name)
        if rows[0] != rows[1] and not is_signed:
            yield key, rows


def _writes_by_key(node: SerialNode, table: ir.Collection) -> dict[Row, list[Step]]:
    writes: dict[Row, list[Step]] = defaultdict(list)
    for step in node.steps:
        if not step.seen.is_undone:
            for key in {_key_of(table, row) for row in step.changed.get(table.name, ())}:
                writes[key].append(step)
    return writes


def _has_message(step: Step) -> bool:
    declared = step.node.rules.declared
    return any(declared[name].kind != "periodic" for name, _ in step.rows)


def _was_sent(run: TaggedRun, step: Step, node: SerialNode) -> bool:
    """Return whether a row that a step has taken was also sent to a node."""
    copies = (message._replace(receiver=node.name) for message in step.messages)
    traffic = (run.traffic[message] for message in copies if message in run.traffic)
    return any(sending.step for row in traffic for sending in row.sendings.values())
