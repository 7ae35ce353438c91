"""Lets a coordinated store of release 0.11.0 or an earlier one run the rules that it holds.

Such a store has no record of its plan, so no steps can give its rules again.  Today's plan only
tells what a new cluster would get, and so which faults the stored one has.  This first start writes
the record.  From then on, an edit is planned, and `migrate` gives the cluster today's plan.
"""

import logging
from dataclasses import replace

from bloomish import ir
from bloomish.analysis.load_with_coordination import load_with_steps
from bloomish.analysis.precomputed_plan import SPEC
from bloomish.checks.watermark_lookup import declared_watermarks
from bloomish.earlier_releases.seal_plans import with_stored_seals
from bloomish.earlier_releases.store_choices import NUMBERED, predates
from bloomish.ir.pipe_collection_names import PIPES
from bloomish.ir.rule_origins import ATOMIC_COMMIT, ORDER
from bloomish.notation.printer_layout import INSERTED
from bloomish.runtime.network.cluster_file import ClusterFile
from bloomish.runtime.node.pipes.pipe_rules import add_pipe_rules
from bloomish.runtime.node.replica.inserted_mechanisms import (
    packed_channels,
    queue_scopes,
    single_row_channels,
    transaction_parts,
)
from bloomish.runtime.node.replica.program_versions import ChangedFunction, Version
from bloomish.runtime.node.replica.recorded_choices import recorded_choices
from bloomish.runtime.node.replica.stored_plan import (
    STORED_PLAN_REMARK,
    source_of,
    was_derived_from,
)
from bloomish.runtime.node.replica.stored_rules import StoredRules, own_rules
from bloomish.runtime.store.errors import KNOWN_FAULT, MIGRATE
from bloomish.targets.roles_and_nodes import Roles

log = logging.getLogger("bloomish.coordination")
OWN_RULES = STORED_PLAN_REMARK.format("the rules in its store")
FAULTY = f"{KNOWN_FAULT}it {OWN_RULES}; "
WEAK_CHANNELS = "release 0.9.0 or earlier has planned it, so a message may be lost or act twice"


def with_unrecorded_plan(
    newest: Version, file: ClusterFile, declared: Roles, stored: StoredRules
) -> Version | None:
    """Return the rules in a store that is older than records.  None if the node must be planned."""
    name, path, saved = stored
    if saved is None or saved.service or file.spec == SPEC or not predates(path, "0.12.0"):
        return None
    plain = declared.target.as_written()
    if predates(path, "0.9.0") and any(declared_watermarks(one.program) for one in plain.programs):
        return None  # `migrate` cannot convert such windows, so only a plan can correct them
    today = add_pipe_rules(newest.program, declared)
    if (saved.collections, saved.rules) == (today.collections, today.rules):
        return None  # its steps can be recorded
    source = source_of(file, name)
    if not (was_derived_from(saved, source) or _written(saved, source) == _written(today, source)):
        return None
    try:
        version = with_stored_seals(newest, file, stored)
        if not version.has_own_rules:
            remark = _remark(stored, saved, newest.program)
            version = replace(own_rules(saved, path, version), remark=remark)
            log.warning("%s %s\n  help: %s", name, remark, MIGRATE)
    except ChangedFunction:  # that is an edit, too
        return None
    kept = recorded_choices(path) | NUMBERED
    planned = newest.planned or load_with_steps(plain, file.spec, (), ())  # today's is refused
    return replace(version, kept=kept, cluster_parts=kept.parts, planned=planned)


def _written(program: ir.Program, source: ir.Program) -> object:
    """Return the user's part of a plan.  Waits rewrite it, so that only two plans compare."""
    names = {one.name for one in source.collections}
    return (
        {(one.name, one.kind, one.columns) for one in program.collections if one.name in names},
        {(one.collection, one.rows) for one in program.facts if one.collection in names},
        [rule for rule in program.rules if not (rule.origin or rule.head.startswith(f"{PIPES}."))],
    )


def _remark(stored: StoredRules, saved: ir.Program, newest: ir.Program) -> str:
    if split := ", ".join(sorted(packed_channels(newest) & single_row_channels(saved))):
        return f"{FAULTY}it takes the rows of one message of {split} one by one"
    if predates(stored.path, "0.10.0"):
        return FAULTY + WEAK_CHANNELS
    needs_order = any(rule.origin in (ORDER, ATOMIC_COMMIT) for rule in newest.rules)
    if needs_order and not any(rule.origin.startswith(INSERTED) for rule in saved.rules):
        return f"{FAULTY}it runs as written, although its rules need coordination"
    has_both = transaction_parts([saved]) and queue_scopes(saved) and not queue_scopes(newest)
    if has_both and predates(stored.path, "0.11.0"):
        return f"{FAULTY}its queue may tear the transactions of its commit"
    return OWN_RULES
