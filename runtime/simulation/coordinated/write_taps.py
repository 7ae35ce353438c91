"""What each tick of an original node has written, and which of its messages caused that.

Beside each rule that writes a table for an event, the original gets a *tap*: a view with the same
body.  So the judge sees every write, also one that changes nothing.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import replace
from typing import NamedTuple

from bloomish import ir
from bloomish.checks.ephemeral_collections import is_ephemeral
from bloomish.ir.walk import atoms_of
from bloomish.runtime.evaluate.evaluator import Evaluator, Row


class WriteTap(NamedTuple):
    """The view with the rows that `rule` writes to `table`."""

    name: str
    rule: ir.Rule
    table: ir.Collection


class ObservedWrite(NamedTuple):
    """One row that a rule has written or deleted."""

    tap: WriteTap
    key: Row
    changes: bool
    """Whether the table was different before.  For `<=`, it is too late to tell."""

    @property
    def is_blind(self) -> bool:
        """Whether the row replaces the old one without a look at it."""
        rule = self.tap.rule
        return rule.op == "<+-" and all(atom.collection != rule.head for atom in atoms_of(rule))


def taps_of(program: ir.Program) -> list[WriteTap]:
    """Return a tap for each rule that writes a table without lattices for an event."""
    tables = {
        collection.name: collection
        for collection in program.collections
        if collection.kind == "table"
    }
    return [
        WriteTap(f"-tap.{rule.name}", rule, table)
        for rule in program.rules
        if (table := tables.get(rule.head)) and is_ephemeral(program, rule)
        if ir.Wild() not in rule.args
        if not any(isinstance(column.type, ir.Lattice) for column in table.columns)
    ]


def add_taps(program: ir.Program, taps: Sequence[WriteTap]) -> ir.Program:
    """Return a program with its taps."""
    views = (
        ir.Collection(
            name, "scratch", tuple(replace(column, key=False) for column in table.columns)
        )
        for name, _, table in taps
    )
    rules = (replace(rule, name=name, head=name, op="<=") for name, rule, _ in taps)
    return replace(
        program, collections=(*program.collections, *views), rules=(*program.rules, *rules)
    )


def writes_in(evaluator: Evaluator, taps: Sequence[WriteTap]) -> Iterator[ObservedWrite]:
    """Yield the writes of the last tick."""
    for tap in taps:
        if not evaluator.count(tap.name):
            continue
        held = set(evaluator.contents(tap.table.name))
        for row in evaluator.contents(tap.name):
            yield ObservedWrite(
                tap, row_key(tap.table, row), (row in held) == (tap.rule.op == "<-")
            )


def row_key(table: ir.Collection, row: Row) -> Row:
    """Return the key of a row.  Without a declared key, that is the whole row."""
    return row[: sum(column.key for column in table.columns) or None]
