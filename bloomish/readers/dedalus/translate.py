"""Translates rules and facts into an `ir.Program`.

- Every predicate becomes a `scratch`, and every `@next` rule becomes a `<+` rule. So a rule such as
  `p(X)@next :- p(X)` keeps its meaning.
- A predicate `p` may have `@async` rules beside others, but a channel of the IR takes only `<~`. So
  the messages of `p` travel in a channel `p@async`, and one rule of origin "arrival" delivers them:
  `p(...) <= p@async(...)`.
- A rule runs at the location in the first column of its first body predicate. Molly adds a `clock`
  literal that binds a location or destination to each node in turn, if nothing else binds it. Here
  this is an atom of the roster `node@all`.
- The runtime provides `clock` and `crash`. `clock` follows the tick number. `crash` is a const that
  fault injection fills, because its rows are the same in all ticks of a run.
"""

from dataclasses import replace

from bloomish import ir
from bloomish.checks.check_passes import check_heads, check_recursion, check_safety
from bloomish.checks.size_limits import check_rule_size, check_width
from bloomish.checks.type_relations import ADDRESS, ANY, INT
from bloomish.ir.declaration_lookup import Schema
from bloomish.ir.text import type_text
from bloomish.ir.variable_binding import generated_variables, is_positive
from bloomish.ir.walk import variables_of
from bloomish.lattices.values import Values
from bloomish.notation.mutual_bindings import with_mutual_bindings
from bloomish.readers.column_inference import Place, infer_collections, infer_columns
from bloomish.readers.dedalus.includes import SourceWarning, StatementCollector
from bloomish.readers.distinct_aggregates import split_for_distinct
from bloomish.readers.generated_names import name_rules_by_head

ARRIVAL = "arrival"
PROVIDED = "provided"
ALL_NODES = "node@all"
"""The roster of all declared nodes. Molly's clock binds a free location to each of them."""
_PROVIDED = {
    ir.CRASH: {"observer": ADDRESS, "node": ADDRESS, "time": INT},
    ir.CLOCK: {"sender": ADDRESS, "receiver": ADDRESS, "time": INT, "arrival": INT},
}
"""The columns of the relations that the runtime provides."""


def translate(
    name: str, sources: StatementCollector, span: ir.Span
) -> tuple[ir.Program, list[SourceWarning]]:
    """Return the whole program, and warnings for the user."""
    for rule in sources.rules:
        check_rule_size(rule)
    warnings = list(sources.warnings)
    defined = {rule.head for rule in sources.rules} | {facts.collection for facts in sources.facts}
    provided = _PROVIDED.keys() - defined
    for collection in infer_collections(sources.rules, sources.facts).values():
        check_width(collection)
        if collection.name not in defined and collection.name not in provided:
            what = f"`{collection.name}` has no facts and no rules, so it is always empty"
            warnings.append(SourceWarning(collection.span, what))
    rules: list[ir.Rule] = []
    for rule in name_rules_by_head(sources.rules):
        rule, unknown = _wildcard_negated_variables(_bind_locations(rule))
        warnings += unknown
        rules += _with_distinct_sum(with_mutual_bindings(rule))
    collections = infer_collections(rules, sources.facts)
    given: dict[Place, ir.Type] = {(collection_name, 0): ADDRESS for collection_name in collections}
    for relation in sorted(provided & collections.keys()):
        size = max(len(collections[relation].columns), 3)
        columns = [ir.Column(*column) for column in _PROVIDED[relation].items()][:size]
        given |= {(relation, place): column.type for place, column in enumerate(columns)}
        kind: ir.Kind = "const" if relation == ir.CRASH else "scratch"
        collections[relation] = replace(collections[relation], kind=kind, columns=tuple(columns))
        if relation == ir.CLOCK:
            rules.append(_clock_rule(len(columns)))
    if any(_reads_collection(rule, ALL_NODES) for rule in rules):
        address = (ir.Column("address", ADDRESS),)
        collections[ALL_NODES] = ir.Collection(ALL_NODES, "roster", address, role="node")
    program = ir.Program(
        name, tuple(collections.values()), tuple(rules), tuple(sources.facts),
        notation="dedalus", span=span,
    )  # fmt: skip
    program, types = infer_columns(program, given)
    for collection in program.collections:
        for place, column in enumerate(collection.columns):
            if column.type == ANY and len(types[collection.name, place]) > 1:
                found = " and ".join(sorted(map(type_text, types[collection.name, place])))
                what = (
                    f"column {place + 1} of `{collection.name}` is used as {found}, so it has no "
                    "type"
                )
                warnings.append(SourceWarning(collection.span, what))
    schema = Schema(_with_hidden_channels(program))
    # Run all checks except that of types, which are never an error in Dedalus.
    for check in (check_heads, check_safety, check_recursion):
        check(schema, Values())
    return schema.program, warnings


def _bind_locations(rule: ir.Rule) -> ir.Rule:
    """Bind a rule's location and its receiver to every node, if the body leaves them unbound."""
    bound = frozenset().union(*map(generated_variables, rule.body))
    first = next(literal for literal in rule.body if isinstance(literal, ir.Atom))
    ends = (*first.args[:1], *(rule.args[:1] if rule.op == "<~" else ()))
    free = dict.fromkeys(arg for arg in ends if isinstance(arg, ir.Var) and arg.name not in bound)
    nodes = (ir.Atom(ALL_NODES, (variable,), span=rule.span) for variable in free)
    return replace(rule, body=(*rule.body, *nodes))


def _wildcard_negated_variables(rule: ir.Rule) -> tuple[ir.Rule, list[SourceWarning]]:
    """Replace variables that only occur in a negated predicate by `_`, and warn of them."""
    told = (
        literal for literal in rule.body if not isinstance(literal, ir.Atom) or not literal.negated
    )
    known = frozenset().union(*map(variables_of, (*rule.args, *told)))
    body = []
    warnings = []
    for literal in rule.body:
        if isinstance(literal, ir.Atom):
            free = [
                arg for arg in literal.args if isinstance(arg, ir.Var) and arg.name not in known
            ]
            args = (ir.Wild() if arg in free else arg for arg in literal.args)
            literal = replace(literal, args=tuple(args))
            for variable in free:
                what = (
                    f"`{variable.name}` occurs only in a negated predicate, so it means any value"
                )
                warnings.append(SourceWarning(literal.span, f"{what}, like `_`"))
        body.append(literal)
    return replace(rule, body=tuple(body)), warnings


def _with_distinct_sum(rule: ir.Rule) -> list[ir.Rule]:
    """Let a sum range over the distinct values of the named variables, as Molly does."""
    atoms = [literal for literal in rule.body if is_positive(literal)]
    sums = any(isinstance(arg, ir.Aggregate) and arg.kind.is_sum for arg in rule.args)
    if not sums or not any(ir.Wild() in atom.args for atom in atoms):
        return [rule]
    location = next(literal.args[:1] for literal in rule.body if isinstance(literal, ir.Atom))
    named = (arg for atom in atoms for arg in atom.args if isinstance(arg, ir.Var))
    row = dict.fromkeys(expr for expr in (*location, *named) if expr != ir.Wild())
    return split_for_distinct(rule, tuple(row), f"{rule.name}@vars", "distinct")


def _with_hidden_channels(program: ir.Program) -> ir.Program:
    """Add a hidden channel for each predicate that is sent, and the rule that delivers its rows."""
    declared = {collection.name: collection for collection in program.collections}
    rules = []
    channels = {}
    arrivals = []
    for rule in program.rules:
        if rule.op == "<~":
            of = declared[rule.head]
            span = rule.span
            rule = replace(rule, head=f"{of.name}@async")
            if rule.head not in channels:
                columns = (replace(of.columns[0], type=ADDRESS), *of.columns[1:])
                channels[rule.head] = ir.Collection(
                    rule.head, "channel", columns, wire=of.name, span=span
                )
                row = tuple(ir.Var(column.name) for column in columns)
                body = (ir.Atom(rule.head, row, span=span),)
                name = f"{of.name}_arrival"
                arrivals.append(ir.Rule(name, of.name, row, "<=", body, ARRIVAL, span))
        rules.append(rule)
    collections = (*program.collections, *channels.values())
    return replace(program, collections=collections, rules=(*rules, *arrivals))


def _clock_rule(arity: int) -> ir.Rule:
    """Return `clock(From, To, Time, Arrival)`: one row for each node that this one can reach."""
    arrival = ir.Binary("+", ir.TickNumber(), ir.Const(1))
    row = (ir.Here(), ir.Var("To"), ir.TickNumber(), arrival)[:arity]
    body = (ir.Atom(ALL_NODES, (ir.Var("To"),)),)
    return ir.Rule("clock_provided", ir.CLOCK, row, "<=", body, origin=PROVIDED)


def _reads_collection(rule: ir.Rule, collection: str) -> bool:
    return any(
        isinstance(literal, ir.Atom) and literal.collection == collection for literal in rule.body
    )


def is_arrival_rule(rule: ir.Rule) -> bool:
    """Return whether a rule copies what has arrived on the hidden channel of a predicate."""
    first = rule.body[0]
    return isinstance(first, ir.Atom) and first.collection == f"{rule.head}@async"


def is_clock_rule(rule: ir.Rule) -> bool:
    """Return whether a rule provides `clock`."""
    return (
        rule.head == ir.CLOCK
        and _reads_collection(rule, ALL_NODES)
        and ir.TickNumber() in rule.args
    )
