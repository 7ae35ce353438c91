"""Moves the computations of a scratch into the aggregate that reads it.

    cost(id, order, amount * price) <= lines(id, order, item, amount) & prices(item, price)
    total(order, sum_(value)) <= cost(_, order, value)

No replica keeps `cost`, because a multiplication can fail.  So each call would compute the rows of
its order.  The engine can keep totals for this rule instead:

    total(order, sum_(amount * price)) <= lines(_, order, item, amount) & prices(item, price)

The aggregate may read nothing else but its call.  So both forms compute the same values for the
same rows, and fail for the same calls.

If the computation fails, the error names the rule of the aggregate.
"""

from dataclasses import replace

from bloomish import ir
from bloomish.analysis.services.compiler.aggregate_deltas import is_incremental_aggregate
from bloomish.analysis.services.compiler.index_selection import with_view_body
from bloomish.analysis.services.compiler.program_builder import WILD, make_comparison
from bloomish.analysis.services.compiler.view_materialization import (
    ViewProperties,
    has_fallible_computation,
)
from bloomish.analysis.services.key_determinism import has_one_match_per_key
from bloomish.checks.dynamically_typed_rules import may_fail_on_type
from bloomish.ir import expression_rewriting
from bloomish.ir.service_structure import Written
from bloomish.ir.variable_binding import generated_variables, is_positive
from bloomish.ir.walk import aggregate_kinds, atoms_of, mentions, variables_of

_CONVERTING = (ir.Plain("float"), ir.Plain("Decimal"))


def inline_into_aggregate(
    service: Written, views: ViewProperties, rule: ir.Rule, operation: str = ""
) -> ir.Rule:
    """Return a rule that aggregates the body of the scratch which it reads, if that is possible."""
    calls = [
        body_literal
        for body_literal in rule.body
        if is_positive(body_literal) and body_literal.collection == operation
    ]
    match [body_literal for body_literal in rule.body if body_literal not in calls]:
        case [ir.Atom(negated=False) as literal] if is_incremental_aggregate(views, rule):
            view = _computing_rule(service, views, literal)
        case _:
            return rule
    if view is None:
        return rule
    copied = {
        old: new
        for old, new in zip(view.args, literal.args, strict=True)
        if isinstance(old, ir.Var) and new != WILD
    }

    def rename_variable(expr: ir.Expr) -> ir.Expr | None:
        return copied.get(expr, ir.Var(f"{expr.name}__row")) if isinstance(expr, ir.Var) else None

    given = frozenset[str]().union(*map(variables_of, calls))
    grouped = given.union(
        *(variables_of(arg) for arg in rule.args if not isinstance(arg, ir.Aggregate))
    )
    shown = frozenset[str]().union(*map(variables_of, rule.args))
    body = [
        *calls,
        *(
            expression_rewriting.transform_literal(view_literal, rename_variable)
            for view_literal in view.body
        ),
    ]
    values = {}
    for place, (old, new) in enumerate(zip(view.args, literal.args, strict=True)):
        assert not isinstance(old, ir.Aggregate)
        value = expression_rewriting.transform_expr(old, rename_variable)
        names = variables_of(new)
        if names & grouped and not views.can_push_down(view, place):
            return rule  # a call could no longer ask for one group
        if isinstance(old, ir.Var):
            continue
        if names & given:
            body.append(make_comparison("==", new, value))
        elif names & shown:
            values[new] = value
        elif has_fallible_computation(value):  # nothing reads the value, but it may fail
            body.append(make_comparison("==", ir.Var(f"unread__{place}"), value))
    args = tuple(expression_rewriting.transform_head_arg(arg, values.get) for arg in rule.args)
    return replace(rule, args=args, body=tuple(body))


def inline_computing_view(
    service: Written, views: ViewProperties, rule: ir.Rule, place: int, suffix: str
) -> ir.Rule | None:
    """Replace an atom by the body of a view that computes, if only this atom binds those values.

    The result no longer fails for rows of the view that its other literals exclude.
    """
    atom = rule.body[place]
    assert isinstance(atom, ir.Atom)
    view = _computing_rule(service, views, atom)
    if view is None:
        return None
    others = (*rule.body[:place], *rule.body[place + 1 :])
    bound = frozenset[str]().union(*map(generated_variables, others))
    args, body = [*view.args], [*view.body]
    for column, value in enumerate(view.args):
        if isinstance(value, (ir.Var, ir.Aggregate)):
            continue
        if variables_of(atom.args[column]) & bound:
            return None
        args[column] = name = ir.Var(f"computed__{column}")
        body.append(make_comparison("==", name, value))
    return with_view_body(rule, place, replace(view, args=tuple(args), body=tuple(body)), suffix)


def _computing_rule(service: Written, views: ViewProperties, reader: ir.Atom) -> ir.Rule | None:
    """Return the only rule of a view that computes one row from each match over tables.

    The atom that reads the view may have only distinct variables and wildcards.
    """
    name = reader.collection
    named = [arg for arg in reader.args if arg != WILD]
    if (
        len({arg for arg in named if isinstance(arg, ir.Var)}) < len(named)
        or len(views.rules(name)) != 1
        or service.has_lattice_columns(name)
        or views.view_never_fails(name)
    ):
        return None
    (rule,) = views.rules(name)
    plain = [arg for arg in rule.args if isinstance(arg, ir.Var)]
    read = [atom.collection for atom in atoms_of(rule)]
    own_lattices = {lattice.name for lattice in service.program.lattices}
    is_simple = not (
        aggregate_kinds(rule)
        or mentions(rule, ir.Now, ir.Field)  # an item of an optional tuple may be None
        or any(
            views.is_view(read_name) or service.has_lattice_columns(read_name) for read_name in read
        )
        or any(facts.collection == name for facts in service.program.facts)
        or may_fail_on_type(rule, service.collections, own_lattices)
    )
    if not is_simple or len({*plain}) < len(plain):
        return None
    for arg, column in zip(rule.args, service.collections[name].columns, strict=True):
        # A method such as `min` may return an int, which a float or Decimal column would convert.
        may_convert = mentions(arg, ir.Method) and column.type in _CONVERTING
        if may_convert or views.head_value_type(rule, arg) != column.type:
            return None
    return rule if has_one_match_per_key(service, rule, service.key_size(name)) else None
