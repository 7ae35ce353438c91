"""Lets a log retain its commands until every member has applied them.

A replica that catches up by snapshot never applies the commands in between.  Some programs lose
rows by that: see `checks/snapshot_coverage.py`.  So their logs differ from others in three ways:

- The log waits for a member that is down, however long that takes.
- A replica reports its position only when its disk has it, unless a snapshot would only skip
  answers: see `checks/recoverable_tables.py`.
- A member that has a state accepts a snapshot only if no member sends it the commands.  A snapshot
  offer may be outdated, or may come from a new member that never had the commands.
"""

from dataclasses import replace

from bloomish import ir
from bloomish.checks.snapshot_coverage import log_dependents, without_node_local_snapshots
from bloomish.ir.walk import atoms_of
from bloomish.programs.log.interface import (
    APPLIED,
    CURRENT,
    LACKS_STATE,
    LINE,
    MEMBERS,
    OFFER,
    REPAIR,
    SHUNNED,
    SUSPECT,
    TRUNCATING,
)

KEPT = "-kept"
"""A view with the number of commands that the log still holds.  It is empty if there are none."""
OFFERS = "-offers"
"""The collection that counts the snapshot offers at the current log position."""
WAITED = "-waited"
"""The collection that says that there were enough offers to accept one."""
AWAY = "-away"
"""The collection that says that a member is down."""
MAX_IGNORED_OFFERS = 20
"""After this many snapshot offers at one position, a replica concludes that no member has the next
command.
"""

INT = ir.Plain("int")
WILD = ir.Wild()


def retain_commands(program: ir.Program) -> ir.Program:
    """Change a program so that catching up by snapshot loses none of a replica's own rows."""
    logs = log_dependents(program)
    program = without_node_local_snapshots(program)
    names = {collection.name for collection in program.collections}
    for path, behind in logs.items():
        if not behind.needs_every_command:
            continue
        log = f"{path}.log."
        program = _add_command_count(_wait_for_all_members(program, log), log)
        if names >= {log + SHUNNED, log + LACKS_STATE, log + REPAIR}:  # stored rules may lack them
            program = _ignore_snapshot_offers(program, log)
    return program


def _wait_for_all_members(program: ir.Program, log: str) -> ir.Program:
    def patient(rule: ir.Rule) -> ir.Rule:
        suspected = [atom for atom in atoms_of(rule) if atom.collection == log + SUSPECT]
        return replace(
            rule, body=tuple(literal for literal in rule.body if literal not in suspected)
        )

    truncating = [log + name for name in TRUNCATING]
    rules = (patient(rule) if rule.head in truncating else rule for rule in program.rules)
    return replace(program, rules=tuple(rules))


def _add_command_count(program: ir.Program, log: str) -> ir.Program:
    """Add the view `KEPT`, which counts the commands in all batches of the log."""
    line = next((rule for rule in program.rules if rule.head == log + LINE), None)
    if line is None or isinstance(commands := line.args[-1], ir.Aggregate):
        return program
    body = (literal for literal in line.body if getattr(literal, "collection", "") != log + CURRENT)
    each = ir.Each((ir.Var("-command"),), commands)
    rule = ir.Rule(log + KEPT, log + KEPT, (ir.Aggregate("count"),), "<=", (*body, each))
    view = ir.Collection(log + KEPT, "scratch", (ir.Column("commands", INT),))
    return replace(program, collections=(*program.collections, view), rules=(*program.rules, rule))


def _ignore_snapshot_offers(program: ir.Program, log: str) -> ir.Program:
    rules: list[ir.Rule] = []

    def has(name: str, *args: ir.Expr) -> ir.Atom:
        return ir.Atom(log + name, args)

    def lacks(name: str, *args: ir.Expr) -> ir.Atom:
        return ir.Atom(log + name, args, negated=True)

    def rule(head: ir.Atom, op: ir.Operator, *body: ir.Literal) -> None:
        rules.append(ir.Rule(f"{log}-keeping_{len(rules)}", head.collection, head.args, op, body))

    donor, member, position, count = map(ir.Var, ("giver", "member", "position", "count"))
    yes = ir.Const(True)
    constant_one = ir.Const(1)
    offered = has(OFFER, WILD, donor, WILD, WILD)
    offers = has(OFFERS, position, count)
    counts = (offered, has(APPLIED, position), lacks(AWAY, WILD))
    rule(has(AWAY, yes), "<=", has(MEMBERS, member), has(SUSPECT, member))
    rule(has(OFFERS, position, constant_one), "<+", *counts, lacks(OFFERS, position, WILD))
    rule(has(OFFERS, position, ir.Binary("+", count, constant_one)), "<+-", *counts, offers)
    rule(offers, "<-", offers, lacks(APPLIED, position))
    rule(offers, "<-", offers, has(AWAY, WILD))
    enough = ir.Condition(ir.Binary(">=", count, ir.Const(MAX_IGNORED_OFFERS)))
    rule(has(WAITED, yes), "<=", offers, has(APPLIED, position), enough)
    may_take = (lacks(WAITED, WILD), lacks(LACKS_STATE, WILD), lacks(REPAIR, WILD, WILD, WILD))
    rule(has(SHUNNED, donor), "<=", offered, *may_take)
    flag = (ir.Column("yes", ir.Plain("bool")),)
    counted = (ir.Column("position", INT, key=True), ir.Column("count", INT))
    added = (
        ir.Collection(log + OFFERS, "table", counted),
        ir.Collection(log + WAITED, "scratch", flag),
        ir.Collection(log + AWAY, "scratch", flag),
    )
    return replace(
        program, collections=(*program.collections, *added), rules=(*program.rules, *rules)
    )
