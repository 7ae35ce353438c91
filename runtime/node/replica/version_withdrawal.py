"""Lets a replica take back the offer of a version, as when an operator removes a canary.

The leader proposes a version once it has heard the offer of each member.  Without withdrawals, it
would also propose the version if each member had offered it as a canary at a different time.

A withdrawal is only a hint.  The log may have decided the switch before it arrives, so the replica
can still run each version that it has offered: see `programs/log/versions.py`.
"""

from bloomish import ir
from bloomish.programs.log.interface import ABLE, MEMBERS, NEWEST
from bloomish.runtime.node.replica.log_discovery import log_prefixes
from bloomish.runtime.node.replica.log_rule_builder import (
    BEAT,
    WILD,
    LogRuleBuilder,
    make_comparison,
)

BEATS = 3_000
"""For how many heartbeats after its start a replica keeps announcing a withdrawn offer."""
_OFFERING = "offering"
_CONSENTS = "consents"
_IN_USE = "in_use"


def add_withdrawal_rules(program: ir.Program) -> ir.Program:
    """Add the rules for withdrawing an offer to each log of a program."""
    replica, version, other, number = map(ir.Var, ("replica", "version", "other", "number"))
    for log in log_prefixes(program):
        new = LogRuleBuilder(program, log, "withdrawing")
        if not new.has_collections(ABLE, NEWEST, _OFFERING, _CONSENTS, _IN_USE):
            continue
        has = new.make_atom
        differs = make_comparison(other, "!=", version)
        # To withdraw its offers, a replica offers the version that is in use.
        new.add_rule(
            has(_OFFERING, replica, ir.Here(), version),
            "<~",
            has(BEAT, number),
            make_comparison(number, "<", BEATS),
            has(NEWEST, WILD, version),
            has(_IN_USE, version),
            has(ABLE, other),
            differs,
            has(MEMBERS, replica),
        )
        earlier = has(_CONSENTS, replica, other)
        new.add_rule(earlier, "<-", has(_OFFERING, WILD, replica, version), earlier, differs)
        program = new.program()
    return program
