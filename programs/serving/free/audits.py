"""Checks that the base obeys the invariants, which the proofs of free calls assume.

A new version may have invariants that old rows violate. So a replica audits its base once in each
epoch, and repeats the audit for as long as it finds a violation. The audit is a local run, which
compiled rules refuse if an invariant has rows.
"""

from bloomish import Program, _, notin, scratch, table, variables
from bloomish.programs.log.port import LogPort
from bloomish.programs.serving.core.local_runs import LocalRuns
from bloomish.programs.serving.names import known_as
from bloomish.programs.serving.records import AUDIT

epoch, number, other = variables("epoch number other")

AUDIT_BEATS = 50
"""A failed audit is repeated after at most this many beats."""


class Audits(Program):
    # --- provides

    # An epoch whose audit has passed.
    legal_epoch = known_as("legal", table(epoch=int, durable=True))


class AuditRules(Audits, LocalRuns, LogPort):
    due_audit = scratch(epoch=int)          # the next tick audits the base in this epoch
    running_audit = scratch(epoch=int)      # this tick audits the base in this epoch
    recent_audit = table(epoch=int)         # it is too early to audit this epoch again

    due_audit(epoch) <= (
        LogPort.serving_epoch(epoch) & notin(Audits.legal_epoch(epoch)) & notin(recent_audit(epoch))
    )
    running_audit(epoch) <+ due_audit(epoch)
    recent_audit(epoch) <+ due_audit(epoch)
    recent_audit(epoch) <- LogPort.beat(number) & (number % AUDIT_BEATS == 0) & recent_audit(epoch)

    LocalRuns.local_run(AUDIT, AUDIT, ()) <= running_audit(_)
    Audits.legal_epoch(epoch) <+ running_audit(epoch) & LocalRuns.local.success(AUDIT)
    Audits.legal_epoch(epoch) <- (
        Audits.legal_epoch(epoch) & LogPort.voting_epoch(other) & (other != epoch)
    )
