"""Walking through expressions, literals and rules.

`child_expressions` is the one place that knows which expressions a node holds.  Everything that
looks into expressions builds on it.
"""

from collections.abc import Iterator, Sequence
from typing import Any, assert_never

from bloomish import ir
from bloomish.ir.aggregates import AggregateKind
from bloomish.ir.memoization import once_per_node, once_per_rule

Node = ir.HeadArg | ir.Literal | ir.Rule
NOTHING: frozenset[str] = frozenset()
LEAVES = (ir.Var, ir.Const, ir.Wild)


def child_expressions(node: ir.HeadArg | ir.Literal) -> tuple[ir.Expr, ...]:
    """Return the expressions directly inside an expression, aggregate or literal."""
    match node:  # the most frequent ones first
        case ir.Atom(_, items) | ir.TupleExpr(items) | ir.Call(_, items) | ir.SetExpr(items):
            return items
        case ir.Condition(part) | ir.Field(part) | ir.Unary(_, part):
            return (part,)
        case ir.Binary(_, left, right):
            return (left, right)
        case ir.Aggregate(_, value, by):
            return tuple(part for part in (value, by) if part is not None)
        case ir.Each(items, source):
            return (*items, source)
        case ir.Size(of):
            return () if isinstance(of, str) else (of,)
        case ir.Method(_, receiver, args):
            return (receiver, *args)
        case ir.When(test, then, otherwise):
            return (test, then, otherwise)
        case ir.MapExpr(pairs):
            return tuple(part for pair in pairs for part in pair)
        case ir.Var() | ir.Const() | ir.Wild():
            return ()
        case ir.Here() | ir.Now() | ir.TickNumber() | ir.Random():
            return ()
        case _:
            assert_never(node)


def walk_expressions(node: Node) -> Iterator[ir.HeadArg]:
    """Yield every expression of a node, in the order in which a program writes them.

    An expression comes before its parts.
    """
    stack: list[Any] = [node]
    while stack:
        part = stack.pop()
        kind = type(part)
        if kind in LEAVES:  # most nodes are leaves and atoms, so this saves half of the time
            yield part
        elif kind is ir.Atom:
            stack += part.args[::-1]
        elif kind is ir.Rule:
            stack += (*part.args, *part.body)[::-1]
        else:
            if kind is not ir.Condition and kind is not ir.Each:
                yield part
            stack += child_expressions(part)[::-1]


def variables_of(node: Node) -> frozenset[str]:
    """Return the names of the variables in a node."""
    if isinstance(node, ir.Var):
        return frozenset((node.name,))
    if isinstance(node, LEAVES):
        return NOTHING
    return _variables_in(node)


@once_per_node
def _variables_in(node: Node) -> frozenset[str]:
    return frozenset([part.name for part in walk_expressions(node) if isinstance(part, ir.Var)])


def mentions(node: Node, *kinds: type) -> bool:
    """Return whether an expression of one of these classes occurs in a node."""
    if type(node) in LEAVES:
        return type(node) in kinds
    if type(node) is ir.Rule:
        return not _node_types_in_rule(node).isdisjoint(kinds)
    return not _node_types_in(node).isdisjoint(kinds)


@once_per_rule
def _node_types_in_rule(rule: ir.Rule) -> frozenset[type]:
    return frozenset(map(type, walk_expressions(rule)))


@once_per_node
def _node_types_in(node: Node) -> frozenset[type]:
    return frozenset(map(type, walk_expressions(node)))


def atoms_of(rule: ir.Rule) -> list[ir.Atom]:
    """Return the atoms of a body, negated ones too."""
    return [literal for literal in rule.body if isinstance(literal, ir.Atom)]


def conjuncts(test: ir.Expr) -> list[ir.Expr]:
    """Return the conditions that `and` joins."""
    if isinstance(test, ir.Binary) and test.op == "and":
        return [*conjuncts(test.left), *conjuncts(test.right)]
    return [test]


def group_by_columns(args: Sequence[ir.HeadArg]) -> tuple[int, ...]:
    """Return the indices of the head columns that name the group of the aggregates.

    These are the columns without an aggregate.  But `index` keeps every row of its group, so the
    rows share only what `per` names.
    """
    group = [place for place, arg in enumerate(args) if not isinstance(arg, ir.Aggregate)]
    for arg in args:
        if isinstance(arg, ir.Aggregate) and arg.kind.ranks:
            per = arg.by.items if isinstance(arg.by, ir.TupleExpr) else (arg.by,)
            group = [place for place in group if args[place] in per]
    return tuple(group)


def uses_choose(rule: ir.Rule) -> bool:
    """Return whether a rule has `choose`, whose result depends on all values of its group."""
    return any(kind.is_random for kind in aggregate_kinds(rule))


def aggregate_kinds(rule: ir.Rule) -> list[AggregateKind]:
    """Return the properties of each aggregate in a head."""
    return [arg.kind for arg in rule.args if isinstance(arg, ir.Aggregate)]


def is_ranking(rule: ir.Rule) -> bool:
    """Return whether a rule has `index`, which keeps every row of a group."""
    return any(kind.ranks for kind in aggregate_kinds(rule))
