"""Translates clauses that can only be computed for given values.

In `(fac[N] == F) <= (N > 0) & (F == N * fac[N-1])`, the value of N comes from the caller. So do all
values of a test, such as `near(X, Y) <= (X < Y + 2) & (Y < X + 2)`. pyDatalog evaluates such
clauses by calling them. Here the calls become rows of a relation `needs_fac(N)`. This is the
magic-sets rewriting (Beeri and Ramakrishnan, 1987).
"""

from collections import defaultdict, deque
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import replace

from bloomish import ir
from bloomish.checks.range_restriction import binds_all_variables
from bloomish.ir.variable_binding import UnboundVariables, evaluation_order
from bloomish.ir.walk import variables_of
from bloomish.readers.pydatalog.clause_overriding import override_guards, recursive_components
from bloomish.readers.pydatalog.literals import ORIGIN, is_function, is_query, pattern_conditions

Needed = Mapping[str, tuple[int, ...]]
"""Maps each relation to the columns whose values its callers must give."""


def add_demand_rules(
    rules: Sequence[ir.Rule], facts: Sequence[ir.Facts]
) -> tuple[list[ir.Rule], list[ir.Facts]]:
    """Add the rules and facts that say for which values each clause is needed.

    Also add the guards by which a later clause of a function overrides an earlier one.
    """
    later = override_guards(rules)
    stated = {fact.collection for fact in facts}
    guards = defaultdict(list, later.guards)
    for place, rule in enumerate(rules):
        if is_function(rule.head) and rule.head in stated:  # a fact overrides all clauses
            keys = _key_arguments(range(len(rule.args) - 1), rule.args)
            guards[place].insert(
                0, ir.Atom(facts_table_name(rule.head), (*keys, ir.Wild()), negated=True)
            )
    rules = [*rules, *later.helpers]
    needed = _required_input_columns(
        [replace(rule, body=(*rule.body, *guards[index])) for index, rule in enumerate(rules)]
    )
    found = []
    calls = list(facts)
    cycles = recursive_components(rules)
    outer = []
    for place, rule in enumerate(rules):
        body = (*rule.body, *guards[place])
        if rule.head in needed:  # the guards come first, because they end a recursion
            first = _demand_literals(
                rule.head, _key_arguments(needed[rule.head], rule.args), rule.span
            )
            body = (*first, *guards[place], *rule.body)
        found.append(replace(rule, body=body))
        for number, literal in enumerate(body):
            if isinstance(literal, ir.Atom) and literal.collection in needed:
                name = _demand_relation_name(literal.collection)
                keys = _key_arguments(needed[literal.collection], literal.args)
                if all(isinstance(key, ir.Const) for key in keys):
                    row = tuple(key.value for key in keys if isinstance(key, ir.Const))
                    calls.append(ir.Facts(name, (row,), span=rule.span))
                else:
                    outer += [len(found)] * (literal.collection not in cycles[rule.head])
                    before = _runnable_literals(body[:number])
                    found.append(ir.Rule("", name, keys, "<=", before, ORIGIN, rule.span))
    _break_negation_cycles(found, outer)
    for function, alarm in later.alarms:
        if function.collection in needed:
            first = _demand_literals(function.collection, function.args[:-1], alarm.span)
            alarm = replace(alarm, body=(*first, *alarm.body))
        found.append(alarm)
    return found, calls


def _demand_literals(relation: str, args: Sequence[ir.Expr], span: ir.Span) -> list[ir.Literal]:
    """Return literals that bind `args` to the values for which `relation` is called."""
    given = [
        ir.Var(f"given_{position}") if isinstance(arg, ir.TupleExpr) else arg
        for position, arg in enumerate(args)
    ]
    patterns = (
        (arg, container) for arg, container in zip(args, given, strict=True) if arg is not container
    )
    tests = (
        condition
        for arg, container in patterns
        for condition in pattern_conditions(arg, container, span)
    )
    return [ir.Atom(_demand_relation_name(relation), tuple(given)), *tests]


def _runnable_literals(body: Sequence[ir.Literal]) -> tuple[ir.Literal, ...]:
    """Return the literals whose variables can be bound.

    A pattern that only a later call would fill is left out.
    """
    try:
        evaluation_order(body)
    except UnboundVariables as stuck:
        return tuple(literal for literal in body if literal not in stuck.waiting)
    return tuple(body)


def _break_negation_cycles(rules: list[ir.Rule], calls: Iterable[int]) -> None:
    """Break each cycle through a negation by dropping atoms from the rules at the indices `calls`.

    Those rules then ask for more values than are needed. `calls` has no recursive calls.

    Such cycles arise because all calls of a relation share its rows. In `f[X] + f[Y]`, the second
    call waits for the first. If `f` has a negation, the first call in turn waits for all calls.
    """
    cycles = recursive_components(rules)
    wrong = {
        name
        for rule in rules
        for literal in rule.body
        if isinstance(literal, ir.Atom)
        and literal.negated
        and literal.collection in cycles[rule.head]
        for name in cycles[rule.head]
    }
    for place in calls:
        rule = rules[place]
        if rule.head in wrong:
            for literal in rule.body[::-1]:
                if isinstance(literal, ir.Atom) and literal.collection in cycles[rule.head]:
                    fewer = replace(
                        rule,
                        body=_runnable_literals(
                            [other for other in rule.body if other is not literal]
                        ),
                    )
                    rule = fewer if binds_all_variables(fewer) and fewer.body else rule
        rules[place] = rule


def _required_input_columns(rules: Sequence[ir.Rule]) -> Needed:
    """Return the columns that callers must give, for each relation that has any."""
    needed: dict[str, tuple[int, ...]] = {}
    offers = _binding_strengths(rules)
    callers = defaultdict[str, list[ir.Rule]](list)
    for rule in rules:
        for name in {
            rule.head,
            *(literal.collection for literal in rule.body if isinstance(literal, ir.Atom)),
        }:
            callers[name].append(rule)
    pending = deque(rules)
    while pending:
        rule = pending.popleft()
        known = needed.get(rule.head, ())
        if (rule.head, 0) not in offers or _binds_all_variables(rule, known, needed):
            continue
        free = [
            position
            for position, arg in enumerate(rule.args)
            if isinstance(arg, ir.Var | ir.TupleExpr)
        ]
        columns = [*known]
        if is_function(rule.head):
            columns = [*range(len(rule.args) - 1)]
        elif _binds_all_variables(rule, {*known, *free}, needed):
            columns = sorted({*known, *free})
            for _, place in sorted(
                (offers[rule.head, position], -position)
                for position in free
                if position not in known
            ):
                fewer = [position for position in columns if position != -place]
                columns = fewer if _binds_all_variables(rule, fewer, needed) else columns
        if tuple(columns) != known:  # a clause may pass on what it needs to its own callers
            needed[rule.head] = tuple(columns)
            pending += callers[rule.head]
    return needed


def _binding_strengths(rules: Sequence[ir.Rule]) -> dict[tuple[str, int], int]:
    """Map each `(relation, column)` to how surely its callers give it a value.

    The result is 2 if all callers do, 1 if they might, and 0 if some caller does not.
    """
    found: dict[tuple[str, int], int] = {}
    for rule in rules:
        bound = set[str]()
        passed = (
            set()
            if is_query(rule.head)
            else {variable for arg in rule.args for variable in variables_of(arg)}
        )
        for literal in rule.body:
            if isinstance(literal, ir.Atom):
                for place, arg in enumerate(literal.args):
                    names = variables_of(arg)
                    column = (getattr(literal, "collection", ""), place)
                    offer = (names <= bound) + (names <= bound | passed)
                    found[column] = min(found.get(column, offer), offer)
            bound |= variables_of(literal)
    return found


def _binds_all_variables(rule: ir.Rule, given: Iterable[int], needed: Needed) -> bool:
    """Return whether a rule gives a value to all of its variables, if some columns are given."""
    body = _demand_literals(rule.head, _key_arguments(given, rule.args), rule.span)
    for literal in rule.body:
        columns = needed.get(literal.collection, ()) if isinstance(literal, ir.Atom) else ()
        if columns and isinstance(literal, ir.Atom) and not literal.negated:
            call = ir.Call("call", _key_arguments(columns, literal.args))
            others = (arg for place, arg in enumerate(literal.args) if place not in columns)
            literal = ir.Each((*others,), call, literal.span)
        body.append(literal)
    return binds_all_variables(replace(rule, body=tuple(body)))


def _key_arguments(places: Iterable[int], args: Sequence[ir.HeadArg]) -> tuple[ir.Expr, ...]:
    """Return the arguments at these indices, without aggregates, which are never keys."""
    chosen = (args[place] for place in places)
    return tuple(arg for arg in chosen if not isinstance(arg, ir.Aggregate))


def _demand_relation_name(relation: str) -> str:
    # No clause can use this name, and it does not look like the name of a function.
    return f"needs_{relation}."


def facts_table_name(collection: str) -> str:
    """Return the name for the facts of a collection that also has rules."""
    stem, sign, rest = collection.partition("[" if is_function(collection) else "/")
    return f"{stem}_given{sign}./{rest}"
