"""Gives snapshots without holding up the replica.

The rules of `programs/log/snapshots.py` derive, sort and keep a whole snapshot in one tick.  That
takes seconds for a million rows.  So a node runs other rules in their place:

1. When a replica wants a snapshot, the log applies nothing until the node has copied the tables.
   The engine copies only their words, which is quick.  Then the log goes on.
2. When the taker asks for a block, the node reads that many rows of the copy, and inserts them.
   The program's own rules make parts of them, which leave at once.

This serves each rule for `part` that reads one table.  Other parts are derived as before.
"""

from __future__ import annotations

import pickle
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field, replace
from itertools import chain, islice
from sys import maxsize
from typing import Any

from bloomish import ir
from bloomish.checks.ephemeral import is_volatile
from bloomish.programs.log.interface import (
    BLOCK,
    BUSY,
    COPYING,
    GIVING,
    KEPT_PARTS,
    MORE,
    PART,
    PIECE,
    REACHES,
    TAKING,
)
from bloomish.runtime.evaluate.evaluator import Evaluator, Row
from bloomish.runtime.evaluate.selection import Selection
from bloomish.runtime.node.replica.membership import log_prefixes, present_in_logs

COPIED, SERVED, NUMBERS = "-copied", "-served", "-numbers"
"""Inputs: the tables are copied; a block goes to a taker; the numbers of its rows."""
SOURCE = "-source"
"""Begins the name of an input for rows of the copy.  It ends with the name of their table."""
ASKED, MADE = "-asked", "-made"
"""The blocks that takers wait for, and the parts that were made of this tick's rows."""
NO_PART = ("",)
"""Stands for a row that a condition of its rule leaves out.  Takers ignore it."""

INT, ANY, ADDRESS = ir.Plain("int"), ir.Plain("Any"), ir.Plain("Address")
WILD = ir.Wild()


def giving_in_steps(program: ir.Program) -> ir.Program:
    """Return the program with which a replica gives snapshots with the help of `Snapshots`."""
    declared = {one.name: one for one in program.collections}
    for log in log_prefixes(program):
        # In earlier releases, a taker could not tell two copies of the same state apart.
        piece = declared.get(log + PIECE)
        if piece is not None and any(column.name == "copy" for column in piece.columns):
            program = _in_steps(program, log)
    return program


def _in_steps(program: ir.Program, log: str) -> ir.Program:
    declared = {one.name: one for one in program.collections}
    taker, reached, rows, copy, block, number, row = map(
        ir.Var, "taker reached rows copy block -number row".split()
    )
    collections: list[ir.Collection] = []
    rules: list[ir.Rule] = []

    def declare(name: str, kind: ir.Kind, *columns: ir.Column, **plain: ir.Type) -> None:
        named = (ir.Column(column, type_) for column, type_ in plain.items())
        collections.append(ir.Collection(log + name, kind, (*columns, *named)))

    def atom(name: str, *args: ir.Expr, negated: bool = False) -> ir.Atom:
        return ir.Atom(log + name, args, negated=negated)

    def rule(head: ir.Atom, op: ir.Operator, *body: ir.Literal) -> None:
        rules.append(ir.Rule(f"{log}-giving_{len(rules)}", head.collection, head.args, op, body))

    def source(table: str, args: Sequence[ir.Expr]) -> ir.Atom:
        name = f"{SOURCE} {len(collections)} {table}"
        kept = (ir.Column(f"c{n}", one.type) for n, one in enumerate(declared[table].columns))
        declare(name, "input", ir.Column("number", INT, key=True), *kept)
        return atom(name, number, *args)

    declare(COPIED, "input", reached=declared[log + REACHES].columns[0].type, rows=INT)
    declare(SERVED, "input", taker=ADDRESS, copy=ir.Plain("str"), block=INT)
    declare(NUMBERS, "input", block=INT, number=INT)
    declare(ASKED, "table", taker=ADDRESS, block=INT)
    declare(MADE, "scratch", number=INT, row=ANY)
    giving, asked = atom(GIVING, WILD, reached, WILD), atom(ASKED, taker, block)
    rule(atom(COPYING, taker), "<+", atom(COPYING, taker), atom(COPIED, WILD, WILD, negated=True))
    rule(atom(GIVING, ir.Const(0), reached, rows), "<+", atom(COPIED, reached, rows))
    rule(asked, "<=", atom(MORE, WILD, taker, reached, block), giving)
    rule(asked, "<-", asked, atom(SERVED, taker, WILD, block))
    served = (atom(SERVED, taker, copy, block), atom(NUMBERS, block, number), giving)
    sent = next(one.args[4] for one in program.rules if one.head == log + PIECE)
    for part, made in (
        # The rules of earlier releases do not mark the sets in a row.
        (replace(sent, args=(row,)) if isinstance(sent, ir.Call) else row, atom(MADE, number, row)),
        (ir.Const(NO_PART), atom(MADE, number, WILD, negated=True)),
    ):
        rule(atom(PIECE, taker, reached, block, number, part, copy), "<~", *served, made)
    rule(atom(MADE, number, row), "<=", source(log + PART, (row,)))

    parts = {log + PART, *(read for head, read in _forwarded(program) if head == log + PART)}
    copying = {log + COPYING, *(head for head, r in _forwarded(program) if r == log + COPYING)}
    for old in program.rules:
        others = [x for x in old.body if not isinstance(x, ir.Atom) or x.collection not in copying]
        tests = [x for x in others if isinstance(x, ir.Condition)]
        match [x for x in others if not isinstance(x, ir.Condition)]:
            case [ir.Atom(table, args, False)] if (
                old.head in parts
                and declared[table].kind == "table"
                and [x.args for x in old.body if isinstance(x, ir.Atom) and x not in others]
                == [(WILD,)]
                and not (isinstance(old.args[0], ir.Aggregate) or is_volatile(old))
            ):
                body: tuple[ir.Literal, ...] = (source(table, args), *tests)
                rules.append(replace(old, head=log + MADE, args=(number, *old.args), body=body))
            case _ if (old.head.removeprefix(log), old.op) not in _REPLACED or (
                not old.head.startswith(log)
            ):
                rules.append(old)
    return replace(program, collections=(*program.collections, *collections), rules=tuple(rules))


_REPLACED = ((GIVING, "<+"), (KEPT_PARTS, "<+"), (PIECE, "<~"))


def _forwarded(program: ir.Program) -> Iterator[tuple[str, str]]:
    """Yield the head and the body of each rule that only passes rows on."""
    for rule in program.rules:
        match rule.body:
            case (ir.Atom(read, args, False),) if rule.op == "<=" and args == rule.args:
                yield rule.head, read


def copied_tables(program: ir.Program) -> set[str]:
    """Return the tables that a program of `giving_in_steps` copies for its snapshots."""
    return {_table_of(one.name) for one in program.collections if f"{SOURCE} " in one.name}


def _table_of(source: str) -> str:
    return source.split(" ", 2)[2]


@dataclass
class _Copy:
    """The tables of a replica at one moment.  A row comes with the input that it belongs in."""

    name: str
    unread: Iterator[tuple[str, Row]]
    blocks: list[bytes] = field(default_factory=list)
    """What was read, for a taker that asks again.  As bytes, it costs the collector no time."""

    def block(self, number: int) -> list[tuple[str, Row]]:
        while len(self.blocks) <= number and (rows := list(islice(self.unread, BLOCK))):
            self.blocks.append(pickle.dumps(rows))
        return pickle.loads(self.blocks[number]) if 0 <= number < len(self.blocks) else []


class Snapshots:
    """The snapshots of one node.  `stream` is a name that no earlier start has had."""

    def __init__(self, evaluator: Evaluator, stream: str) -> None:
        self._evaluator = evaluator
        self._name, self._made = stream, 0
        names = [one.name for one in evaluator.program.collections]
        self._sources = {
            log: [name for name in names if name.startswith(log + SOURCE)]
            for log in (name.removesuffix(COPIED) for name in names if name.endswith(COPIED))
        }
        self._copies: dict[str, _Copy] = {}
        self._taking, self._was_taking = present_in_logs(evaluator.program, TAKING), False
        giving = [log + name for log in self._sources for name in (COPYING, GIVING)]
        self.signals = giving + self._taking
        """The methods have work only while one of these has rows, and once more afterwards."""

    def has_stopped_taking(self) -> bool:
        """Return whether the node has finished a snapshot since the last call, or given it up."""
        was_taking = self._was_taking
        self._was_taking = any(map(self._evaluator.count, self._taking))
        return was_taking and not self._was_taking

    def serve(self) -> bool:
        """Do what the last tick asks for.  Return whether that has brought rows for another."""
        count, inserted = self._evaluator.count, False
        for log in self._sources:
            if count(log + COPYING):
                if not count(log + COPIED) and not count(log + BUSY):
                    self._copy(log)
                    inserted = True
            elif log in self._copies:
                if not count(log + GIVING):
                    del self._copies[log]
                elif not count(log + SERVED):
                    for taker, block in self._evaluator.contents(log + ASKED):
                        self._send(log, taker, block)
                        inserted = True
                else:
                    inserted = True  # the next tick shows who still waits
        return inserted

    def _copy(self, log: str) -> None:
        evaluator, sources = self._evaluator, self._sources[log]
        tables = [_table_of(name) for name in sources]
        steps = evaluator.select([Selection(table) for table in tables], maxsize)
        rows = (
            (source, row)
            for source, found in zip(sources, steps, strict=True)
            for row in chain.from_iterable(found)
        )
        self._made += 1
        self._copies[log] = _Copy(f"{self._name} {self._made}", rows)
        ((reached,),) = evaluator.contents(log + REACHES)
        evaluator.insert(log + COPIED, [(reached, sum(map(evaluator.count, tables)))])

    def _send(self, log: str, taker: object, block: Any) -> None:
        copy, insert = self._copies[log], self._evaluator.insert
        insert(log + SERVED, [(taker, copy.name, block)])
        for number, (source, row) in enumerate(copy.block(block), block * BLOCK):
            insert(log + NUMBERS, [(block, number)])
            insert(source, [(number, *row)])
