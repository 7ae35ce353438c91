"""Warns of a rule that needs messages of two senders in one tick.

A message, an input or a firing of a timer lasts one tick.  Rows that one node sends in one tick
arrive together.  Nothing brings other rows into one tick, so such a rule almost never fires.
"""

from collections.abc import Iterator
from itertools import combinations, product

from bloomish import ir
from bloomish.checks.address_flow import AddressFlow
from bloomish.checks.ephemeral_collections import SOURCES, ephemeral_collections
from bloomish.ir.diagnostics import Diagnostic
from bloomish.ir.variable_binding import is_positive
from bloomish.ir.walk import conjuncts


def chance_meeting_warnings(
    deployment: ir.Deployment, flow: AddressFlow, role: ir.Role, rule: ir.Rule
) -> Iterator[Diagnostic]:
    """Yield a warning if a rule of a role joins two events that share a tick only by chance."""
    ephemeral = ephemeral_collections(role.program)
    events = [atom for atom in rule.body if is_positive(atom) and atom.collection in ephemeral]
    for first, second in combinations(events, 2):
        ones, others = (triggers_of(flow, role, atom.collection) for atom in (first, second))
        if not (ones and others):
            continue
        if all(_arrive_apart(deployment, flow, *pair) for pair in product(ones, others)):
            needs = f"`{first.collection}` and `{second.collection}`"
        elif _have_different_senders(deployment, flow, role.name, rule, first, second):
            needs = f"rows of `{first.collection}` from two nodes"
        else:
            continue
        yield Diagnostic(
            "same-tick",
            rule.span,
            f"this rule needs {needs} in one tick, but they arrive separately, and each lasts "
            "only one tick",
            "store the rows that may come first in a `table`, and let this rule read that table",
        )
        return


def passing_total_warnings(flow: AddressFlow, role: ir.Role, rule: ir.Rule) -> Iterator[Diagnostic]:
    """Yield a warning if an output with a key shows a total of the messages of one tick."""
    head = flow.collection(role.name, rule.head)
    is_total = any(
        isinstance(arg, ir.Aggregate) and (arg.kind.counts or arg.kind.is_sum) for arg in rule.args
    )
    atoms = [*filter(is_positive, rule.body)]
    if not (is_total and head.kind == "output" and any(column.key for column in head.columns)):
        return
    events = events_of(flow, role, rule)
    if len(atoms) == 1 and events and all(flow.senders[event.wire] for event in events):
        yield Diagnostic(
            "same-tick",
            rule.span,
            f"this total covers only the rows of one tick, because `{atoms[0].collection}` keeps "
            "no row",
            "store the rows in a `table`, each with an id, and let this rule read that table",
        )


def triggers_of(
    flow: AddressFlow, role: ir.Role, name: str, above: tuple[str, ...] = ()
) -> set[ir.Collection] | None:
    """Return the channels, inputs and timers that give a collection its rows.

    Return None if the collection can have rows in a tick without any of these.
    """
    collection = flow.collection(role.name, name)
    if collection.kind in SOURCES:
        return {collection}
    if name not in ephemeral_collections(role.program):
        return None
    found: set[ir.Collection] = set()
    for rule in role.program.rules:
        if rule.head != name or name in above:
            continue
        read = [atom.collection for atom in rule.body if is_positive(atom)]
        needed = [triggers_of(flow, role, other, (*above, name)) for other in read]
        if rule.op != "<=" or all(triggers is None for triggers in needed):
            return None
        found.update(*filter(None, needed))
    return found


def events_of(flow: AddressFlow, role: ir.Role, rule: ir.Rule) -> set[ir.Collection]:
    """Return the channels, inputs and timers that make a rule fire; none for a standing rule."""
    read = (triggers_of(flow, role, atom.collection) for atom in filter(is_positive, rule.body))
    return set[ir.Collection]().union(*filter(None, read))


def sends_on(
    deployment: ir.Deployment, flow: AddressFlow, channels: set[ir.Collection]
) -> Iterator[tuple[ir.Role, ir.Rule]]:
    wires = {channel.wire for channel in channels if channel.wire}
    for role in deployment.roles:
        for rule in role.program.rules:
            if flow.collection(role.name, rule.head).wire in wires:
                yield role, rule


def _arrive_apart(
    deployment: ir.Deployment, flow: AddressFlow, one: ir.Collection, other: ir.Collection
) -> bool:
    """Return whether two events differ in their kind, their senders, or the inputs behind them."""
    if one.kind != other.kind:
        return True
    senders, others = flow.senders[one.wire], flow.senders[other.wire]
    if not (senders and others) or senders.isdisjoint(others):
        return bool(senders and others)
    causes, other_causes = (
        [events_of(flow, *send) for send in sends_on(deployment, flow, {channel})]
        for channel in (one, other)
    )
    return all(
        {event.kind for event in first} == {event.kind for event in second} == {"input"}
        and first.isdisjoint(second)
        for first, second in product(causes, other_causes)
    )


def _have_different_senders(
    deployment: ir.Deployment,
    flow: AddressFlow,
    role: str,
    rule: ir.Rule,
    first: ir.Atom,
    second: ir.Atom,
) -> bool:
    """Return whether two atoms of one channel must differ in a column that names the sender."""
    wire = flow.collection(role, first.collection).wire
    sends = [
        send
        for sender in deployment.roles
        for send in sender.program.rules
        if flow.collection(sender.name, send.head).wire == wire
    ]
    if first.collection != second.collection or not wire or not sends:
        return False
    unequal = [
        {test.left, test.right}
        for literal in rule.body
        if isinstance(literal, ir.Condition)
        for test in conjuncts(literal.test)
        if isinstance(test, ir.Binary) and test.op in ("!=", "<", ">")
    ]
    return any(
        all(send.args[place] == ir.Here() for send in sends)
        and one != other
        and ({one, other} in unequal or isinstance(one, ir.Const) and isinstance(other, ir.Const))
        for place, (one, other) in enumerate(zip(first.args, second.args, strict=True))
    )
