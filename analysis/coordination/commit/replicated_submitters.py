"""Output deduplication for atomic commit: a transaction that replicas start takes effect once.

Three replicas apply one command, and each would submit the same transfer.  So they send the
transaction to the coordinator instead, stamped with the command's slot (`programs/log/sieve.py`).
The coordinator submits the first copy.
"""

from collections.abc import Iterable, Sequence
from dataclasses import replace

from bloomish.analysis.coordination.commit.commit_insertion import ORIGIN, TRANSACTIONS
from bloomish.analysis.coordination.editing.program_editing import (
    embed_module,
    replace_rules,
    role_of,
    unused_module_path,
)
from bloomish.analysis.coordination.editing.steps import plan_step
from bloomish.analysis.coordination.editing.template_instantiation import (
    insert_rules,
    instantiate_template,
)
from bloomish.analysis.coordination.intent.channel_guarantees import (
    ChannelGuarantees,
    logged_arrivals_by_role,
)
from bloomish.analysis.coordination.order.deduplication_mechanism import TransactionDeduplication
from bloomish.analysis.coordination.order.downstream_rules import multi_tick_rules
from bloomish.analysis.coordination.order.mechanism import Log
from bloomish.analysis.coordination.order.message_bundling import (
    TO_A_COORDINATOR,
    output_dedup_insertion,
    with_slot_numbers,
)
from bloomish.analysis.coordination.plan.coordination_plan import Insertion, InsertionResult
from bloomish.analysis.coordination.templates import bundles as templates
from bloomish.analysis.dependency_graph_queries import AnalysisGraph
from bloomish.analysis.monotonicity_inference import Inference
from bloomish.checks.snapshot_coverage import log_dependents
from bloomish.ir.rule_origins import OUTPUT_DEDUPLICATION
from bloomish.notation.cluster import CompiledCluster

SUBMITTER = f"{TRANSACTIONS}:Submitter"


def with_one_submitter(
    step: InsertionResult,
    before: Inference,
    guarantees: ChannelGuarantees,
    earlier: Sequence[Insertion],
) -> InsertionResult:
    """Extend the insertion of a commit, so that the replicas of an `earlier` log submit as one."""
    for commit in step.insertions:
        for log in earlier:
            if not isinstance(log, Log) or log.role == commit.role:
                continue
            channels = guarantees.duplicated_channels(
                log.role, logged_arrivals_by_role(earlier), commit.entries
            )
            # A row that comes in a later tick has the slot of its command only if the log waits.
            if (
                channels
                and log.shards == 1
                and (log.waits or not multi_tick_rules(before, log.role))
            ):
                step = _with_deduplication(step, log.role, commit.role, channels)
    return step


def _with_deduplication(
    step: InsertionResult, sender_role: str, coordinator: str, channels: Iterable[str]
) -> InsertionResult:
    before = step.deployed
    sender = role_of(before, sender_role)
    if len(log_dependents(sender.program)) != 1:
        return step
    system = AnalysisGraph(before.deployment)
    after = _route_to_coordinator(before, system, sender_role=sender_role, coordinator=coordinator)
    form = TransactionDeduplication(role=sender_role, replicas=system.sizes[sender_role])
    reasons = dict.fromkeys(channels, "each replica would start the same transaction")
    more = output_dedup_insertion(before, after, form, reasons).insertions
    return InsertionResult(after, (*step.insertions, *more), step.refusals)


@plan_step("deduplicate transactions")
def _route_to_coordinator(
    before: CompiledCluster, system: AnalysisGraph, *, sender_role: str, coordinator: str
) -> CompiledCluster:
    """Let a role hand the transactions that its log causes to the first node of `coordinator`."""
    program = role_of(before, sender_role).program
    commit = [module.path for module in program.modules if module.source == SUBMITTER][-1]
    (log,) = log_dependents(program)
    path = unused_module_path(before, f"voice_{sender_role}_to_{commit}")
    sending, taking = TO_A_COORDINATOR
    deployed = embed_module(
        before, sender_role, path, sending, {"listener": coordinator}, OUTPUT_DEDUPLICATION
    )
    deployed = with_slot_numbers(deployed, sender_role, log)
    deployed = embed_module(
        deployed, coordinator, path, taking, {"speaker": sender_role}, OUTPUT_DEDUPLICATION
    )
    if all(module.source != SUBMITTER for module in role_of(deployed, coordinator).program.modules):
        deployed = embed_module(
            deployed, coordinator, commit, SUBMITTER, {"keeper": coordinator}, ORIGIN
        )
    names = {name: f"{commit}.{name}" for name in ("submit", "coordinator")}
    for role, template in ((sender_role, templates.Proposed), (coordinator, templates.Resubmitted)):
        part = instantiate_template(template, path, names)
        deployed = insert_rules(deployed, role, part.collections, part.rules, OUTPUT_DEDUPLICATION)
    caused = system.downstream_collections(
        [system.collection_id(sender_role, f"{log}.deliver")],
        lambda rule_node: rule_node.op != "<~",
    )
    moved = {
        rule_node.rule.name: [replace(rule_node.rule, head=f"{path}.transaction")]
        for rule_node in system.producers[system.collection_id(sender_role, names["submit"])]
        if any(body_atom.node in caused for body_atom in rule_node.positives)
    }
    return replace_rules(deployed, sender_role, moved)
