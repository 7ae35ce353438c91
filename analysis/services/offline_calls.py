"""Which calls a replica answers alone.

A proof makes an operation free.  But until the log has a free call, one disk holds it, and a
replica that is cut off may have rows of any age.  So a replica answers alone only where the author
says so.  All other operations wait for the log, and all other queries see recent rows.

Before the word `offline`, a replica answered all free operations and all queries alone.  A stored
service from that time *keeps* these calls, until its rules are edited.
"""

from collections.abc import Iterator, Set

from bloomish import ir
from bloomish.analysis.services.escrow_bounds import escrow_counters
from bloomish.analysis.services.stale_reads import collections_read, stale_reads
from bloomish.ir.diagnostics import Diagnostic
from bloomish.ir.errors import Message
from bloomish.ir.migrations import service_rules_digest
from bloomish.ir.service_structure import Written

WAITS = "waits for the log; `offline=True` answers at once, but a lost disk can lose the call"
"""What a report says about a free operation that a replica does not answer alone."""


def is_offline(service: Written, call: str) -> bool:
    """Return whether the author lets a replica answer a query, or a free operation, alone."""
    declared = service.operations[call]
    if service.service.offline or declared.offline or declared.late or stale_reads(service, call):
        return True
    own = service.operation_rules(call)
    read = (table for name in collections_read(own, own) for table in service.base_tables(name))
    return not escrow_counters(service).isdisjoint(read)


def kept_calls(service: Written, free: Set[str]) -> list[str]:
    """Return those of the `free` operations whose author has not asked for early answers."""
    return sorted(name for name in free if not is_offline(service, name))


def bounded_queries(service: Written, free: Set[str]) -> list[str]:
    """Return the queries with the default bound, if a replica answers the `free` calls alone."""
    queries = (name for name, one in service.operations.items() if one.kind == "query")
    return [] if kept_calls(service, free) else [q for q in queries if not is_offline(service, q)]


def _kept_calls_of(program: ir.Program) -> list[str]:
    """Return the `kept_calls` of a compiled service."""
    if (service := program.service) is None or service.source is None:
        return []
    return kept_calls(Written(service.source), {*service.free} - {*service.escrow})


def has_kept_calls(program: ir.Program) -> bool:
    """Return whether a program is a compiled service that keeps calls."""
    return bool(_kept_calls_of(program))


def unchosen_calls(old: ir.Program, new: ir.Program) -> Iterator[str]:
    """Yield a problem if an edit would order kept calls, although their author has not chosen."""
    if new.service is None or service_rules_digest(old) == service_rules_digest(new):
        return
    chosen = {*new.service.free} | {
        one.name for one in new.service.operations if one.ordered or one.offline
    }
    present = {one.name for one in new.service.operations}
    names = [name for name in _kept_calls_of(old) if name in present - chosen]
    if names and not new.service.offline:
        yield Message(
            f"a replica answers {', '.join(names)} alone, and this version would wait for the log",
            "declare each with `offline=True` to keep that, or with `ordered=True` to wait. "
            f"`class {new.name}(Service, offline=True)` keeps all calls as they are",
        )


def not_free_errors(service: Written, early: Set[str]) -> Iterator[Diagnostic]:
    """Yield an error for each call with `offline=True` that no replica can answer alone.

    `early` has the operations of the classes free and escrow.
    """
    is_split = service.service.partition is not None
    for name, declared in service.operations.items():
        if declared.offline and name not in early and (is_split or declared.kind != "query"):
            why = "each call of a partitioned service" if is_split else "it is not free, so it"
            yield Diagnostic(
                "not-offline",
                service.collections[name].span,
                f"`{name}` is declared with `offline=True`, but {why} waits for the log",
                "remove `offline=True`"
                + f", or make it free: `check` with `--why {name}` says how" * (not is_split),
            )
