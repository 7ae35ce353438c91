"""Gives the senders of a node a new session when its disk is empty.

A log recognises a repeated command by its session and its number: see `programs/log/ordering.py`. A
node with an empty disk numbers from 0 again, so it needs a session that the log has never seen.
"""

from __future__ import annotations

from dataclasses import replace

from bloomish import ir
from bloomish.programs.log.interface import OUTSTANDING, RESERVED, SESSION

NEW_SESSION = "-new_session"
"""The input that gets the session before the first tick.  No other collection is named so."""


def senders(program: ir.Program) -> list[str]:
    """Return the prefixes of the modules that send commands to a log."""
    names = {collection.name for collection in program.collections}
    outboxes = (name for name in names if name.rpartition(".")[2] == OUTSTANDING)
    prefixes = (name.removesuffix(OUTSTANDING) for name in outboxes)
    return sorted(prefix for prefix in prefixes if prefix + RESERVED in names)


def session_tables(program: ir.Program) -> list[str]:
    """Return the tables that hold the session.  The senders of older releases have none."""
    names = {collection.name for collection in program.collections}
    return [one + SESSION for one in senders(program) if one + SESSION in names]


def with_sessions(program: ir.Program) -> ir.Program:
    """Return the program with the input `NEW_SESSION`, if it has a sender."""
    tables, row = session_tables(program), (ir.Var("session"),)
    if not tables:
        return program
    given = ir.Collection(NEW_SESSION, "input", (ir.Column("session", ir.Plain("Address")),))
    rules = (ir.Rule(f"-{name}", name, row, "<=", (ir.Atom(NEW_SESSION, row),)) for name in tables)
    return replace(
        program, collections=(*program.collections, given), rules=(*program.rules, *rules)
    )
