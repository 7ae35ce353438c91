"""Finds the rules that check a value only when they run.  Some row may make such a rule fail.

The type checker lets an `Any` pass as a list, as a condition or as something with a size.  It
leaves the items of lists, the depth of a value and the merge of a user's lattice to the evaluator.
"""

from collections.abc import Container, Iterator, Mapping

from bloomish import ir
from bloomish.checks.type_relations import ANY, BOOL, plain_type
from bloomish.ir.variable_binding import is_positive
from bloomish.ir.walk import Node, child_expressions, variables_of, walk_expressions
from bloomish.lattices.builtin_lattice_types import is_optional, list_item_type

_Sources = Mapping[ir.HeadArg, set[ir.Type]]
"""For each variable of a rule: the types of the columns that bind it."""


def may_fail_on_type(
    rule: ir.Rule, declared: Mapping[str, ir.Collection], own: Container[str]
) -> bool:
    """Return whether a rule may fail at run time on a value of the wrong type or form.

    That can happen even if the rule computes nothing.

    `own` has the names of the user's lattices.
    """
    sources: dict[ir.HeadArg, set[ir.Type]] = {}
    used: list[Node] = []
    for literal in rule.body:
        if isinstance(literal, ir.Atom):
            used += (arg for arg in literal.args if not isinstance(arg, ir.Var))
        else:
            used.append(literal)
    for atom in filter(is_positive, rule.body):
        for cell, column in zip(atom.args, declared[atom.collection].columns, strict=True):
            sources.setdefault(cell, set()).add(column.type)
    for literal in rule.body:
        if not isinstance(literal, ir.Each):
            continue
        source = literal.source
        if not any(isinstance(type_, ir.Lattice) for type_ in sources.get(source, ())):
            return True
    for arg, column in zip(rule.args, declared[rule.head].columns, strict=True):
        inside = [*_component_types(column.type)]
        if any(isinstance(type_, ir.Lattice) and type_.name in own for type_ in inside):
            return True
        if not _fits_without_conversion(arg, column.type, sources):
            if any(map(list_item_type, inside)):
                return True
            if any(isinstance(type_, ir.Lattice) for type_ in _variable_types(arg, sources)):
                return True  # an empty `Max` is None, which a plain column or a tuple may refuse
            used.append(arg)
    read = (sources.get(ir.Var(name), ()) for node in used for name in variables_of(node))
    return any(ANY in _component_types(type_) for types in read for type_ in types) or any(
        not _is_bool(test, sources) for test in _boolean_expressions(rule)
    )


def _variable_types(arg: ir.HeadArg, sources: _Sources) -> Iterator[ir.Type]:
    """Yield the types of the variables in an argument."""
    for name in variables_of(arg):
        yield from sources.get(ir.Var(name), ())


def _component_types(type_: ir.Type) -> Iterator[ir.Type]:
    """Yield a type, and all types that it is made of."""
    yield type_
    if isinstance(type_, ir.Plain):
        yield from _component_types(type_.of) if type_.of else ()
    else:
        part_types = type_.items if isinstance(type_, ir.TupleOf) else type_.args
        for part in part_types:
            yield from _component_types(part)


def _fits_without_conversion(arg: ir.HeadArg | None, column: ir.Type, sources: _Sources) -> bool:
    match arg:
        case ir.Const():
            return True
        case ir.Aggregate(_, ir.Var() | None) if arg.kind.counts or arg.kind.ranks:
            return True
        case ir.Aggregate(_, ir.Var() as value) if arg.kind.collects:
            item = list_item_type(column)
            return item in sources.get(value, ()) and ANY not in _component_types(column)
        case ir.Aggregate(_, value) if arg.kind.picks:
            return _fits_without_conversion(value, column, sources)
        case ir.Var():
            return arg in sources and (column == ANY or column in sources[arg])
    return False


def _boolean_expressions(rule: ir.Rule) -> Iterator[ir.Expr]:
    """Yield the expressions that must be bools."""
    yield from (literal.test for literal in rule.body if isinstance(literal, ir.Condition))
    for node in walk_expressions(rule):
        match node:
            case ir.Unary("not") | ir.Binary("and" | "or"):
                yield from child_expressions(node)
            case ir.When(test):
                yield test


def _is_bool(test: ir.Expr, sources: _Sources) -> bool:
    if isinstance(test, ir.When):
        return _is_bool(test.then, sources) and _is_bool(test.otherwise, sources)
    types = sources.get(test, ())
    return not isinstance(test, ir.Var) or any(
        plain_type(type_) == BOOL and not is_optional(type_) for type_ in types
    )
