"""Finds the rankings of which rules read only the first ranks (top-k).

    ranking(game, points, index(0 - points, per=game)) <= score(_, game, points)
    best(game, points) <= ranking(game, points, place) & (place < 3)

Here `ranking` has a *cut* of 3.  The engine stores only the rows before the cut, so a change need
not renumber the others.  It computes all rows when a client reads the scratch itself.  A cut must
hide no failure, so the rows behind it must need no conversion, and cannot have conflicting keys.

The budget of a call counts only the rows before a cut: see `runtime/evaluate/call_budget.py`.  So a
later release must find the same cuts in the rules that a replica has stored.
"""

from collections import Counter
from collections.abc import Iterator, Mapping

from bloomish import ir
from bloomish.ir.variable_binding import generated_variables, is_positive
from bloomish.ir.walk import atoms_of, conjuncts, mentions, variables_of
from bloomish.runtime.evaluate.plan.expression_encoding import ANY, MOMENTARY
from bloomish.runtime.evaluate.plan.linear_comparisons import INT, REVERSED

LARGEST_CUT = 1 << 30
"""No ranking gets a larger cut than this."""

Collections = Mapping[str, ir.Collection]


def top_k_limits(program: ir.Program, collections: Collections) -> dict[str, int]:
    """Return the scratches that may have a cut, each with the number of ranks that rules read."""
    feeders = Counter(rule.head for rule in program.rules)
    feeders.update(facts.collection for facts in program.facts)
    places = {
        rule.head: place
        for rule in program.rules
        if (place := rank_column(rule.args)) is not None
        and (rule.op, collections[rule.head].kind, feeders[rule.head]) == ("<=", "scratch", 1)
        and not mentions(rule, *MOMENTARY)
        and _needs_no_conversion(rule, collections)
        and _keeps_its_key(rule, place, collections)
    }
    cuts: dict[str, int] = {}
    if places:
        for rule in program.rules:
            for atom in atoms_of(rule):
                if atom.collection not in places:
                    continue
                limits = (
                    _rank_bounds(rule, atom.args[places[atom.collection]])
                    if atom.at is None
                    else ()
                )
                read = min(limits, default=LARGEST_CUT + 1)
                cuts[atom.collection] = max(cuts.get(atom.collection, 1), read)
    return {name: cut for name, cut in cuts.items() if cut <= LARGEST_CUT}


def rank_column(args: tuple[ir.HeadArg, ...]) -> int | None:
    """Return the place of `index` in a head that has no other aggregate."""
    found = [(place, arg.kind) for place, arg in enumerate(args) if isinstance(arg, ir.Aggregate)]
    return found[0][0] if len(found) == 1 and found[0][1].ranks else None


def group_values(index: ir.Aggregate) -> tuple[ir.Expr, ...]:
    """Return the values that name the group of a ranking."""
    if isinstance(index.by, ir.TupleExpr):
        return index.by.items
    return () if index.by is None else (index.by,)


def _rank_bounds(rule: ir.Rule, rank: ir.Expr) -> Iterator[int]:
    """Yield numbers that a rank is below in each match of a rule."""
    if isinstance(rank, ir.Const) and type(rank.value) is int:
        yield rank.value + 1
    if not isinstance(rank, ir.Var):
        return
    for literal in rule.body:
        # Of `a and b`, only `a` counts, because `a` may fail for a row that `b` excludes.
        test = conjuncts(literal.test)[0] if isinstance(literal, ir.Condition) else None
        if isinstance(test, ir.Binary) and test.op in REVERSED:
            swapped = (REVERSED[test.op], test.right, test.left)
            for op, side, other in ((test.op, test.left, test.right), swapped):
                number = other.value if isinstance(other, ir.Const) else None
                if side == rank and op in ("<", "<=", "==") and type(number) is int:
                    yield number + (op != "<")


def _needs_no_conversion(rule: ir.Rule, collections: Collections) -> bool:
    """Return whether each value of a head is certainly in the form of its column."""
    forms = {
        (arg, column.type)
        for atom in filter(is_positive, rule.body)
        for arg, column in zip(atom.args, collections[atom.collection].columns, strict=True)
        if isinstance(arg, ir.Var) and not isinstance(column.type, ir.Lattice)
    }

    def fits(arg: ir.HeadArg, type_: ir.Type) -> bool:
        if isinstance(arg, ir.Const):
            return type_ == ir.Plain(type(arg.value).__name__)
        return type_ == INT if isinstance(arg, ir.Aggregate) else (arg, type_) in forms

    columns = zip(rule.args, collections[rule.head].columns, strict=True)
    return all(column.type == ANY or fits(arg, column.type) for arg, column in columns)


def _keeps_its_key(rule: ir.Rule, place: int, collections: Collections) -> bool:
    """Return whether the key of a ranking determines its other columns."""
    key = _key_arguments(rule.args, collections[rule.head])
    index = rule.args[place]
    assert isinstance(index, ir.Aggregate) and index.value is not None
    if not key:
        return True
    known = {arg.name for arg in key if isinstance(arg, ir.Var)}
    if index in key and (index.by is None or variables_of(index.by) <= known):
        items = index.value.items if isinstance(index.value, ir.TupleExpr) else (index.value,)
        known.update(item.name for item in items if isinstance(item, ir.Var))
    atoms = [*filter(is_positive, rule.body)]
    for atom in atoms * len(atoms):
        found_by = _key_arguments(atom.args, collections[atom.collection])
        if found_by and all(arg != ir.Wild() and variables_of(arg) <= known for arg in found_by):
            known |= generated_variables(atom)
    return all(variables_of(arg) <= known for arg in rule.args if arg not in key)


def _key_arguments(args: tuple[ir.HeadArg, ...], collection: ir.Collection) -> list[ir.HeadArg]:
    """Return the arguments in the columns that are declared as keys."""
    return [arg for arg, column in zip(args, collection.columns, strict=True) if column.key]
