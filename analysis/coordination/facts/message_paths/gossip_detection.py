"""Gossip: rows that a timer overwrites and sends, and of which the receivers keep the greatest.

    beats(here, number) <+- timer(number)
    gossip(peer, member, beat) <~ timer(_) & peers(peer) & beats(member, beat)
    beats(member, beat) <+- gossip(_, member, beat) & beats(member, known) & (beat > known)

No firing repeats the row of the firing before.  But the next row makes up for a lost one, and a
late or repeated row changes nothing.  So the channel needs no guarantee.
"""

from collections.abc import Collection, Iterator

from bloomish import ir
from bloomish.analysis.dependency_graph_queries import AnalysisGraph, RuleNode, reachable_from
from bloomish.ir.walk import conjuncts, variables_of

Column = tuple[str, int]
"""A collection, and the position of one of its columns."""
GREATEST = ("Max", "Lex")
"""The lattices that keep only the greatest of their values."""


def is_superseded(system: AnalysisGraph, overwrite: RuleNode, sender: RuleNode) -> bool:
    """Return whether the rows that `sender` sends after an overwrite make up for earlier rows."""
    table = overwrite.head
    places = system.nodes[table].plain_value_columns
    if any(isinstance(overwrite.rule.args[place], ir.Const) for place in places):
        return False  # the timer resets a total, which the next row then lacks
    rising = [(table, place) for place in places if rises(system, overwrite, place)]
    counters = derived_columns(system, rising)
    changing = derived_columns(system, [(table, place) for place in places])
    effects = (
        rule_node
        for node in system.downstream_collections(
            [sender.head], lambda rule_node: _passes_on(system, rule_node)
        )
        for rule_node in system.readers[node]
        if not _passes_on(system, rule_node)
    )
    return bool(rising) and all(
        _keeps_greatest(
            system,
            rule_node,
            _derived_from(rule_node, counters),
            _derived_from(rule_node, changing),
        )
        for rule_node in effects
    )


def rises(system: AnalysisGraph, overwrite: RuleNode, place: int) -> bool:
    """Return whether a rule sets a column to the time, a timer's number, or the next number."""
    value = overwrite.rule.args[place]
    match value:
        case ir.Now() | ir.Binary("+", ir.Now(), _):
            return True
        case ir.Binary("+", ir.Var() as old, ir.Const(int(step))) if step > 0:
            return old in old_values(overwrite, place)
    timers = (
        body_atom
        for body_atom in overwrite.positives
        if system.nodes[body_atom.node].kind == "periodic"
    )
    return any(body_atom.atom.args == (value,) for body_atom in timers)


def old_values(rule_node: RuleNode, place: int) -> list[ir.Expr]:
    """Return what a rule reads in a column of its own head."""
    return [
        body_atom.atom.args[place]
        for body_atom in rule_node.positives
        if body_atom.node == rule_node.head
    ]


def _passes_on(system: AnalysisGraph, rule_node: RuleNode) -> bool:
    """Return whether a rule only hands rows to other rules, by a view or a channel."""
    head = system.nodes[rule_node.head]
    return head.kind in ("scratch", "channel") and not head.persisted


def derived_columns(system: AnalysisGraph, columns: list[Column]) -> list[Column]:
    """Return these columns, and the columns of views and channels that are computed from them."""

    def onward(column: Column) -> Iterator[Column]:
        for rule_node in system.readers[column[0]]:
            if _passes_on(system, rule_node):
                yield from ((rule_node.head, place) for place in _derived_from(rule_node, [column]))

    return reachable_from(columns, onward)


def _derived_from(rule_node: RuleNode, columns: Collection[Column]) -> set[int]:
    """Return the positions in a rule's head whose values are computed from some columns."""
    read = {
        name
        for body_atom in rule_node.positives
        for place, arg in enumerate(body_atom.atom.args)
        if (body_atom.node, place) in columns
        for name in variables_of(arg)
    }
    return {place for place, arg in enumerate(rule_node.rule.args) if read & variables_of(arg)}


def _keeps_greatest(
    system: AnalysisGraph, rule_node: RuleNode, counters: set[int], changing: set[int]
) -> bool:
    """Return whether a receiver's rule ends the same if it misses all rows but the greatest.

    `changing` has the positions in its head that differ between firings, and `counters` those that
    rise.
    """
    head = system.nodes[rule_node.head]
    args = rule_node.rule.args
    types = ((place, column.type) for place, column in enumerate(head.columns))
    maxima = {
        place for place, type_ in types if isinstance(type_, ir.Lattice) and type_.name in GREATEST
    }
    if not changing <= {*head.plain_value_columns, *(maxima & counters)}:
        return False  # each firing gets a row of its own
    if not all(
        isinstance(args[place], (ir.Var, ir.Const, ir.Now)) for place in head.plain_value_columns
    ):
        return False  # the rule may add up the rows
    if changing <= maxima or any(
        body_atom.node == rule_node.head for body_atom in rule_node.negatives
    ):
        return True
    return rule_node.op == "<+-" and any(
        _requires_greater(rule_node, args[place], old)
        for place in counters
        for old in old_values(rule_node, place)
    )


def _requires_greater(rule_node: RuleNode, new: ir.HeadArg, old: ir.Expr) -> bool:
    """Return whether a rule fires only if the value `new` is at least `old`."""
    tests = (test for condition in rule_node.conditions for test in conjuncts(condition.test))
    return any(
        (test.left, test.right) == ((new, old) if test.op[0] == ">" else (old, new))
        for test in tests
        if isinstance(test, ir.Binary) and test.op in ("<", "<=", ">", ">=")
    )
