"""Which node of another group gets a message: its leader, or else the one that failed least lately.

All of this is only a hint. Any member of a group takes a message, and passes it on to its leader.
"""

from bloomish import (
    Address, Key, Max, _, argmin, as_record, channel, const, each, here, min_, notin, now, scratch,
    table, variables,
)
from bloomish.programs.log.interface import Configuration, Member
from bloomish.programs.serving.base import Base
from bloomish.programs.serving.replica import Serving

configuration, leader, me, member, node, number, other, time = variables(
    "configuration leader me member node number other time"
)

ANNOUNCE_BEATS = 50
"""After how many beats a group whose members may have changed tells the others again."""


class Contacts(Serving):
    """Compiled rules derive `declared` from the rosters of the groups."""

    groups = const(number=Key(int), role=Address)
    group = const(number=int)                       # that of this replica
    group_count = const(groups=int)
    declared = scratch(group=int, node=Address)

    # --- the members of the other groups

    announcement = channel(to=Address, group=int, configuration=Configuration)
    announced = table(group=Key(int), configuration=Max(Configuration))
    nodes = scratch(group=int, node=Address)

    nodes(other, node) <= declared(other, node) & notin(announced(other, _)) & notin(group(other))
    nodes(other, as_record(member, Member).replica) <= (
        announced(other, configuration)
        & each(member, as_record(configuration, Configuration).members)
    )
    announcement(node, me, configuration) <~ (
        Base.order.log.detector.beat(number) & (number % ANNOUNCE_BEATS == 0)
        & Base.order.log.detector.leader(here) & Base.current(configuration)
        & (configuration.epoch > 1) & group(me) & nodes(_, node)
    )
    announced(other, configuration) <= announcement(_, other, configuration)

    # --- one of them

    answering = scratch(node=Address)               # a node of another group hears from this one
    missed = scratch(node=Address)                  # it has not answered in time
    led_by = channel(to=Address, group=int, leader=Address)
    contact = scratch(group=int, node=Address)

    leaders = table(group=Key(int), node=Address)
    misses = table(node=Key(Address), time=Max(float))
    last_missed = scratch(group=int, node=Address, time=float)
    best_guess = scratch(group=int, node=Address)

    led_by(node, me, leader) <~ answering(node) & group(me) & Base.order.log.detector.leader(leader)
    leaders(other, min_(node)) <+- led_by(_, other, node) & nodes(other, node)
    leaders(other, node) <- missed(node) & leaders(other, node)
    misses(node, now()) <+ missed(node)

    last_missed(other, node, time) <= nodes(other, node) & misses(node, time)
    last_missed(other, node, 0.0) <= nodes(other, node) & notin(misses(node, _))
    best_guess(other, argmin(node, by=(time, node))) <= last_missed(other, node, time)
    contact(other, node) <= leaders(other, node)
    contact(other, node) <= best_guess(other, node) & notin(leaders(other, _))
