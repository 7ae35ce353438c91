"""The core: rules that are monotone by their form (CALM).  It needs no solver.

A *positive* rule deletes nothing, reads no clock, and negates only what cannot change any more.  It
uses lattice values only in ways that rise with them.  It reads one passing collection, or several
that keep their rows.  Whatever is not listed here is not positive.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Mapping
from functools import cached_property
from typing import NamedTuple

from bloomish import ir
from bloomish.analysis.logic.clauses import cell_places, plain_places
from bloomish.analysis.logic.values import carrier
from bloomish.analysis.proofs.normal import REMOVING, Place, Promise, Role, greatest
from bloomish.checks.ephemeral import is_volatile
from bloomish.checks.type_relations import ANY, BOOL, NUMBERS
from bloomish.ir.binding import assigned, is_positive, ranged
from bloomish.ir.walk import atoms_of, group_of, mentions, variables_of, walk
from bloomish.lattices.methods import NoSuchMethod, method_of
from bloomish.lattices.structure import expand, has_any

TRUTH = ir.Lattice("Bool")
MIXING = ("intersect", "difference", "group_count")
"""Methods that take 1, 1.0 and True for one value, and keep any of them."""
Fixed = Mapping[int, ir.Expr]
"""The values of some columns, as expressions of the rule that waits for a seal."""


class Shape(NamedTuple):
    """A monotone rule: its rows rise with those of `reads`, if `promises` hold.

    It is positive unless it `joins` a passing row with something that may come in another tick.
    """

    reads: tuple[Place, ...]
    promises: frozenset[Promise]
    joins: bool


class Falls(Exception):
    """A rule uses a lattice value in a way that does not rise with it."""


class Core:
    """Finds the monotone rules of a role."""

    def __init__(self, role: Role) -> None:
        self.role = role
        self._shapes: dict[ir.Rule, Shape | None] = {}

    def shapes(self, place: Place) -> list[Shape] | None:
        """Return the shapes of the rules of a place, or None if one of them is not monotone."""
        found = [shape for rule in place.rules if (shape := self.shape(rule))]
        return found if len(found) == len(place.rules) and not place.opaque else None

    @cached_property
    def lasting(self) -> set[Place]:
        """The places that never lose a row, whatever else is promised."""
        places = [place for place in self.role.places.values() if not place.passing]
        sure = {
            place for place in places if place.constant or (place.table and not place.loses_rows)
        }
        rising = {
            place: [read for shape in shapes for read in shape.reads]
            for place in places
            if (shapes := self.shapes(place)) is not None and not any(s.promises for s in shapes)
        }
        return greatest(sure | rising.keys(), lambda place: () if place in sure else rising[place])

    def shape(self, rule: ir.Rule) -> Shape | None:
        if rule not in self._shapes:
            self._shapes[rule] = None
            try:
                self._shapes[rule] = self._shape(rule)
            except (Falls, NoSuchMethod):
                return None
        return self._shapes[rule]

    def _shape(self, rule: ir.Rule) -> Shape | None:
        places = self.role.places
        if rule.op in REMOVING or is_volatile(rule) or places[rule.head].opaque:
            return None
        grouped = any(isinstance(arg, ir.Aggregate) for arg in rule.args)
        group = [rule.args[i] for i in group_of(rule.args)] if grouped else None
        reads: list[Place] = []
        promises: set[Promise] = set()
        changing: list[ir.Atom] = []
        waited = False  # whether the rule reads something that is not there from the start
        for atom in atoms_of(rule):
            if places[atom.collection].constant:
                continue
            sealed = self._sealed(rule, atom, group)
            if sealed is None and atom.negated:
                return None
            reads += sealed.reads if sealed else [places[atom.collection]]
            promises |= sealed.promises if sealed else set()
            changing += [] if sealed else [atom]
            waited |= sealed is not None and not atom.negated
        passing = [atom for atom in changing if places[atom.collection].passing]
        if any(self._is_timer(atom) and not is_ignored(rule, atom.args[0]) for atom in passing):
            return None
        cells = _Cells(self.role, rule, changing, promises)
        if changing:
            cells.check()
        repeated = len(passing) == 1 and self._repeats(places[passing[0].collection])
        repeated &= not grouped or all(map(self._is_timer, passing))
        alone = len(changing) == 1 and not waited and cells.is_linear()
        return Shape(tuple(reads), frozenset(promises), bool(passing) and not (repeated or alone))

    def _is_timer(self, atom: ir.Atom) -> bool:
        return self.role.places[atom.collection].collection.kind == "periodic"

    def _repeats(self, place: Place) -> bool:
        """Return whether a passing place shows each of its rows again whenever a timer fires."""
        if place.collection.kind == "periodic":
            return True
        shapes = self.shapes(place)
        if place.arrives or shapes is None or cell_places(place.collection):
            return False
        reads = [read for shape in shapes for read in shape.reads]
        return (
            all(rule.op == "<=" for rule in place.rules)
            and not any(s.joins for s in shapes)
            and all(
                read.collection.kind == "periodic" or (read.table and not read.loses_rows)
                for read in reads
            )
        )

    # ------------------------------------------------------------------- seals

    def _sealed(self, rule: ir.Rule, atom: ir.Atom, group: list[ir.HeadArg] | None) -> Shape | None:
        """Return what an atom rests on, if its rows are complete when the rule fires.

        With aggregates, they must be complete for the whole `group`.
        """
        place, role = self.role.places[atom.collection], self.role

        def is_fixed(arg: ir.Expr) -> bool:
            named = isinstance(arg, ir.Var) and (group is None or arg in group)
            return named or isinstance(arg, ir.Const)

        names = [column.name for column in place.collection.columns]
        for assumed in role.program.assumptions:
            if (assumed.kind, assumed.collection) == ("sealed", place.name) and not place.passing:
                whole = atom.negated or group is not None
                if whole and all(is_fixed(atom.args[names.index(name)]) for name in assumed.key):
                    return Shape((place,), frozenset([assumed]), False)
        waits = [
            (guard, seal)
            for guard in rule.body
            for seal in role.seals
            if is_positive(guard) and guard.collection == seal[1].name
            if all(map(is_fixed, guard.args)) and not (seal[0].passing or seal[1].passing)
        ]
        fixed = {i: atom.args[i] for i in plain_places(place.collection)}
        if waits and self._is_complete(place, fixed, waits, set()):
            reads = tuple(one for _, seal in waits for one in seal[:2])
            return Shape(reads, frozenset(seal[2] for _, seal in waits), False)
        return None

    def _is_complete(
        self,
        place: Place,
        fixed: Fixed,
        waits: list[tuple[ir.Atom, tuple[Place, Place, ir.Guard]]],
        seen: set[object],
    ) -> bool:
        """Return whether the rows with these values follow from sealed rows alone."""
        if place.constant or (place, *fixed.items()) in seen:
            return True
        seen.add((place, *fixed.items()))
        for guard, (rows, complete, _) in waits:
            names = [column.name for column in place.collection.columns]
            if place in (rows, complete) and all(
                fixed.get(names.index(column.name)) == arg
                for column, arg in zip(complete.collection.columns, guard.args, strict=True)
            ):
                return True
        shapes = self.shapes(place) if place.table and not place.arrives else None
        copies = shapes is not None and all(one.table for s in shapes for one in s.reads)
        if not (place.is_view or copies) or any(rule.op != "<=" for rule in place.rules):
            return False
        for rule in place.rules:
            known = {rule.args[i]: fixed[i] for i in group_of(rule.args) if i in fixed}
            for atom, below in zip(atoms_of(rule), self.role.read(rule), strict=True):
                args = ((i, atom.args[i]) for i in plain_places(below.collection))
                inner = {
                    i: known[arg] if isinstance(arg, ir.Var) else arg
                    for i, arg in args
                    if isinstance(arg, ir.Const) or (isinstance(arg, ir.Var) and arg in known)
                }
                if not self._is_complete(below, inner, waits, seen):
                    return False
        return True


def is_ignored(rule: ir.Rule, arg: ir.Expr) -> bool:
    """Return whether an argument is `_`, or a variable that the rule has nowhere else."""
    return arg == ir.Wild() or (isinstance(arg, ir.Var) and [*walk(rule)].count(arg) == 1)


def to_all(role: Role, rule: ir.Rule) -> str:
    """Return the role whose roster gives a rule an address that it uses for nothing else."""
    to = rule.args[0]
    named = (
        role.places[a.collection].collection
        for a in rule.body
        if is_positive(a) and a.args == (to,)
    )
    picks = any(isinstance(arg, ir.Aggregate) and arg.name == "choose" for arg in rule.args)
    if (
        not isinstance(to, ir.Var)
        or [*walk(rule)].count(to) != 2
        or picks
        or mentions(rule, ir.Random)
    ):
        return ""
    return next((one.role for one in named if one.kind == "roster"), "")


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
        rule, bound = self.rule, [arg for atom in atoms_of(self.rule) for arg in atom.args]
        for atom in self.changing:
            collection = self.role.places[atom.collection].collection
            for place in cell_places(collection):
                arg, type_ = atom.args[place], collection.columns[place].type
                if not is_ignored(rule, arg):
                    if not isinstance(arg, ir.Var) or bound.count(arg) > 1:
                        raise Falls
                    assert isinstance(type_, ir.Lattice)
                    self.rising[arg.name] = type_
                    self.used += 1
        tests = [*self._tests()]
        for test in tests:
            self.tested |= not self._is_fixed(test)
            self._into(test, TRUTH)
        if not all(self._is_fixed(arg) for arg in bound if not isinstance(arg, ir.Var)):
            raise Falls
        if any(not self._is_fixed(atom) for atom in atoms_of(rule) if atom.negated):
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
        if not all(variables_of(x) <= known or isinstance(x, ir.Var) for x in each.items):
            raise Falls
        if not all(map(self._is_fixed, each.items)):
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
        rule = self.rule
        grouped = any(isinstance(arg, ir.Aggregate) for arg in rule.args)
        for arg, column in zip(
            rule.args, self.role.places[rule.head].collection.columns, strict=True
        ):
            if not isinstance(arg, ir.Aggregate):
                if grouped and not self._is_fixed(arg):
                    raise Falls
                self._into(arg, column.type)
                continue
            wanted = {"count": "Max", "max": "Max", "min": "Min"}.get(arg.name)
            if not isinstance(column.type, ir.Lattice) or column.type.name != wanted:
                raise Falls
            if arg.name == "count":
                if not self._is_fixed(arg):
                    raise Falls
                self.distributes = False
            elif arg.value is not None:
                self._into(arg.value, column.type)

    def _is_fixed(self, node: ir.HeadArg | ir.Literal) -> bool:
        return variables_of(node).isdisjoint(self.rising)

    def _into(self, expr: ir.Expr, type_: ir.Type) -> None:
        """Check that an expression does not change, or rises as a value of this type."""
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
                method = method_of(self.role.checker.schema.lattices, own, name)
                signs = (*method.polarity[1:], *"0" * len(args))
                for arg, sign, type_ in zip(
                    args, signs, (*method.parameters(own), *[BOOL] * len(args)), strict=False
                ):
                    self._into(arg, type_ if sign == "+" else BOOL)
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
                return self._binary(op, left, right)
        raise Falls

    def _binary(self, op: str, left: ir.Expr, right: ir.Expr) -> ir.Lattice:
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
        above = (
            isinstance(right, ir.Const)
            and isinstance(right.value, (int, float))
            and right.value > 0
        )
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
