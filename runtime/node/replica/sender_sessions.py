"""Gives a node's senders a new session if its disk is empty, and new numbers otherwise.

A log recognises a repeated command by its session and its number: see `programs/log/ordering.py`. A
node with an empty disk numbers from 0 again, so it needs a session that the log has never seen.

A disk may also be an older copy.  So at each later start, the numbers jump to the time in
microseconds.  No sender uses more than one number per microsecond, so no number is reused.  Rules
outside the log can ask whether the disk may be an older copy: see `Doubt` in
`programs/state/shared.py`.

The counters of an atomic commit jump in the same way, at every start.  Otherwise the coordinator
would take a new transaction for an old one, and the participants a new ticket for a closed one.
"""

from dataclasses import replace

from bloomish import ir
from bloomish.programs.log.interface import (
    ABSTAINS,
    OUTSTANDING,
    RESERVED,
    SESSION,
    STARTED,
    session_of,
)
from bloomish.runtime.evaluate.evaluator import Evaluator
from bloomish.runtime.node.replica.log_discovery import log_collections_named

NEW_SESSION = "-new_session"
"""The input that receives the session before the first tick.  No user's collection can have this
name."""
FIRST_NUMBER = "-first_number"
"""The input that gets the least number that the senders may use."""
FIRST_TRANSACTION = "-first_transaction"
"""The input that gets the least value of the counters of atomic commits."""
BEGIN = "Transactions.begin"
"""The end of a wire name that each module of `programs/protocols/transactions.py` has."""
DOUBT = (ir.Column("may_be_an_older_copy", ir.Plain("bool")),)
"""The columns of a scratch that has a row while the disk may be an older copy."""


def sender_prefixes(program: ir.Program) -> list[str]:
    """Return the prefixes of the modules that send commands to a log."""
    names = {collection.name for collection in program.collections}
    outboxes = (name for name in names if name.rpartition(".")[2] == OUTSTANDING)
    prefixes = (name.removesuffix(OUTSTANDING) for name in outboxes)
    return sorted(prefix for prefix in prefixes if prefix + RESERVED in names)


def session_tables(program: ir.Program) -> list[str]:
    """Return the tables that hold the session.  Stored rules may have none."""
    names = {collection.name for collection in program.collections}
    return [prefix + SESSION for prefix in sender_prefixes(program) if prefix + SESSION in names]


def transaction_paths(program: ir.Program) -> list[str]:
    """Return the prefix of each module for atomic commits."""
    channels = (channel.name for channel in program.collections if channel.wire.endswith(BEGIN))
    return [name.removesuffix("begin") for name in channels]


def transaction_counters(program: ir.Program) -> list[str]:
    """Return the tables from which submitters and coordinators number their transactions."""
    names = {path + name for path in transaction_paths(program) for name in ("next_number", "life")}
    return [table.name for table in program.collections if table.name in names and table.durable]


def add_session_inputs(program: ir.Program) -> ir.Program:
    """Return the program with the inputs that its senders and its atomic commits need."""
    if counters := transaction_counters(program):
        number = ir.Column("number", ir.Plain("int"))
        program = _add_input(program, FIRST_TRANSACTION, number, counters)
    tables = session_tables(program)
    if not tables:
        return program
    program = _add_input(program, NEW_SESSION, ir.Column("session", ir.Plain("Address")), tables)
    reserved = [prefix + RESERVED for prefix in sender_prefixes(program)]
    return _add_input(program, FIRST_NUMBER, ir.Column("number", ir.Plain("int")), reserved)


def _add_input(program: ir.Program, name: str, column: ir.Column, tables: list[str]) -> ir.Program:
    """Return the program with an input whose rows go into these tables."""
    given = ir.Collection(name, "input", (column,))
    row = (ir.Var(column.name),)
    rules = (ir.Rule(f"-{table}", table, row, "<=", (ir.Atom(name, row),)) for table in tables)
    return replace(
        program, collections=(*program.collections, given), rules=(*program.rules, *rules)
    )


def add_stale_disk_rules(program: ir.Program) -> ir.Program:
    """Add the rules by which the logs tell a program that its disk may be an older copy."""
    rules = (
        ir.Rule(
            f"-{collection.name}-{log}",
            collection.name,
            (ir.Const(True),),
            "<=",
            (ir.Atom(log, (ir.Wild(),)),),
        )
        for collection in program.collections
        if collection.kind == "scratch" and collection.columns == DOUBT
        for log in log_collections_named(program, ABSTAINS)
    )
    return replace(program, rules=(*program.rules, *rules))


def insert_start_rows(program: ir.Program, evaluator: Evaluator, now: float, new_disk: str) -> None:
    """Tell the senders and the logs of a node that it starts.

    `new_disk` is a name that no other disk has, or "" if the disk is not empty.
    """
    start = int(now * 1e6)
    if session_tables(program) and new_disk:
        evaluator.insert(NEW_SESSION, [(session_of(evaluator.node, new_disk, now),)])
    elif session_tables(program):
        evaluator.insert(FIRST_NUMBER, [(start,)])
    if transaction_counters(program):
        evaluator.insert(FIRST_TRANSACTION, [(start,)])
    for name in log_collections_named(program, STARTED):
        evaluator.insert(name, [(start, bool(new_disk))])
