"""The core: rules that are monotone by their form (CALM).  It needs no solver.

A *positive* rule deletes nothing, reads no clock, and negates only rows that cannot change any
more.  It uses lattice values only in monotone ways.  It reads either one *passing* collection,
whose rows last for one tick, or several collections that keep their rows.  Whatever is not listed
here is not positive.
"""

from collections.abc import Mapping
from contextlib import suppress
from typing import NamedTuple, cast

from bloomish import ir
from bloomish.analysis.proofs.column_casts import is_order_preserving_cast
from bloomish.analysis.proofs.normal_form import REMOVING, NormalRole, Place
from bloomish.analysis.proofs.protocol_promises import Promise
from bloomish.checks.ephemeral_collections import is_volatile
from bloomish.checks.expression_types import TypeMismatch
from bloomish.checks.monotonicity import MonotonicityChecker, Uncertainty, lattice_positions
from bloomish.ir.errors import ProgramError
from bloomish.ir.variable_binding import UnboundVariables, is_positive
from bloomish.ir.walk import atoms_of, group_by_columns, mentions, uses_choose, walk_expressions


class MonotoneRule(NamedTuple):
    """A monotone rule: it derives more rows as the places in `reads` grow, if `promises` hold.

    `joins` says that the rule joins a one-tick row with a row that may come in another tick.  Such
    a rule is monotone, but not positive.
    """

    reads: tuple[Place, ...]
    promises: frozenset[Promise]
    joins: bool


class NotMonotone(Exception):
    """A rule is not monotone: it may derive less when its inputs grow."""


def as_monotone_rule(role: NormalRole, rule: ir.Rule) -> MonotoneRule | None:
    """Return the shape of a rule, or None if it is not monotone by its form."""
    if id(rule) not in role.known:
        role.known[id(rule)] = None, rule  # a shape that depends on itself is None
        with suppress(NotMonotone, UnboundVariables, ProgramError, TypeMismatch):
            role.known[id(rule)] = _require_monotone_rule(role, rule), rule
    return cast("MonotoneRule | None", role.known[id(rule)][0])


def monotone_rules_of(place: Place) -> list[MonotoneRule] | None:
    """Return the shapes of the rules of a place, or None if one of them is not monotone."""
    found = [
        rule_shape for rule in place.rules if (rule_shape := as_monotone_rule(place.role, rule))
    ]
    return found if len(found) == len(place.rules) and not place.opaque else None


def _require_monotone_rule(role: NormalRole, rule: ir.Rule) -> MonotoneRule:
    """Return the shape of a rule; raise NotMonotone."""
    places = role.places
    if rule.op in REMOVING or is_volatile(rule) or places[rule.head].opaque:
        raise NotMonotone
    grouped = any(isinstance(arg, ir.Aggregate) for arg in rule.args)
    group = [rule.args[i] for i in group_by_columns(rule.args)] if grouped else None
    atoms = (atom for atom in atoms_of(rule) if not places[atom.collection].constant)
    found = [(atom, _completeness_evidence(role, rule, atom, group)) for atom in atoms]
    changing = [atom for atom, sealed in found if sealed is None]
    passing = [atom for atom in changing if places[atom.collection].passing]
    timers = [atom for atom in passing if places[atom.collection].kind == "periodic"]
    if any(atom.negated for atom in changing) or not all(
        is_ignored(rule, timer.args[0]) for timer in timers
    ):
        raise NotMonotone
    reads: list[Place] = []
    for atom, seal_shape in found:
        reads += seal_shape.reads if seal_shape else [places[atom.collection]]
    promises = {promise for _, sealed in found if sealed for promise in sealed.promises}
    is_linear = not changing or _check_monotone_in(role, rule, changing, promises)
    repeated = len(passing) == 1 and (timers or not grouped)
    repeated = repeated and _repeats_on_timer(places[passing[0].collection], promises)
    alone = sum(not atom.negated for atom, _ in found) == 1 and is_linear
    return MonotoneRule(
        tuple(reads), frozenset(promises), bool(passing) and not (repeated or alone)
    )


def _check_monotone_in(
    role: NormalRole, rule: ir.Rule, changing: list[ir.Atom], promises: set[Promise]
) -> bool:
    """Check that a rule is monotone in the atoms `changing`, or raise NotMonotone.

    This covers their lattice values, and the aggregates over them.  Return whether two one-tick
    rows give the same result in separate ticks as in the same tick.
    """
    checker = role.checker
    head = role.places[rule.head].collection
    read = lattice_positions(checker.schema, rule, {atom.collection for atom in changing})
    positions = {at: lattice for at, lattice in read.items() if rule.body[at[0]] in changing}
    found = MonotonicityChecker(checker, rule, positions, head.columns)
    counts = False
    if found.objections:
        raise NotMonotone
    for arg, column in zip(rule.args, head.columns, strict=True):
        if not isinstance(arg, ir.Aggregate):
            continue
        if not found.is_monotone_aggregate(arg, column.type, Uncertainty.NONE):
            raise NotMonotone
        if arg.kind.counts:
            counts = True
        elif arg.value and not is_order_preserving_cast(
            checker.type_of(arg.value, checker.infer_variable_types(rule)), column.type
        ):
            raise NotMonotone  # the column would pick another value than the aggregate
    promises.update(found.marks, [head] if found.mixes else [])
    return not counts and not found.cells_needing_full_merge(found.cells.keys())


def _repeats_on_timer(place: Place, promises: set[Promise]) -> bool:
    """Return whether a passing place shows each of its rows again whenever a timer fires."""
    found = None if place.arrives or place.cells else monotone_rules_of(place)
    if found is None or any(rule.op != "<=" for rule in place.rules):
        return place.kind == "periodic"
    promises.update(*(rule_shape.promises for rule_shape in found))
    reads = (read for rule_shape in found for read in rule_shape.reads)
    is_preserved = all(
        read.kind == "periodic" or (read.table and not read.loses_rows) for read in reads
    )
    return is_preserved and not any(rule_shape.joins for rule_shape in found)


def _completeness_evidence(
    role: NormalRole, rule: ir.Rule, atom: ir.Atom, group: list[ir.HeadArg] | None
) -> MonotoneRule | None:
    """Return the places and promises which show that no more rows can match `atom`, or None.

    If the rule has aggregates, the atom's rows must be complete for the whole `group`.
    """
    place = role.places[atom.collection]
    seen: set[tuple[Place, str]] = set()

    def is_fixed(arg: ir.Expr) -> bool:
        """Return whether an argument has one value for each group."""
        named = isinstance(arg, ir.Var) and (group is None or arg in group)
        return named or isinstance(arg, ir.Const)

    def is_complete(place: Place, fixed: Mapping[int, ir.Expr]) -> bool:
        """Return whether the rows that match `fixed` are derived from sealed rows alone.

        `fixed` maps the index of a column to its value.
        """
        if place.constant or (place, repr(fixed)) in seen:
            return True
        seen.add((place, repr(fixed)))
        names = [column.name for column in place.collection.columns]
        for guard, (rows, complete, _) in waits:
            columns = complete.collection.columns if place in (rows, complete) else None
            own = columns is not None and tuple(
                fixed.get(names.index(column.name)) for column in columns
            )
            if repr(own) == repr(guard.args):  # compare texts, because `Const(1) == Const(True)`
                return True
        found = monotone_rules_of(place) if place.table and not place.arrives else None
        copies = found is not None and all(
            read.table for rule_shape in found for read in rule_shape.reads
        )
        if not (place.is_view or copies) or any(rule.op != "<=" for rule in place.rules):
            return False
        for rule in place.rules:
            known = {rule.args[i]: fixed[i] for i in group_by_columns(rule.args) if i in fixed}
            for atom, below in zip(atoms_of(rule), role.read(rule), strict=True):
                args = ((i, atom.args[i]) for i in below.plain)
                inner = {
                    i: known[arg] if isinstance(arg, ir.Var) else arg
                    for i, arg in args
                    if isinstance(arg, ir.Const) or (isinstance(arg, ir.Var) and arg in known)
                }
                if not is_complete(below, inner):
                    return False
        return True

    if atom.negated or group is not None:
        for assumption in role.written.assumptions:
            seals_place = assumption.kind == "sealed" and assumption.collection == place.name
            if seals_place and not place.passing:
                columns = zip(place.collection.columns, atom.args, strict=True)
                if all(is_fixed(arg) for column, arg in columns if column.name in assumption.key):
                    return MonotoneRule((place,), frozenset([assumption]), False)
    waits = [
        (guard, seal)
        for seal in role.seals
        for guard in rule.body
        if is_positive(guard) and guard.collection == seal[1].name
        if all(map(is_fixed, guard.args)) and not (seal[0].passing or seal[1].passing)
    ]
    if waits and is_complete(place, {i: atom.args[i] for i in place.plain}):
        reads = tuple(seal_place for _, seal in waits for seal_place in seal[:2])
        return MonotoneRule(reads, frozenset(seal[2] for _, seal in waits), False)
    return None


def is_ignored(rule: ir.Rule, arg: ir.Expr) -> bool:
    """Return whether an argument is `_`, or a variable that occurs only once in the rule."""
    return arg == ir.Wild() or (
        isinstance(arg, ir.Var) and [*walk_expressions(rule)].count(arg) == 1
    )


def broadcast_target_role(role: NormalRole, rule: ir.Rule) -> str:
    """Return the role to which a rule broadcasts (each node gets the same rows), or "".

    The address must come from that role's roster, and the rule must use it for nothing else.
    """
    to = rule.args[0]
    alone = isinstance(to, ir.Var) and [*walk_expressions(rule)].count(to) == 2
    if not alone or uses_choose(rule) or mentions(rule, ir.Random):
        return ""
    named = (
        role.places[literal.collection]
        for literal in rule.body
        if is_positive(literal) and literal.args == (to,)
    )
    return next((place.collection.role for place in named if place.kind == "roster"), "")
