"""Lets a replica follow a log before it has a vote, and keeps the log for it meanwhile.

A new member counts towards the majority at once.  So `bloomish members add` first *invites* the
node, which then asks the members for the state like a replica that is behind.  A *learner* is an
invited node, or a non-voting node that the members know by name.  The log's rules let no learner
vote or lead.  The rules in this module add no new kinds of messages to the log.

A learner tells the members at each heartbeat which slots it needs.  A replica that is about to be
silent for a while asks them to *keep* these slots.

Source: the learners of etcd, and Ongaro, "Consensus: Bridging Theory and Practice" (2014), 4.2.1.
"""

from functools import reduce

from bloomish import ir
from bloomish.programs.log.interface import CURRENT, HEARD, MEMBERS, SUSPECT, VOTING
from bloomish.runtime.node.replica.log_discovery import log_prefixes
from bloomish.runtime.node.replica.log_rule_builder import (
    ADDRESS,
    BEAT,
    BOOL,
    INT,
    WILD,
    YES,
    LogRuleBuilder,
    make_addition,
    make_comparison,
)

INVITE = "-invite"
"""The input that names a member to learn from."""
KEEP = "-keep_log"
"""The input with a replica, the first slot that it needs, and the heartbeats to keep that slot."""
INVITATION = 50
"""An invitation lasts for this many heartbeats."""
FULL = 100
"""A member sends at most this many entries for one request."""

_INVITED, _LEARNER, _KEPT, _TEACHER, _FETCHED = (
    f"-{name}" for name in ("invited", "learner", "kept_log", "teacher", "fetched")
)
_OF_THE_LOG = ("acting", "halted", "needs", "progress", "fetch", "entry", "bound", HEARD, BEAT)


def add_learner_rules(program: ir.Program) -> ir.Program:
    """Add the rules for learners to each log that can have them."""
    return reduce(_add_learners_to_log, log_prefixes(program), program)


def _add_learners_to_log(program: ir.Program, log: str) -> ir.Program:
    new = LogRuleBuilder(program, log, "learning")
    if not new.has_collections(*_OF_THE_LOG, VOTING, MEMBERS, CURRENT, SUSPECT):
        return program
    _add_catch_up_rules(new)
    _add_retention_rules(new)
    return new.program()


def _add_catch_up_rules(new: LogRuleBuilder) -> None:
    member, beats, slot, number = map(ir.Var, ("member", "beats", "slot", "number"))
    has = new.make_atom
    lacks = new.negated_atom
    rule = new.add_rule
    here = ir.Here()
    new.declare_collection(INVITE, "input", member=ADDRESS)
    new.declare_collection(_INVITED, "table", ir.Column("member", ADDRESS, key=True), beats=INT)
    new.declare_collection(_LEARNER, "scratch", yes=BOOL)
    invited = has(_INVITED, member, beats)
    beat = has(BEAT)
    at = has(CURRENT, slot)
    rule(has(_INVITED, member, ir.Const(INVITATION)), "<+-", has(INVITE, member))
    new.add_countdown(invited, lacks(INVITE, member))
    rule(has("progress", member, here, slot), "<~", beat, invited, at, lacks(VOTING))

    learner = has(_LEARNER, YES)
    idle = (lacks("acting"), lacks("halted"))
    rule(learner, "<=", has(_INVITED), *idle)
    rule(learner, "<=", has(MEMBERS, here), *idle)
    others = (has(MEMBERS, member), make_comparison(member, "!=", here))
    # A removed node may still find its name among the members, but it gets no heartbeats.
    for is_wanted in (has(_INVITED), lacks(SUSPECT, member)):
        rule(has("needs", member, here, slot), "<~", beat, learner, at, *others, is_wanted)

    # One request per heartbeat is too slow for a busy log.  So after an answer with FULL entries,
    # the learner sends the next request at once.
    new.declare_collection(_TEACHER, "table", ir.Column("one", INT, key=True), member=ADDRESS)
    new.declare_collection(_FETCHED, "scratch", last=INT, entries=INT)
    donor_term = (ir.Const(0), ir.Aggregate("max", member))
    new.add_aggregate_rule(_TEACHER, donor_term, "<+-", has("progress", WILD, member), learner)
    fetched = (ir.Aggregate("max", slot), ir.Aggregate("count"))
    new.add_aggregate_rule(_FETCHED, fetched, "<=", has("entry", WILD, slot), learner)
    last = ir.Var("last")
    is_full = (has(_FETCHED, last, number), make_comparison(number, ">=", FULL))
    is_near = (at, make_comparison(last, "<", make_addition(slot, 10 * FULL)))
    asking = has("fetch", member, here, make_addition(last, 1))
    rule(asking, "<~", *is_full, *is_near, has(_TEACHER, WILD, member))


def _add_retention_rules(new: LogRuleBuilder) -> None:
    replica, slot, beats, later = map(ir.Var, ("replica", "slot", "beats", "later"))
    has = new.make_atom
    lacks = new.negated_atom
    rule = new.add_rule
    key = ir.Column("replica", ADDRESS, key=True)
    new.declare_collection(KEEP, "input", replica=ADDRESS, slot=INT, beats=INT)
    new.declare_collection(_KEPT, "table", key, slot=INT, beats=INT)
    back = f"{_KEPT}_ends"
    new.declare_collection(back, "scratch", replica=ADDRESS)
    retention = has(_KEPT, replica, slot, beats)
    asked = has(KEEP, replica, slot, beats)
    longest = (replica, ir.Aggregate("max", slot), ir.Aggregate("max", beats))
    new.add_aggregate_rule(_KEPT, longest, "<+-", asked)
    new.add_countdown(retention, lacks(KEEP, replica), lacks(back, replica))
    for evidence in (has(HEARD, replica, later), has("needs", WILD, replica, later)):
        rule(has(back, replica), "<=", retention, evidence, make_comparison(later, ">", slot))
    rule(retention, "<-", retention, has(back, replica))
    rule(has("bound", slot), "<=", has(BEAT), retention)
