"""One voice into atomic commit: a transaction that replicas start takes effect once.

Three replicas apply one command, and each would submit the same transfer.  So they send the
transaction to the coordinator instead, stamped with the command's slot (`programs/log/sieve.py`).
The coordinator submits the first copy.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import replace

from bloomish.analysis.analysis_graph import AnalysisGraph
from bloomish.analysis.coordination import prices
from bloomish.analysis.coordination.bundles import (
    ONE_VOICE,
    TO_A_COORDINATOR,
    one_voice,
    with_slots,
)
from bloomish.analysis.coordination.commit.commit import ORIGIN, TRANSACTIONS
from bloomish.analysis.coordination.ladder import Ladder, logs_of
from bloomish.analysis.coordination.log.behind import goes_on
from bloomish.analysis.coordination.plan import Inserted, Insertion
from bloomish.analysis.coordination.splice import embed, free_path, replace_rules, role_of
from bloomish.analysis.coordination.template import filled, insert
from bloomish.analysis.coordination.templates import bundles as templates
from bloomish.analysis.mode_inference import Inference
from bloomish.checks.behind_logs import behind_logs
from bloomish.notation.cluster import CompiledCluster

SUBMITTER = f"{TRANSACTIONS}:Submitter"


def with_one_submitter(
    step: Inserted, before: Inference, ladder: Ladder, earlier: Sequence[Insertion]
) -> Inserted:
    """Extend the insertion of a commit, so that the replicas of an `earlier` log submit as one."""
    for commit in step.insertions:
        for log in earlier:
            if not log.has_log or log.role == commit.role:
                continue
            channels = ladder.echoed(log.role, logs_of(earlier), commit.entries)
            # A row that comes in a later tick has the slot of its command only if the log waits.
            if channels and log.shards == 1 and (log.waits or not goes_on(before, log.role)):
                why = dict.fromkeys(channels, "each replica would start the same transaction")
                more = _spoken(step.deployed, log.role, commit.role, why)
                step = Inserted(more.deployed, (*step.insertions, *more.insertions), step.refusals)
    return step


def _spoken(
    before: CompiledCluster, speaker: str, keeper: str, reasons: Mapping[str, str]
) -> Inserted:
    """Let a role hand the transactions that its log causes to the first node of `keeper`."""
    program = role_of(before, speaker).program
    system = AnalysisGraph(before.deployment)
    commit = [module.path for module in program.modules if module.source == SUBMITTER][-1]
    logs = [*behind_logs(program)]
    if len(logs) != 1:
        return Inserted(before)
    path = free_path(before, f"voice_{speaker}_to_{commit}")
    sending, taking = TO_A_COORDINATOR
    deployed = embed(before, speaker, path, sending, {"listener": keeper}, ONE_VOICE)
    deployed = with_slots(deployed, speaker, logs[0])
    deployed = embed(deployed, keeper, path, taking, {"speaker": speaker}, ONE_VOICE)
    if all(module.source != SUBMITTER for module in role_of(deployed, keeper).program.modules):
        deployed = embed(deployed, keeper, commit, SUBMITTER, {"keeper": keeper}, ORIGIN)
    names = {name: f"{commit}.{name}" for name in ("submit", "coordinator")}
    for role, template in ((speaker, templates.Proposed), (keeper, templates.Resubmitted)):
        part = filled(template, path, names)
        deployed = insert(deployed, role, part.collections, part.rules, ONE_VOICE)
    caused = system.downstream(
        [system.id(speaker, f"{logs[0]}.deliver")], lambda unit: unit.op != "<~"
    )
    moved = {
        unit.rule.name: [replace(unit.rule, head=f"{path}.transaction")]
        for unit in system.producers[system.id(speaker, names["submit"])]
        if any(use.node in caused for use in unit.positives)
    }
    deployed = replace_rules(deployed, speaker, moved)
    size = system.sizes[speaker]
    what = f"a transaction that the {size} replicas start counts once"
    return one_voice(before, deployed, speaker, reasons, what, prices.sieve(size, is_limited=False))
