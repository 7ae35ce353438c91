"""Faults that an insertion might have.  Each takes a coordinated deployment, and spoils it."""

import re
from dataclasses import replace

from bloomish import ir
from bloomish.ir.walk import atoms_of


def in_programs(change):
    """Return a fault that changes the program of each role."""

    def spoil(deployed):
        roles = (replace(one, program=change(one.program)) for one in deployed.deployment.roles)
        return replace(deployed, deployment=replace(deployed.deployment, roles=tuple(roles)))

    return spoil


def in_rules(change):
    """Return a fault that replaces each rule by another one, or drops it for None."""
    return in_programs(
        lambda program: replace(program, rules=tuple(filter(None, map(change, program.rules))))
    )


def in_collections(change):
    return in_programs(
        lambda program: replace(program, collections=tuple(map(change, program.collections)))
    )


def reads(rule, ending):
    return any(atom.collection.endswith(ending) for atom in atoms_of(rule))


def without(rule, ending):
    """Return a rule without its atoms of the collections with this ending."""
    body = (one for one in rule.body if not getattr(one, "collection", "").endswith(ending))
    return replace(rule, body=tuple(body))


def is_own(name):
    return "." not in name


@in_collections
def outbox_in_memory(one):
    return replace(one, durable=False) if one.name.endswith(".unsent") else one


@in_collections
def no_channel_is_fifo(one):
    return replace(one, fifo=False)


@in_collections
def all_channels_are_plain(one):
    return replace(one, durable=False, fifo=False) if one.kind == "channel" else one


@in_programs
def a_table_spins(program):
    column, n = ir.Column("n", ir.Plain("int")), ir.Var("n")
    flip = ir.Binary("-", ir.Const(1), n)
    rule = ir.Rule("spin", "spin", (flip,), "<+", (ir.Atom("spin", (n,)),))
    gone = replace(rule, name="gone", args=(n,), op="<-")
    return replace(
        program,
        collections=(*program.collections, ir.Collection("spin", "table", (column,))),
        rules=(*program.rules, rule, gone),
        facts=(*program.facts, ir.Facts("spin", ((0,),))),
    )


@in_rules
def no_command_follows_another(rule):
    if not (rule.head.endswith(".outstanding") and rule.op == "<="):
        return rule
    number, _, command = rule.args
    return replace(rule, args=(number, ir.Const(0), command))


@in_rules
def snapshots_lack_the_tables(rule):
    is_of_user = rule.head.endswith(".part") and any(is_own(x.collection) for x in atoms_of(rule))
    return None if is_of_user else rule


@in_rules
def snapshots_delete_nothing(rule):
    return None if is_own(rule.head) and rule.op == "<-" and reads(rule, ".installed") else rule


@in_rules
def all_commands_share_a_tick(rule):
    """Give each command a key of its own."""
    if rule.head.endswith(".keyed"):
        entering = atoms_of(rule)[0]
        args = (entering.args[0], ir.TupleExpr((entering.args[1],)))
        return replace(rule, args=args, body=(entering,))
    return rule


@in_rules
def commands_are_for_all_nodes(rule):
    is_for_here = ir.Condition(ir.Binary("==", ir.Var("node"), ir.Here()))
    body = (one for one in rule.body if one != is_for_here or ".ordered_" not in rule.head)
    return replace(rule, body=tuple(body))


@in_rules
def repetitions_count(rule):
    """Let a log take a command again each time that its sender repeats it."""
    return None if rule.head.endswith((".known", ".repeated")) else rule


@in_rules
def one_node_misses_its_parts(rule):
    if re.fullmatch(r"commit\w*\.deliver", rule.head):
        is_first = ir.Method("endswith", ir.Here(), (ir.Const("-0"),))
        return replace(rule, body=(*rule.body, ir.Condition(is_first)))
    return rule


@in_rules
def one_replica_gets_no_commands(rule):
    if re.fullmatch(r"order(_\D\w*)?\.(due|deliver)", rule.head):
        is_last = ir.Method("endswith", ir.Here(), (ir.Const("-2"),))
        return replace(rule, body=(*rule.body, ir.Condition(ir.Unary("not", is_last))))
    return rule


@in_rules
def the_agreed_time_stands_still(rule):
    return replace(rule, args=(ir.Const(1.0),)) if rule.head == "agreed_time" else rule


@in_rules
def seals_do_not_wait(rule):
    return without(rule, ".complete") if is_own(rule.head) or ".send" in rule.head else rule


@in_rules
def seals_do_not_count(rule):
    return without(rule, ".had") if rule.head.endswith(".whole") else rule


@in_rules
def seals_never_end(rule):
    return None if rule.head.endswith(".manifest") else rule


@in_rules
def each_vote_is_yes(rule):
    if not rule.head.endswith(".can"):
        return rule
    asked = ir.Atom(rule.head.removesuffix("can") + "ask", rule.args)
    return replace(rule, body=(asked,))


@in_rules
def no_parts_take_turns(rule):
    return replace(rule, head=rule.head.replace(".crowded", ".veto"))
