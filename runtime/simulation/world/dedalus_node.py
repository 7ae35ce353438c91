"""The part of a Dedalus program that one node runs.

Dedalus describes all nodes as one database: the first column of each row is the node that holds it.
A real node sees its own rows only.  So its program gets the facts that are located at this node,
and facts that belong to no node, because every rule may read them.  Its rules get a condition: they
derive only where their location is this node.

A rule that joins rows of several nodes cannot work like this.  The reader of `.ded` files warns
about such rules.
"""

from collections.abc import Iterator, Sequence, Set
from dataclasses import replace

from bloomish import ir
from bloomish.ir.errors import BloomishError
from bloomish.ir.walk import walk_expressions
from bloomish.readers.dedalus.translate import is_arrival_rule, is_clock_rule
from bloomish.runtime.simulation.world.property_collections import POST, PRE, read_only_by

Place = tuple[str, int]
"""A collection, and the number of one of its columns."""


def check_nodes(program: ir.Program, nodes: Sequence[str]) -> None:
    """Raise BloomishError if a node's name occurs nowhere in the program.

    Such a node has nothing to do, so its name is probably mistyped.
    """
    known = {value for facts in program.facts for row in facts.rows for value in row}
    for rule in program.rules:
        known |= {part.value for part in walk_expressions(rule) if isinstance(part, ir.Const)}
    unknown = [node for node in nodes if node not in known]
    if unknown and program.facts:
        raise BloomishError(
            f"--nodes: the program never mentions {', '.join(unknown)}",
            fix=f"its facts are located at {', '.join(mentioned_nodes(program))}",
        )


def mentioned_nodes(program: ir.Program) -> tuple[str, ...]:
    """Return the texts that stand where a program needs a node, in its facts and rules.

    The first column of each row is a node, except in the specification.  A column also holds nodes
    if a rule copies it into such a first column.  An example is the second column of `node` in
    `log(Y, P)@async :- bcast(X, P), node(X, Y);`.
    """
    specification = {PRE, POST, *read_only_by(program, (PRE, POST))}
    places = {
        (collection.name, 0)
        for collection in program.collections
        if collection.name not in specification
    }
    places |= {("crash", 1), ("clock", 1)}
    rules = [list(_argument_columns(rule)) for rule in program.rules]
    while (
        more := {place for cells in rules for place in _columns_sharing_variable(cells, places)}
        - places
    ):
        places |= more
    facts = (
        ((fact.collection, column), value)
        for fact in program.facts
        for row in fact.rows
        for column, value in enumerate(row)
    )
    constants = (
        (place, arg.value) for cells in rules for place, arg in cells if isinstance(arg, ir.Const)
    )
    found = (value for place, value in (*facts, *constants) if place in places)
    return tuple(dict.fromkeys(value for value in found if isinstance(value, str)))


def _argument_columns(rule: ir.Rule) -> Iterator[tuple[Place, ir.HeadArg]]:
    """Yield the arguments of a rule with the columns in which they stand."""
    atoms = [(part.collection, part.args) for part in rule.body if isinstance(part, ir.Atom)]
    for name, args in ((rule.head, rule.args), *atoms):
        yield from (((name, column), arg) for column, arg in enumerate(args))


def _columns_sharing_variable(
    cells: Sequence[tuple[Place, ir.HeadArg]], places: Set[Place]
) -> Iterator[Place]:
    """Yield the columns that hold the same variable as one of the columns `places`."""
    nodes = {arg for place, arg in cells if place in places and isinstance(arg, ir.Var)}
    return (place for place, arg in cells if arg in nodes)


def program_at_node(program: ir.Program, node: str, nodes: Sequence[str]) -> ir.Program:
    """Return the part of `program` that `node` runs.  `nodes` lists all nodes."""
    facts = []
    for group in program.facts:
        rows = tuple(row for row in group.rows if not row or row[0] == node or row[0] not in nodes)
        if rows:
            facts.append(replace(group, rows=rows))
    rules = tuple(_restrict_to_this_node(rule, program) for rule in program.rules)
    return replace(program, facts=tuple(facts), rules=rules)


def _restrict_to_this_node(rule: ir.Rule, program: ir.Program) -> ir.Rule:
    """Add the condition `location == here`, unless the rule can match only rows of this node."""
    first = next((part for part in rule.body if isinstance(part, ir.Atom)), None)
    if is_arrival_rule(rule) or is_clock_rule(rule):
        return rule
    if first is None or not first.args or isinstance(first.args[0], ir.Wild):
        return rule
    binds_location = isinstance(first.args[0], ir.Var) and not first.negated
    if binds_location and _holds_own_rows_only(first.collection, program):
        return rule
    test = ir.Condition(ir.Binary("==", first.args[0], ir.Here()), first.span)
    return replace(rule, body=(*rule.body, test))


def _holds_own_rows_only(collection: str, program: ir.Program) -> bool:
    """Return whether each node holds only rows of this collection that are located at it.

    Facts and messages are located at the node that has them.  A row that a rule derives may name
    another node.
    """
    for rule in program.rules:
        if rule.head != collection:
            continue
        first = next(part for part in rule.body if isinstance(part, ir.Atom))
        if rule.args[:1] != first.args[:1]:
            return False
    rows = (row for facts in program.facts if facts.collection == collection for row in facts.rows)
    return all(isinstance(row[0], str) for row in rows)


def named_ticks(program: ir.Program) -> frozenset[int]:
    """Return the ticks whose rows a rule reads later, as `p(X)@1` does."""
    return frozenset(
        part.at
        for rule in program.rules
        for part in rule.body
        if isinstance(part, ir.Atom) and part.at is not None
    )
