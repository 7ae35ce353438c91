"""Keeps files compiling that embed a copy of the first version of the log protocol.

`bloomish coordinate -o` of earlier releases printed such files.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from importlib import import_module
from typing import TYPE_CHECKING, Any

from bloomish import ir
from bloomish.deprecated import warn

if TYPE_CHECKING:
    from bloomish.notation.elaborate import Compiled

INT = ir.Plain("int")
OLD_BALLOT = ir.Lattice("Max", (ir.TupleOf((INT, ir.Plain("Address"))),))
"""The type of `promised` before ballots had an epoch."""
_AGAIN = "print the program again, with `bloomish coordinate -o`"


def repaired(made: Compiled, new: Sequence[ir.Rule]) -> tuple[Compiled, Sequence[ir.Rule]]:
    """Return a program and its `new` rules, adapted if they contain the old log protocol."""
    types = {
        (c.name, column.name): column.type for c in made.program.collections for column in c.columns
    }
    if types.get(("promised", "ballot")) == OLD_BALLOT:
        made = _with_old_ballots(made)
    if ("skip", "rule") in types and any(guard.ordered for guard in made.program.guards):
        made = replace(made, program=_skipping_ranks(made.program))
        names = {rule.name for rule in new}
        new = [rule for rule in made.program.rules if rule.name in names]
    return made, new


def _with_old_ballots(made: Compiled) -> Compiled:
    """Replace the functions that the copy imports from Multi-Paxos.

    The replacements work on the copy's own form of ballots.
    """
    library, old = (
        import_module(f"bloomish.{m}") for m in ("programs.log.paxos", "deprecated.paxos")
    )
    pythons = dict(made.externals.functions)
    declared = []
    for one in made.program.functions:
        if one.name in old.__all__ and pythons[one.name] is getattr(library, one.name).__wrapped__:
            warn(f"`{one.name}` for ballots without an epoch", _AGAIN)
            function = getattr(old, one.name)
            one = function._decl
            pythons[one.name] = function.__wrapped__
        declared.append(one)
    program = replace(made.program, functions=tuple(declared))
    return replace(made, program=program, externals=replace(made.externals, functions=pythons))


def _skipping_ranks(program: ir.Program) -> ir.Program:
    """Give `skip` the columns that a node inserts now.  The copy only asks whether it has a row."""

    def literal(one: Any) -> Any:
        is_skip = isinstance(one, ir.Atom) and one.collection == "skip"
        return replace(one, args=(ir.Wild(), ir.Wild())) if is_skip else one

    warn("`skip = input(rule=str)` in a log", _AGAIN)
    columns = (ir.Column("start", INT), ir.Column("end", INT))
    return replace(
        program,
        collections=tuple(
            replace(one, columns=columns) if one.name == "skip" else one
            for one in program.collections
        ),
        rules=tuple(replace(one, body=tuple(map(literal, one.body))) for one in program.rules),
    )
