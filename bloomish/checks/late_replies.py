"""Warns of a rule that joins an input with the stored replies to that same input.

    answer(request, count()) <= ask(request) & votes(request, _)

The input lasts one tick, and its replies come later.  So the rule never sees them.
"""

from collections.abc import Iterator
from itertools import permutations

from bloomish import ir
from bloomish.checks.address_flow import AddressFlow
from bloomish.checks.chance_meetings import events_of, sends_on, triggers_of
from bloomish.ir.diagnostics import Diagnostic
from bloomish.ir.variable_binding import is_positive
from bloomish.ir.walk import variables_of


def late_reply_warnings(
    deployment: ir.Deployment, flow: AddressFlow, role: ir.Role, rule: ir.Rule
) -> Iterator[Diagnostic]:
    """Yield a warning if a rule can only fire for an input that its client repeats."""
    for event, stored in permutations(filter(is_positive, rule.body), 2):
        triggers = list(triggers_of(flow, role, event.collection) or ())
        if [one.kind for one in triggers] != ["input"]:
            continue
        if not variables_of(event) & variables_of(stored) or _is_cache(role, rule, stored):
            continue
        if _holds_replies_to(deployment, flow, role, stored.collection, triggers[0]):
            yield Diagnostic(
                "same-tick",
                rule.span,
                f"`{event.collection}` lasts only one tick, and is gone when its reply reaches "
                f"`{stored.collection}`",
                f"store the rows of `{triggers[0].name}` in a `table`, and let this rule read "
                "that table",
            )
            return


def _is_cache(role: ir.Role, rule: ir.Rule, stored: ir.Atom) -> bool:
    """Return whether the rule may be meant for later requests only.

    Then another rule answers the first request, or tests that no reply is stored yet.
    """
    return rule.op == "<-" or any(
        (other.head == rule.head and other is not rule)
        or any(
            isinstance(atom, ir.Atom) and atom.negated and atom.collection == stored.collection
            for atom in other.body
        )
        for other in role.program.rules
    )


def _holds_replies_to(
    deployment: ir.Deployment, flow: AddressFlow, role: ir.Role, name: str, request: ir.Collection
) -> bool:
    """Return whether all rows of a collection are replies to messages that one input causes."""
    replies = _events_behind(flow, role, name)
    if not replies or any(not reply.wire or not flow.senders[reply.wire] for reply in replies):
        return False
    for replier, reply in sends_on(deployment, flow, replies):
        asked = {
            flow.collection(replier.name, atom.collection)
            for atom in filter(is_positive, reply.body)
            if reply.args[0] in atom.args[1:]
        }
        sends = [*sends_on(deployment, flow, asked)]
        if not sends or any(
            sender.name != role.name or events_of(flow, role, send) != {request}
            for sender, send in sends
        ):
            return False
    return True


def _events_behind(flow: AddressFlow, role: ir.Role, name: str) -> set[ir.Collection]:
    """Return the events whose rows a table or a view of tables keeps; none if it has others."""
    if triggers_of(flow, role, name):
        return set()
    events: set[ir.Collection] = set()
    names = [name]
    for head in names:
        if any(facts.collection == head for facts in role.program.facts):
            return set()
        for rule in (rule for rule in role.program.rules if rule.head == head and rule.op != "<-"):
            if found := events_of(flow, role, rule):
                events |= found
            else:
                names += {atom.collection for atom in filter(is_positive, rule.body)} - {*names}
    return events
