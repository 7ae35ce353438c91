"""One firing of a timer for all replicas of a log.

    bucket(tenant, n + 1) <+- refill(_) & bucket(tenant, n)

Each replica has the timer `refill`.  If all their firings took effect, three replicas would refill
three times as fast as one node.  So a replica only *proposes* a firing, by its number, and a table
behind the log counts the firings that have taken effect.  A proposal takes effect if its number
exceeds that count.

A replica proposes a number one period after it has reached the number before.  So the timer is
never faster than one node's timer.  Any replica may propose, so the timer needs no failover.  No
clocks are compared, so a wrong clock cannot stop the timer, and other commands need no stamp.

The inserted rules are those of `templates/timers.py`.
"""

from dataclasses import dataclass, replace
from itertools import chain, count
from math import ceil

from bloomish import ir
from bloomish.analysis.coordination.editing.program_editing import role_of, row_label, with_role
from bloomish.analysis.coordination.editing.template_instantiation import (
    insert_rules,
    instantiate_template,
)
from bloomish.analysis.coordination.order.command_submission import LogEntrySource
from bloomish.analysis.coordination.templates import timers as templates
from bloomish.ir.inserted_waits import flatten_name
from bloomish.notation.cluster import CompiledCluster

LEAD_SECONDS = 0.25
"""For how long a replica goes on proposing new numbers without an answer of the log.  A timer that
is faster than a round trip thus keeps its rate, and the periods of an outage are not made up."""
PROPOSAL = "#"
"""Ends the label of a proposal.  The timer's plain label stands for a firing that takes effect in
any case.  Replicas do not submit such commands, but a stored log may have them."""


@dataclass(frozen=True, slots=True)
class SharedTimer:
    """A timer that fires once for all replicas of the log at `path`."""

    timer: LogEntrySource
    path: str

    @property
    def proposal_entry(self) -> LogEntrySource:
        """The entry that replicas submit in place of the timer."""
        timer = self.timer.collection
        label = row_label(timer) + PROPOSAL
        proposed = ir.Collection(
            self._per_replica_name("proposed"), "scratch", timer.columns, wire=label
        )
        return LogEntrySource("", proposed, False)

    def _per_replica_name(self, collection: str) -> str:
        """Return the name of a template's collection of which each replica has its own rows."""
        return f"{self.path}.timer_{flatten_name(self.timer.collection.name)}_{collection}"

    def insert(self, deployed: CompiledCluster, role: str, origin: str) -> CompiledCluster:
        """Add the rules that propose firings, and those that take the delivered proposals."""
        timer = self.timer.collection
        own = ("lead", "counted", "reached", "next", "proposed")
        names = {name: self._per_replica_name(name) for name in own} | {
            "timer": timer.name,
            "count": _free_name(
                role_of(deployed, role).program, f"firings_{flatten_name(timer.name)}"
            ),
            "delivered": self.proposal_entry.delivered_collection(self.path),
            "fired": self.timer.delivered_collection(self.path),
        }
        for template in (templates.Firings, templates.Proposing, templates.Firing):
            part = instantiate_template(template, self.path, names)
            deployed = insert_rules(deployed, role, part.collections, part.rules, origin)
        assert timer.period is not None
        lead = ir.Facts(names["lead"], ((ceil(LEAD_SECONDS / timer.period),),))
        program = role_of(deployed, role).program
        program = replace(program, facts=(*program.facts, lead))
        return with_role(deployed, role, program, deployed.externals[role])


def _free_name(program: ir.Program, wanted: str) -> str:
    """Return a name that no collection of a program has: `wanted`, or `wanted` and a number."""
    taken = {collection.name for collection in program.collections}
    numbered = (f"{wanted}_{number}" for number in count(2))
    return next(name for name in chain([wanted], numbered) if name not in taken)
