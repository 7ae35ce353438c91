"""The core: rules that are monotone by their form (CALM).  It needs no solver.

A *positive* rule deletes nothing, reads no clock, and negates only what cannot change any more.  It
uses lattice values only in ways that rise with them.  It reads one passing collection, or several
that keep their rows.  Whatever is not listed here is not positive.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Mapping
from contextlib import suppress
from typing import NamedTuple, cast

from bloomish import ir
from bloomish.analysis.logic.values import carrier
from bloomish.analysis.proofs.casts import keeps_order
from bloomish.analysis.proofs.normal import REMOVING, Place, Role
from bloomish.analysis.proofs.promises import Promise
from bloomish.checks.ephemeral import is_volatile
from bloomish.checks.expression_types import Clash
from bloomish.checks.type_relations import ANY, BOOL, NUMBERS
from bloomish.ir.binding import assigned, is_positive, ranged
from bloomish.ir.errors import ProgramError
from bloomish.ir.walk import atoms_of, chooses, group_of, mentions, variables_of, walk
from bloomish.lattices.methods import NoSuchMethod, method_of
from bloomish.lattices.structure import expand, has_any

TRUTH = ir.Lattice("Bool")
RISING = (("count", "Max"), ("max", "Max"), ("min", "Min"))
MIXING = ("intersect", "difference", "group_count")
"""Methods that take 1, 1.0 and True for one value, and keep any of them."""


class Shape(NamedTuple):
    """A monotone rule: its rows rise with those of `reads`, if `promises` hold.

    It is positive unless it `joins` a passing row with something that may come in another tick.
    """

    reads: tuple[Place, ...]
    promises: frozenset[Promise]
    joins: bool


class Falls(Exception):
    """A rule does not rise with what it reads."""


def shape(role: Role, rule: ir.Rule) -> Shape | None:
    """Return the shape of a rule, or None if it is not monotone by its form."""
    if id(rule) not in role.known:
        role.known[id(rule)] = None, rule  # a shape that needs itself is none
        with suppress(Falls, NoSuchMethod, ProgramError, Clash):
            role.known[id(rule)] = _shape(role, rule), rule
    return cast("Shape | None", role.known[id(rule)][0])


def shapes(place: Place) -> list[Shape] | None:
    """Return the shapes of the rules of a place, or None if one of them is not monotone."""
    found = [one for rule in place.rules if (one := shape(place.role, rule))]
    return found if len(found) == len(place.rules) and not place.opaque else None


def _shape(role: Role, rule: ir.Rule) -> Shape:
    """Return the shape of a rule; raise Falls."""
    places = role.places
    if rule.op in REMOVING or is_volatile(rule) or places[rule.head].opaque:
        raise Falls
    grouped = any(isinstance(arg, ir.Aggregate) for arg in rule.args)
    group = [rule.args[i] for i in group_of(rule.args)] if grouped else None
    atoms = (atom for atom in atoms_of(rule) if not places[atom.collection].constant)
    found = [(atom, _sealed(role, rule, atom, group)) for atom in atoms]
    changing = [atom for atom, sealed in found if sealed is None]
    passing = [atom for atom in changing if places[atom.collection].passing]
    timers = [atom for atom in passing if places[atom.collection].kind == "periodic"]
    if any(a.negated for a in changing) or not all(is_ignored(rule, a.args[0]) for a in timers):
        raise Falls
    reads = (p for atom, one in found for p in (one.reads if one else [places[atom.collection]]))
    promises = {promise for _, sealed in found if sealed for promise in sealed.promises}
    cells = _Cells(role, rule, changing, promises)
    if changing:
        cells.check()
    repeated = len(passing) == 1 and (timers or not grouped)
    repeated = repeated and _repeats(places[passing[0].collection], promises)
    alone = sum(not atom.negated for atom, _ in found) == 1 and cells.is_linear()
    return Shape(tuple(reads), frozenset(promises), bool(passing) and not (repeated or alone))


def _repeats(place: Place, promises: set[Promise]) -> bool:
    """Return whether a passing place shows each of its rows again whenever a timer fires."""
    found = None if place.arrives or place.cells else shapes(place)
    if found is None or any(rule.op != "<=" for rule in place.rules):
        return place.kind == "periodic"
    promises.update(*(one.promises for one in found))
    reads = (read for one in found for read in one.reads)
    kept = all(p.kind == "periodic" or (p.table and not p.loses_rows) for p in reads)
    return kept and not any(one.joins for one in found)


def _sealed(
    role: Role, rule: ir.Rule, atom: ir.Atom, group: list[ir.HeadArg] | None
) -> Shape | None:
    """Return what an atom rests on, if its rows are complete when the rule fires.

    With aggregates, they must be complete for the whole `group`.
    """
    place = role.places[atom.collection]
    seen: set[tuple[Place, str]] = set()

    def is_fixed(arg: ir.Expr) -> bool:
        """Return whether an argument has one value for each group."""
        named = isinstance(arg, ir.Var) and (group is None or arg in group)
        return named or isinstance(arg, ir.Const)

    def is_complete(place: Place, fixed: Mapping[int, ir.Expr]) -> bool:
        """Return whether the rows with these values follow from sealed rows alone."""
        if place.constant or (place, repr(fixed)) in seen:
            return True
        seen.add((place, repr(fixed)))
        names = [column.name for column in place.collection.columns]
        for guard, (rows, complete, _) in waits:
            columns = complete.collection.columns if place in (rows, complete) else None
            own = columns is not None and tuple(fixed.get(names.index(c.name)) for c in columns)
            if repr(own) == repr(guard.args):  # as nodes, 1 equals True
                return True
        found = shapes(place) if place.table and not place.arrives else None
        copies = found is not None and all(one.table for s in found for one in s.reads)
        if not (place.is_view or copies) or any(rule.op != "<=" for rule in place.rules):
            return False
        for rule in place.rules:
            known = {rule.args[i]: fixed[i] for i in group_of(rule.args) if i in fixed}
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

    for one in role.written.assumptions if atom.negated or group is not None else ():
        if (one.kind, one.collection) == ("sealed", place.name) and not place.passing:
            columns = zip(place.collection.columns, atom.args, strict=True)
            if all(is_fixed(arg) for column, arg in columns if column.name in one.key):
                return Shape((place,), frozenset([one]), False)
    waits = [
        (guard, seal)
        for seal in role.seals
        for guard in rule.body
        if is_positive(guard) and guard.collection == seal[1].name
        if all(map(is_fixed, guard.args)) and not (seal[0].passing or seal[1].passing)
    ]
    if waits and is_complete(place, {i: atom.args[i] for i in place.plain}):
        reads = tuple(one for _, seal in waits for one in seal[:2])
        return Shape(reads, frozenset(seal[2] for _, seal in waits), False)
    return None


def is_ignored(rule: ir.Rule, arg: ir.Expr) -> bool:
    """Return whether an argument is `_`, or a variable that the rule has nowhere else."""
    return arg == ir.Wild() or (isinstance(arg, ir.Var) and [*walk(rule)].count(arg) == 1)


def to_all(role: Role, rule: ir.Rule) -> str:
    """Return the role whose roster gives a rule an address that it uses for nothing else."""
    to = rule.args[0]
    alone = isinstance(to, ir.Var) and [*walk(rule)].count(to) == 2
    if not alone or chooses(rule) or mentions(rule, ir.Random):
        return ""
    named = (role.places[a.collection] for a in rule.body if is_positive(a) and a.args == (to,))
    return next((one.collection.role for one in named if one.kind == "roster"), "")


class _Cells:
    """Checks that a rule rises with the cells of the atoms that still change; raises Falls."""

    def __init__(
        self, role: Role, rule: ir.Rule, changing: list[ir.Atom], promises: set[Promise]
    ) -> None:
        self.role, self.rule, self.changing, self.promises = role, rule, changing, promises
        self.rising: dict[str, ir.Lattice] = {}
        self.distributes = True
        """Whether each operation on a merged value gives the merge of its results on the parts."""
        self.tested = False
        self.used = 0

    def is_linear(self) -> bool:
        """Return whether two passing rows give the same result apart as merged."""
        uses = Counter(part.name for part in walk(self.rule) if isinstance(part, ir.Var))
        once = self.used <= 1 and all(uses[name] <= 2 for name in self.rising)
        return self.distributes and (once or not self.tested)

    def check(self) -> None:
        """Check each use of a cell: in an atom, in a condition, and in the head."""
        rule, bound = self.rule, [arg for atom in atoms_of(self.rule) for arg in atom.args]
        for atom in self.changing:
            for arg, type_ in zip(atom.args, self.role.places[atom.collection].types, strict=True):
                if isinstance(type_, ir.Lattice) and not is_ignored(rule, arg):
                    if not isinstance(arg, ir.Var) or bound.count(arg) > 1:
                        raise Falls
                    self.rising[arg.name] = type_
                    self.used += 1
        for test in [*self._tests()]:
            self.tested |= not self._is_fixed(test)
            self._into(test, TRUTH)
        compared = (arg for arg in bound if not isinstance(arg, ir.Var))
        if not all(map(self._is_fixed, (*compared, *(a for a in atoms_of(rule) if a.negated)))):
            raise Falls
        self._head()

    def _tests(self) -> Iterator[ir.Expr]:
        """Yield the conditions.  Note the variables that `each` and `==` bind to rising values."""
        known = {name for atom in atoms_of(self.rule) for name in ranged(atom)}
        ranging = {name for literal in self.rule.body for name in ranged(literal)}
        waiting = [literal for literal in self.rule.body if not isinstance(literal, ir.Atom)]
        while waiting:
            for literal in waiting:
                pair = assigned(literal, known)
                if isinstance(literal, ir.Each) and variables_of(literal.source) <= known:
                    self._each(literal, known)
                    known |= ranged(literal)
                elif pair and pair[0] not in ranging:
                    known.add(pair[0])
                    if not self._is_fixed(pair[1]):
                        self.rising[pair[0]] = self._lattice(pair[1])
                elif isinstance(literal, ir.Condition) and variables_of(literal) <= known:
                    yield literal.test
                else:
                    continue
                waiting.remove(literal)
                break
            else:
                raise Falls

    def _each(self, each: ir.Each, known: set[str]) -> None:
        """Check that `each` finds no fewer items in a greater set or map."""
        ready = all(variables_of(x) <= known or isinstance(x, ir.Var) for x in each.items)
        if not ready or not all(map(self._is_fixed, each.items)):
            raise Falls
        if not self._is_fixed(each.source):
            self.tested, source, last = True, expand(self._lattice(each.source)), each.items[-1]
            if source.name == "MapUnion" and isinstance(last, ir.Var) and last.name not in known:
                if last == each.items[0] or not isinstance(source.args[1], ir.Lattice):
                    raise Falls
                self.rising[last.name] = source.args[1]
            elif source.name != "SetUnion" and (source.name, last) != ("MapUnion", ir.Wild()):
                raise Falls

    def _head(self) -> None:
        """Check that each argument of the head is fixed, or rises in its column."""
        rule = self.rule
        grouped = any(isinstance(arg, ir.Aggregate) for arg in rule.args)
        for arg, type_ in zip(rule.args, self.role.places[rule.head].types, strict=True):
            if not isinstance(arg, ir.Aggregate):
                self._into(arg, BOOL if grouped else type_)
            elif not isinstance(type_, ir.Lattice) or (arg.name, type_.name) not in RISING:
                raise Falls
            elif arg.value is not None:
                self._into(arg.value, BOOL if arg.name == "count" else type_)
                if arg.name != "count" and not keeps_order(self._type(arg.value), type_):
                    raise Falls  # the column would pick another value than the aggregate
            self.distributes &= not isinstance(arg, ir.Aggregate) or arg.name != "count"

    def _type(self, expr: ir.Expr) -> ir.Type:
        """Return the type by which the evaluators choose how to merge and convert a value."""
        return self.role.checker.expr(expr, self.role.checker.rule(self.rule))

    def _is_fixed(self, node: ir.HeadArg | ir.Literal) -> bool:
        """Return whether a part of the rule has no variable that rises."""
        return variables_of(node).isdisjoint(self.rising)

    def _into(self, expr: ir.Expr, type_: ir.Type) -> None:
        """Check that an expression does not change, or rises in this type if that is a lattice."""
        if self._is_fixed(expr):
            return
        if not isinstance(type_, ir.Lattice):
            raise Falls
        core = expand(type_)
        if isinstance(expr, ir.MapExpr) and core.name == "MapUnion":
            for key, value in expr.items:
                self._into(key, BOOL)
                self._into(value, core.args[1])
        elif isinstance(expr, ir.TupleExpr) and core.name == "Pair":
            for item, part in zip(expr.items, core.args, strict=True):
                self._into(item, part)
        elif not _is_same(self._lattice(expr), type_):
            raise Falls

    def _lattice(self, expr: ir.Expr) -> ir.Lattice:
        """Return the lattice in which an expression rises.  It must depend on a cell."""
        if self._is_fixed(expr):
            raise Falls
        match expr:
            case ir.Var(name):
                return self.rising[name]
            case ir.Size(ir.Var() | ir.Method() | ir.Binary() as of):
                return self._lattice(ir.Method("size", of))
            case ir.Method(name, receiver, args):
                own = self._lattice(receiver)
                marked = self.role.checker.schema.lattices
                method = method_of(marked, own, name)
                if own.name in marked and name in dict(marked[own.name].methods):
                    self.promises.add(marked[own.name])
                signed = zip(method.polarity[1:], method.parameters(own), strict=False)
                rising = {i: type_ for i, (sign, type_) in enumerate(signed) if sign == "+"}
                for i, arg in enumerate(args):
                    self._into(arg, rising.get(i, BOOL))
                self.distributes &= method.kind == "morphism" and all(map(self._is_fixed, args))
                if name in MIXING and has_any(own):
                    self.promises.add(self.role.places[self.rule.head].collection)
                result = method.result(own, ())
                if method.kind != "plain" and isinstance(result, ir.Lattice):
                    return result
            case ir.Call(name, args):
                declared = self.role.checker.schema.functions[name]
                for arg, type_ in zip(args, declared.params, strict=True):
                    self._into(arg, type_)
                self.distributes = False
                self.promises.add(declared)
                result = TRUTH if declared.result == BOOL else declared.result
                if declared.monotone and isinstance(result, ir.Lattice):
                    return result
            case ir.Binary(op, left, right):
                own = self._binary(op, left, right)
                used = self._type(expr) if op == "|" else own
                if isinstance(used, ir.Lattice) and _is_same(own, used):
                    return own
        raise Falls

    def _binary(self, op: str, left: ir.Expr, right: ir.Expr) -> ir.Lattice:
        """Return the lattice in which the result of an operator rises."""
        if self._is_fixed(left):
            mirrored = {"<": ">", "<=": ">=", ">": "<", ">=": "<="}
            if op not in (*mirrored, "+", "*", "|", "and", "or"):
                raise Falls
            op, left, right = mirrored.get(op, op), right, left
        own, fixed = self._lattice(left), self._is_fixed(right)
        self.distributes &= fixed or op in ("|", "or")
        number = own.name in ("Max", "Min") and own.args[0] in NUMBERS
        if op == "|" or (op in ("and", "or") and own == TRUTH) or (op == "+" and number):
            self._into(right, own)
            return own
        factor = right.value if isinstance(right, ir.Const) else None
        above = isinstance(factor, (int, float)) and factor > 0
        if number and ((op == "-" and fixed) or (op in ("*", "/", "//") and above)):
            return own
        # Among values of `Any`, a Decimal is greater than every int, and yet compares by its value.
        if (own.name, op[0]) in (("Max", ">"), ("Min", "<")) and own.args != (ANY,):
            self._into(right, ir.Lattice("Min" if own.name == "Max" else "Max", own.args))
            return TRUTH
        raise Falls


def _is_same(one: ir.Lattice, other: ir.Lattice) -> bool:
    """Return whether values keep their order from one lattice to the other."""
    numbers = one.name == other.name in ("Max", "Min") and {*one.args, *other.args} <= {*NUMBERS}
    return numbers or carrier(ir.TupleOf((one,))) == carrier(ir.TupleOf((other,)))
