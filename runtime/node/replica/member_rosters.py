"""Lets the rosters of a replica follow the members of its log.

A roster lists the nodes that the cluster file had when the node started.  But the log decides who
its replicas are.  So the rules of a replica read the members instead of the roster of its own role:
a row that they send to all replicas reaches an added replica, and no longer goes to a removed one.

Three kinds of rosters stay as they are.  The log's own roster names its founders.  The roster of an
embedded protocol stays, because the protocol may need fixed participants.  A roster whose size a
rule reads stays, because that size is a constant and must match the rows.
"""

from dataclasses import replace

from bloomish import ir
from bloomish.ir.walk import mentions, walk_expressions
from bloomish.programs.log.interface import CONFIGURATION, FOUNDERS, MEMBERS
from bloomish.runtime.node.replica.log_discovery import log_prefixes

CURRENT = "-replicas"
"""The view that takes the place of the rosters."""


def bind_rosters_to_members(program: ir.Program) -> ir.Program:
    """Return the program that a replica runs: its rules read the members of its log."""
    declared = {collection.name: collection for collection in program.collections}
    log = next((prefix for prefix in log_prefixes(program) if prefix + FOUNDERS in declared), None)
    if log is None:
        return program
    founders = declared[log + FOUNDERS]
    protocols = tuple(f"{guard.scope}." for guard in program.guards if guard.scope)
    counting = (rule for rule in program.rules if mentions(rule, ir.Size))
    sized = {
        part.of for rule in counting for part in walk_expressions(rule) if isinstance(part, ir.Size)
    }
    rosters = {
        collection.name
        for collection in program.collections
        if collection.kind == "roster"
        and collection.role == founders.role
        and collection is not founders
        if not collection.name.startswith(protocols) and collection.name not in sized
    }
    if not rosters:
        return program

    def following(literal: ir.Literal) -> ir.Literal:
        if isinstance(literal, ir.Atom) and literal.collection in rosters:
            return replace(literal, collection=CURRENT)
        return literal

    def rewrite_rule(rule: ir.Rule) -> ir.Rule:
        body = tuple(map(following, rule.body))
        return rule if body == rule.body else replace(rule, body=body)

    node = (ir.Var("node"),)
    unknown = ir.Atom(log + CONFIGURATION, (ir.Wild(),), negated=True)
    rules = (
        *map(rewrite_rule, program.rules),
        ir.Rule("-members", CURRENT, node, "<=", (ir.Atom(log + MEMBERS, node),)),
        ir.Rule("-declared", CURRENT, node, "<=", (ir.Atom(founders.name, node), unknown)),
    )
    current = ir.Collection(CURRENT, "scratch", founders.columns)
    return replace(program, collections=(*program.collections, current), rules=rules)
