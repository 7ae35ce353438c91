"""When a node must take an empty tick before it sleeps.

Most rules derive no more without a message than with it.  This one does:

    late(k) <= seen(k) & notin(put(_, k))

So a node that had a row in `put` takes another tick.  That also holds if `seen` has only what `<+`
has left for the next tick.  A node sleeps only if an empty tick would do nothing.
"""

from collections.abc import Iterable

from bloomish import ir
from bloomish.checks.ephemeral_collections import SOURCES, ephemeral_collections
from bloomish.ir.variable_binding import is_positive


def rules_needing_empty_tick(program: ir.Program) -> dict[str, frozenset[str] | None]:
    """Return the rules that may derive more in an empty tick, each with a set of events.

    These are the events whose absence the rule can notice, such as those that it negates.

    A rule has None instead of events if no row shows that the empty tick is due.  The rules of
    protocols have None too, because they wake their node themselves.  The nodes of a Dedalus
    program take every tick.
    """
    ephemeral = ephemeral_collections(program) if program.notation != "dedalus" else frozenset()
    scopes = tuple(f"{guard.scope}." if guard.scope else "" for guard in program.guards)
    collections = {collection.name: collection for collection in program.collections}
    makers: dict[str, list[ir.Rule]] = {name: [] for name in ephemeral}
    for rule in program.rules:
        if rule.head in ephemeral and rule.op != "<~":
            makers[rule.head].append(rule)
    if not ephemeral:
        return {}
    sudden = filled_only_by_arrivals(program, "<=")  # empty in each tick without arrivals
    events = filled_only_by_arrivals(program, "<=", "<+")  # empty a few ticks after the last one

    def behind(names: list[str]) -> frozenset[str] | None:
        for name in names:
            rules = [] if name in events else makers[name]
            if name.startswith(scopes) or any(rule.op != "<=" for rule in rules):
                return None
            if name not in events and collections[name].kind in SOURCES:
                return None
            read = (atom.collection for rule in rules for atom in rule.body if is_positive(atom))
            names += [
                read_name
                for read_name in dict.fromkeys(read)
                if read_name in ephemeral and read_name not in names
            ]
        return frozenset(events.intersection(names))

    waiting = {}
    for rule in program.rules:
        totals = any(isinstance(arg, ir.Aggregate) for arg in rule.args)
        missed = [
            atom.collection
            for atom in rule.body
            if isinstance(atom, ir.Atom) and atom.collection in ephemeral
            if atom.negated or totals or _has_lattice_column(collections[atom.collection])
        ]
        if missed and not _reads_any_positively(rule, sudden):
            waiting[rule.name] = None if rule.head.startswith(scopes) else behind(missed)
    return waiting


def filled_only_by_arrivals(program: ir.Program, *ops: str, given: Iterable[str] = ()) -> set[str]:
    """Return the collections that only arrivals and the `given` ones fill, by rules with `ops`."""
    unsure = ephemeral_collections(program).difference(facts.collection for facts in program.facts)
    makers: dict[str, list[ir.Rule]] = {name: [] for name in unsure}
    for rule in program.rules:
        if rule.head in unsure and rule.op != "<~":
            makers[rule.head].append(rule)
    names = {*given}
    while found := {
        name
        for name in unsure - names
        if all(rule.op in ops and _reads_any_positively(rule, names) for rule in makers[name])
    }:
        names |= found
    return names


def events_forcing_tick(program: ir.Program) -> tuple[str, ...]:
    """Return the collections whose rows make a node take another tick."""
    return tuple(
        sorted(
            {name for names in rules_needing_empty_tick(program).values() for name in names or ()}
        )
    )


def _reads_any_positively(rule: ir.Rule, names: set[str]) -> bool:
    return any(is_positive(atom) and atom.collection in names for atom in rule.body)


def _has_lattice_column(collection: ir.Collection) -> bool:
    return any(isinstance(column.type, ir.Lattice) for column in collection.columns)
