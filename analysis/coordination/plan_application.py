"""Takes the steps of a saved plan again.  That needs no search and no solver."""

import re
from collections.abc import Sequence

import bloomish.analysis.coordinate  # noqa: F401  # the planner's modules define the steps
from bloomish.analysis.coordination.editing.program_editing import row_label, with_inserted_by
from bloomish.analysis.coordination.editing.step_replay import take_steps
from bloomish.analysis.coordination.editing.steps import with_steps
from bloomish.analysis.coordination.intent.channel_guarantees import ChannelGuarantees
from bloomish.analysis.coordination.order.log_editing import QUEUE
from bloomish.analysis.coordination.plan.saved_plan import SavedPlan, Step, deployment_digest
from bloomish.analysis.coordination.plan.stored_plan import StoredPlan
from bloomish.analysis.coordination.questions.whole_messages import split_messages
from bloomish.analysis.dependency_graph_queries import AnalysisGraph
from bloomish.ir.errors import BloomishError
from bloomish.notation.cluster import CompiledCluster
from bloomish.version import __version__


class OtherSource(BloomishError):
    """A plan was made for other rules."""


class OtherResult(BloomishError):
    """The steps of a plan are outdated, or do not give the rules that they once gave."""


def apply_plan(source: CompiledCluster, plan: SavedPlan) -> CompiledCluster:
    """Return a deployment with the coordination of a plan."""
    if deployment_digest(source.deployment) != plan.source:
        raise OtherSource("the plan was made for other rules")
    if plan.release != __version__:
        raise OtherResult("its steps may lack the repairs of this release")
    deployed = replay_steps(source, plan.steps)
    if deployment_digest(deployed.deployment) != plan.result:
        raise OtherResult("its steps give other rules than they gave when it was saved")
    return deployed


def replay_steps(source: CompiledCluster, steps: Sequence[Step]) -> CompiledCluster:
    """Return a deployment after the steps of a plan.  Raise OtherResult if they fail."""
    try:
        deployed = take_steps(source, steps)
    except Exception as fault:  # the facts may be anything, if they were edited
        raise OtherResult(f"its steps fail ({type(fault).__name__}: {fault})") from fault
    return with_steps(with_inserted_by(source, deployed), steps)


def faults_of_split_messages(source: CompiledCluster, steps: Sequence[Step]) -> list[str]:
    """Return a text for each message that these steps take apart, although it should stay whole."""
    orders = [facts for name, facts in steps if name == "order"]
    if not orders:
        return []
    guarantees = ChannelGuarantees(AnalysisGraph(source.deployment))
    nodes = guarantees.system.nodes
    faults: list[str] = []
    for facts in orders:
        labels = {entry["label"] for entry in facts["entries"]}
        entries = [id for id, node in nodes.items() if row_label(node.collection) in labels]
        faults += (
            f"{one.role} takes the rows of one message of {' and '.join(one.channels)} one by one"
            for one in split_messages(guarantees, facts["role"], entries, facts["kind"] != QUEUE)
            if one.should_be_whole()
        )
    return faults


def choices_of(source: CompiledCluster, steps: Sequence[Step]) -> StoredPlan:
    """Return what another plan must keep of these steps, so that stored data fits it."""
    nodes = AnalysisGraph(source.deployment).nodes
    queues = [facts["role"] for _, facts in steps if facts.get("kind") == QUEUE]
    choices = StoredPlan()
    for name, facts in steps:
        if name == "order":
            role, (path, *shards) = facts["role"], facts["paths"]
            labels = frozenset(entry["label"] for entry in facts["entries"])
            if facts["kind"] != QUEUE:
                base = re.sub(r"_\d+$", "", path) if shards else path
                choices |= StoredPlan(logs={role: base}, commands=labels)
            elif queues.count(role) > 1:
                choices |= StoredPlan(has_two_queues=True)
            else:
                choices |= StoredPlan(queues={role: path}, commands=labels)
        elif name == "transactions":
            entries = (nodes[id].collection for _, id in facts["entries"] if id in nodes)
            parts = frozenset(row_label(entry) for entry in entries if entry.kind == "channel")
            choices |= StoredPlan(parts=parts)
        elif name == "deduplicate output":
            choices |= StoredPlan(deduplicated=frozenset({facts["sender_role"]}))
        elif name == "atomic messages" and facts.get("is_inferred"):
            channels = (nodes[id].collection for id in facts["channels"] if id in nodes)
            choices |= StoredPlan(whole=frozenset(map(row_label, channels)))
        elif name == "seals":
            choices |= StoredPlan(has_seal=True)
        elif name == "waits":
            choices |= StoredPlan(takes_first_windows=facts.get("is_narrow", False))
    return choices
