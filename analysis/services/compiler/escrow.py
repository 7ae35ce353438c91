"""Tells the protocol of escrow which counters a call lowers.

A new replica has no rights.  When one of its calls lowers a key through the log, it gets a share of
the amount that the others do not hold.  It gives back the rights that it has not used for 10
seconds.  If a call needs the rights of other replicas, they give them back, and for the next 10
seconds all calls for that key use the log.  An upgrade, a restore, or an operator's change of the
counter clears all rights.
"""

from collections.abc import Iterable
from collections.abc import Set as AbstractSet
from dataclasses import replace

from bloomish import ir
from bloomish.analysis.services.compiler.program_builder import (
    CALL,
    ProgramBuilder,
    make_atom,
    protocol_collection_name,
)
from bloomish.analysis.services.compiler.write_rules import TableWrites
from bloomish.analysis.services.escrow_bounds import escrow_counters
from bloomish.ir.service_structure import Written


def with_escrow(program: ir.Program, operations: AbstractSet[str]) -> ir.Program:
    """Return a compiled service with facts that give `operations` the class escrow."""
    assert program.service is not None
    names = tuple(sorted(operations))
    facts = (
        [ir.Facts(protocol_collection_name("escrowed"), tuple((name,) for name in names))]
        if names
        else []
    )
    service = replace(program.service, escrow=names)
    return replace(program, service=service, facts=(*program.facts, *facts))


def escrowed_counters(service: Written, operations: AbstractSet[str]) -> frozenset[str]:
    """Return the counters to which replicas hold rights."""
    writes = (
        service.table_write_of_rule(rule)
        for name in operations
        for rule in service.operation_rules(name)
    )
    return escrow_counters(service).intersection(table for table, _ in filter(None, writes))


def add_spending_rules(
    out: ProgramBuilder, writes: Iterable[TableWrites], counters: AbstractSet[str], early: bool
) -> None:
    """Add the rules that report how much each call takes from the escrow counters.

    `early` says whether the calls are answered early, or run in the log.
    """
    for table_writes in writes:
        if table_writes.table in counters:
            amount, left, body = table_writes.counter_decrement()
            key = ir.TupleExpr((ir.Const(table_writes.table), *table_writes.key))
            name, value = ("wanted_amount", amount) if early else ("lowered_value", left)
            out.add_rule(make_atom(protocol_collection_name(name), CALL, key, value), *body)
