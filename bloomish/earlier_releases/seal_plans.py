"""Lets a node run the rules in its store if today's plan has other seals.

A sender of release 0.10.0 gives its rows only to the seal.  A receiver with a new plan would wait
for them on the channel beside that seal, or in a queue.  Release 0.11.0 kept such seals, and gave
some new clusters the larger parts that the clients of release 0.10.0 knew.
"""

import logging
from dataclasses import replace

from bloomish import ir
from bloomish.analysis.load_with_coordination import load_with_stored_plan
from bloomish.earlier_releases.store_choices import may_have_early_seal
from bloomish.runtime.network.cluster_file import ClusterFile
from bloomish.runtime.node.replica.inserted_mechanisms import (
    seal_wiring,
    stored_mechanisms,
)
from bloomish.runtime.node.replica.plan_record import recorded_plan
from bloomish.runtime.node.replica.program_versions import EARLY_SEALS, Version
from bloomish.runtime.node.replica.recorded_choices import recorded_choices
from bloomish.runtime.node.replica.stored_plan import edit_refusal, source_of, was_derived_from
from bloomish.runtime.node.replica.stored_rules import StoredRules, own_rules
from bloomish.runtime.store.errors import KNOWN_FAULT, MIGRATE
from bloomish.targets.roles_and_nodes import target_roles

log = logging.getLogger("bloomish.coordination")
KEPT_SEALS = "kept"
"""In `Version.seals`: they have no known fault, but no plan gives them."""
OTHER_SEALS = (
    "keeps the coordination that its data was written with (its seals), unlike a new cluster"
)
FAULTY_SEALS = (
    f"{KNOWN_FAULT}it keeps the coordination of release 0.10.0 or earlier, whose seals may repeat "
    "rows to other rules, hold a read, or ignore a declared end"
)


def with_stored_seals(newest: Version, file: ClusterFile, stored: StoredRules) -> Version:
    """Return the stored rules if `newest` has other seals for their source, else `newest`."""
    name, path, saved = stored
    if saved is None or not seal_wiring(saved):
        return newest
    record = recorded_plan(path)
    if record is not None and record.seals not in (EARLY_SEALS, KEPT_SEALS):  # an ordinary edit
        return newest
    is_early = record.seals == EARLY_SEALS if record else may_have_early_seal(path)
    if _is_planned_again(saved, newest, file, name):
        return replace(newest, seals="") if is_early else newest  # only a peer's may differ
    if not was_derived_from(saved, source_of(file, name)):
        if record is None:
            return newest
        raise edit_refusal(name)
    remark = FAULTY_SEALS if is_early else OTHER_SEALS
    log.warning("%s %s\n  help: %s", name, remark, MIGRATE)
    kept = recorded_choices(path) | newest.kept
    seals = EARLY_SEALS if is_early else KEPT_SEALS
    return replace(own_rules(saved, path, newest), remark=remark, kept=kept, seals=seals)


def _is_planned_again(saved: ir.Program, newest: Version, file: ClusterFile, name: str) -> bool:
    """Return whether `newest` has the stored seals, or gets them with the stored choices."""
    if seal_wiring(saved) == seal_wiring(newest.program):
        return True
    target = load_with_stored_plan(file.spec, newest.kept | stored_mechanisms(saved, name))
    if target is None:
        return False
    role = target_roles(target, tuple(file.nodes)).role_of_node(name)
    return seal_wiring(saved) == seal_wiring(role.program)
