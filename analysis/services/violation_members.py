"""Says which rows take part in each violation of an invariant: its *members*.

An upgrade may leave a violation that exists already.  A call must not give it another member, such
as a third user with the same email.  The members of a view's row are the rows of tables that its
matches read, also through other views and aggregates.  Four cases are special:

- A negated atom has no members.
- A recursive view is not opened.  Its own rows are the members.
- A row that moves a count or a sum away from the violation is no member.  So an overdrawn account
  takes deposits.
- A row is known by its key.  Rows without a key are only numbered, so one may replace another.

The result is ordinary views, which the compiler and `why` evaluate like the user's own.
"""

from collections.abc import Iterator, Sequence
from dataclasses import replace

from bloomish import ir
from bloomish.analysis.services.compiler.program_builder import ANY, STR, WILD, fresh_variables
from bloomish.analysis.services.compiler.view_materialization import ViewProperties
from bloomish.analysis.services.key_determinism import has_one_match_per_key
from bloomish.ir.service_structure import Written, part_name
from bloomish.ir.type_compatibility import without_none
from bloomish.ir.variable_binding import is_positive
from bloomish.ir.walk import aggregate_kinds, conjuncts, variables_of

Directions = frozenset[int]
"""Has 1 if a greater value may favour a violation, and -1 if a lesser one may."""
UNUSED, UP, DOWN, BOTH = (frozenset[int](signs) for signs in ((), (1,), (-1,), (1, -1)))
_MEMBER = (ir.Column("table__", STR), ir.Column("key__", ANY))
_TABLE, _KEY = (ir.Var(f"member_{column.name}") for column in _MEMBER)
_SIGNED = [ir.Plain(name) for name in ("int", "float", "Decimal")]


class MemberViews:
    """The views with the members of an invariant's violations, as some of its rules derive them."""

    def __init__(self, service: Written, views: ViewProperties, invariant: str) -> None:
        self._service = service
        self._views = views
        self._names: dict[tuple[str, tuple[Directions, ...]], str] = {}
        self._keyless: dict[str, bool] = {}
        self.collections: list[ir.Collection] = []
        self.rules: list[ir.Rule] = []
        self.places = views.partitioning_columns(invariant)
        """The columns of the invariant that name a violation."""
        self.name = ""
        """The view with these columns, a table and a key.  "" if no violation can gain a member."""
        if not self._has_fixed_members(invariant):
            self.name = self._add_numbering(invariant)

    def added_to(self, service: Written) -> Written:
        """Return a service that has these views, too."""
        program = service.program
        collections, rules = (
            (*program.collections, *self.collections),
            (*program.rules, *self.rules),
        )
        return service.with_parts(collections, rules, service.operations.values())

    def _has_fixed_members(self, invariant: str) -> bool:
        """Return whether a violation names all its members, as `sold_out(item)` does."""
        rules = self._views.rules(invariant)
        return (
            len(rules) == 1
            and not aggregate_kinds(rules[0])
            and len(self.places) == len(rules[0].args)
            and has_one_match_per_key(self._service, rules[0], len(self.places))
            and not any(self._views.is_view(atom.collection) for atom in _read_atoms(rules[0]))
            and all(facts.collection != invariant for facts in self._service.program.facts)
        )

    def _add_numbering(self, invariant: str) -> str:
        """Add the view in which a number stands for each member without a key."""
        columns = self._service.collections[invariant].columns
        members = self._add_members(invariant, (BOTH,) * len(columns))
        if not any(self._keyless.values()):
            return members
        name = self._declare(invariant)
        part = fresh_variables("v", len(self.places))
        number = ir.Aggregate("index", _KEY, ir.TupleExpr(part) if part else None)
        for table, is_keyless in self._keyless.items():
            head = (*part, ir.Const(table), number if is_keyless else _KEY)
            self._add_rule(
                name, head, [ir.Atom(members, (*part, ir.Const(table), _KEY))], ir.Span()
            )
        return name

    def _add_members(self, view: str, harms: tuple[Directions, ...]) -> str:
        """Add the view with the members of a view's rows.  Return "" if they have none."""
        if not self._has_aggregates(view):
            harms = (BOTH,) * len(harms)
        if (view, harms) not in self._names:
            places = self._views.partitioning_columns(view)
            found = [
                (rule, *way) for rule in self._views.rules(view) for way in self._ways(rule, harms)
            ]
            name = self._names[view, harms] = self._declare(view) if found else ""
            for rule, member, body in found:
                head = (*(rule.args[place] for place in places), *member)
                self._add_rule(name, head, body, rule.span)
        return self._names[view, harms]

    def _ways(
        self, rule: ir.Rule, harms: Sequence[Directions]
    ) -> Iterator[tuple[tuple[ir.Expr, ir.Expr], list[ir.Literal]]]:
        """Yield a table and a key for each atom of a rule, with the body that binds them."""
        if (tests := self._harmful_match_tests(rule, harms)) is None:
            return
        for atom in _read_atoms(rule):
            name = atom.collection
            is_opened = self._views.is_view(name) and not self._views.recursive_component(name)
            if self._service.collections[name].kind == "const":
                continue
            size = self._service.key_size(name)
            places = self._views.partitioning_columns(name) if is_opened else range(size)
            pairs = enumerate(zip(atom.args, fresh_variables("key__", len(atom.args)), strict=True))
            args = tuple(new if arg == WILD and at in places else arg for at, (arg, new) in pairs)
            key = tuple(args[place] for place in places)
            body = [replace(atom, args=args) if one is atom else one for one in rule.body] + tests
            if not is_opened:
                self._keyless[name] = size == len(args)
                yield (ir.Const(name), ir.TupleExpr(key)), body
            elif members := self._add_members(name, harmful_directions(rule, atom, harms)):
                yield (_TABLE, _KEY), [*body, ir.Atom(members, (*key, _TABLE, _KEY))]

    def _harmful_match_tests(
        self, rule: ir.Rule, harms: Sequence[Directions]
    ) -> list[ir.Literal] | None:
        """Return the tests that a match must pass to favour a violation; None if no match does."""
        pairs = zip(rule.args, harms, strict=True)
        totals = [(arg, harm) for arg, harm in pairs if isinstance(arg, ir.Aggregate) and harm]
        if len(totals) != 1 or totals[0][1] == BOTH:
            return []
        ((total, harm),) = totals
        if total.kind.counts:
            return [] if harm == UP else None
        if total.value is None or not total.kind.is_sum:
            return []
        is_nested = any(self._has_aggregates(atom.collection) for atom in _read_atoms(rule))
        type_ = self._views.head_value_type(rule, total.value)
        if is_nested or without_none(type_) not in _SIGNED:
            return []
        is_given = [ir.Binary("!=", total.value, ir.Const(None))] * (type_ not in _SIGNED)
        has_sign = ir.Binary(">" if harm == UP else "<", total.value, ir.Const(0))
        return [*map(ir.Condition, (*is_given, has_sign))]

    def _has_aggregates(self, view: str) -> bool:
        return any(map(aggregate_kinds, self._service.transitive_view_rules([view])))

    def _declare(self, view: str) -> str:
        columns = self._service.collections[view].columns
        part = (columns[place] for place in self._views.partitioning_columns(view))
        name = part_name(view, f"members__{len(self.collections)}")
        shown = (*(ir.Column(column.name, column.type) for column in part), *_MEMBER)
        self.collections.append(ir.Collection(name, "scratch", shown))
        return name

    def _add_rule(
        self, head: str, args: tuple[ir.HeadArg, ...], body: Sequence[ir.Literal], span: ir.Span
    ) -> None:
        name = f"{head}_{len(self.rules)}"
        self.rules.append(ir.Rule(name, head, args, "<=", tuple(body), span=span))


def _read_atoms(rule: ir.Rule) -> Iterator[ir.Atom]:
    return filter(is_positive, rule.body)


def harmful_directions(
    rule: ir.Rule, atom: ir.Atom, harms: Sequence[Directions]
) -> tuple[Directions, ...]:
    """Return the `Directions` of each column of an atom.  `harms` has those of the rule's head."""

    def of_variable(name: str) -> Iterator[Directions]:
        for arg, harm in zip(rule.args, harms, strict=True):
            yield frozenset(sign * slope for sign in harm for slope in _slopes(arg, name))
        for literal in rule.body:
            if isinstance(literal, ir.Condition):
                yield from (_slopes(test, name) for test in conjuncts(literal.test))
            elif literal is not atom and name in variables_of(literal):
                yield BOTH
        if sum(name in variables_of(arg) for arg in atom.args) > 1:
            yield BOTH

    def of_argument(arg: ir.Expr) -> Directions:
        if isinstance(arg, ir.Var):
            return UNUSED.union(*of_variable(arg.name))
        return UNUSED if arg == WILD else BOTH

    return tuple(map(of_argument, atom.args))


def _slopes(value: ir.HeadArg, name: str) -> Directions:
    """Return in which directions a variable may move to raise a value, or to make a test true."""
    match value:
        case ir.Var():
            return UP if value.name == name else UNUSED
        case ir.Binary("+", left, right):
            return _slopes(left, name) | _slopes(right, name)
        case ir.Binary("-" | ">" | ">=", plus, minus) | ir.Binary("<" | "<=", minus, plus):
            return _slopes(plus, name) | {-slope for slope in _slopes(minus, name)}
        case ir.Unary("-", minus):
            return frozenset(-slope for slope in _slopes(minus, name))
    return BOTH if name in variables_of(value) else UNUSED
