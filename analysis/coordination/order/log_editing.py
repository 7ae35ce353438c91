"""The steps that put a log or a queue into a deployment.  `log_insertion.py` decides on them."""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import replace
from typing import Any, cast

from bloomish import ir
from bloomish.analysis.coordination.editing.program_editing import (
    add_to_role,
    embed_module,
    replace_rules,
    role_of,
    row_label,
    with_channels,
    with_durable,
    with_function,
    with_role,
)
from bloomish.analysis.coordination.editing.steps import plan_step
from bloomish.analysis.coordination.editing.template_instantiation import (
    conflict_free_columns,
    insert_rules,
    instantiate_template,
    template_columns,
)
from bloomish.analysis.coordination.order.agreed_time_and_random import (
    AgreedValueRules,
    with_agreed_values,
)
from bloomish.analysis.coordination.order.command_submission import (
    FOR_SOME,
    SHARD_OF,
    LogEntrySource,
    RewrittenSenders,
    restrict_to_shard,
    send_to_logs,
)
from bloomish.analysis.coordination.order.log_kinds import (
    QUEUES,
    log_for,
)
from bloomish.analysis.coordination.order.message_bundling import with_slot_numbers
from bloomish.analysis.coordination.order.replicated_timers import SharedTimer
from bloomish.analysis.coordination.plan.coordination_plan import (
    LogKind,
)
from bloomish.analysis.coordination.templates import log as templates
from bloomish.analysis.coordination.templates.common import Nodes
from bloomish.checks.snapshot_coverage import UNPROVED, without_node_local_snapshots
from bloomish.ir import rule_origins
from bloomish.ir.expression_rewriting import with_renamed_reads
from bloomish.notation.cluster import CompiledCluster
from bloomish.notation.program import Program

ORIGIN = rule_origins.ORDER
QUEUE = "queue"
"""The kind of an order that each node keeps for itself.  The other kinds are those of `LogKind`."""
Facts = Mapping[str, Any]


def entry_facts(entry: LogEntrySource) -> Facts:
    """Return what `insert_logs` must know of an entry, beyond its declaration."""
    facts = {
        "name": entry.collection.name,
        "label": row_label(entry.collection),
        "is_durable": entry.collection.durable,
        "is_fifo": entry.collection.fifo,
        "is_external": entry.from_outside,
        "is_spread": entry.is_spread,
        "shard_key": entry.key,
    }
    return {name: value for name, value in facts.items() if value}


def _entry(program: ir.Program, facts: Facts) -> LogEntrySource:
    (declared,) = (one for one in program.collections if one.name == facts["name"])
    return LogEntrySource(
        declared.name,
        replace(declared, durable="is_durable" in facts, fifo="is_fifo" in facts),
        "is_external" in facts,
        facts.get("shard_key", ()),
        "is_spread" in facts,
    )


def agreed_value_facts(agreed: AgreedValueRules, names: Mapping[str, str]) -> Facts | None:
    """Return which rules get agreed values.  `names` has the role's own name of each entry."""
    return (
        {
            "rules": agreed.rules,
            "prefix": agreed.prefix,
            "beat": agreed.beat.collection if agreed.beat else None,
            "apart": tuple(sorted(names[entry] for entry in agreed.apart)),
        }
        if agreed
        else None
    )


def _agreed_values(facts: Facts | None) -> AgreedValueRules:
    if facts is None:
        return AgreedValueRules()
    beat = facts["beat"] and LogEntrySource("", facts["beat"], False)
    return AgreedValueRules(facts["rules"], facts["prefix"], beat, frozenset(facts["apart"]))


@plan_step("order")
def insert_logs(
    deployed: CompiledCluster,
    *,
    role: str,
    kind: str,
    paths: tuple[str, ...],
    entries: tuple[Facts, ...],
    agreed: Facts | None = None,
    unkeyed: tuple[str, ...] = (),
    shared_timers: tuple[str, ...] = (),
) -> CompiledCluster:
    """Insert a log at each path, or a queue: senders submit, replicas keep and deliver.

    The channels `unkeyed` lose their keys.  Two rows with one key may now arrive together, because
    the queue delivers them in turn.  The entries `shared_timers` fire once for all replicas.
    """
    return logs_and_senders(deployed, role, kind, paths, entries, agreed, unkeyed, shared_timers)[0]


def logs_and_senders(
    deployed: CompiledCluster,
    role: str,
    kind: str,
    paths: Sequence[str],
    entries: Sequence[Facts],
    agreed: Facts | None,
    unkeyed: Sequence[str],
    shared_timers: Sequence[str],
) -> tuple[CompiledCluster, RewrittenSenders]:
    """Return the result of `insert_logs`, and how it has changed the senders."""
    owner = role_of(deployed, role)
    log = QUEUES if kind == QUEUE else log_for(owner.size, cast(LogKind, kind))
    values = _agreed_values(agreed)
    sources = [_entry(owner.program, facts) for facts in entries]
    shared = [entry for entry in sources if entry.node in shared_timers]
    timers = [SharedTimer(entry, paths[0]) for entry in shared]
    sources += (timer.proposal_entry for timer in timers)
    if values.beat:
        deployed = add_to_role(deployed, role, [values.beat.collection])
        sources.append(values.beat)
    submitted = [entry for entry in sources if entry not in shared]
    sending = send_to_logs(deployed, role, paths, submitted, log, ORIGIN, bool(values))
    # A stored log may still deliver a firing under the timer's own label.
    sending.forms |= {timer.timer.collection.name: {""} for timer in timers}
    deployed = with_channels(sending.deployed, {*unkeyed}, _without_key)
    for path in paths:
        roles = {"replica": role} if log.outbox else {}
        deployed = embed_module(deployed, role, path, sending.keeper, roles, ORIGIN)
        deployed = _with_submitter_heartbeats(deployed, role, path, sending.submitters)
    if log.outbox:
        deployed = with_slot_numbers(deployed, role, paths[0])
    read = [entry for entry in sources if entry is not values.beat]
    deployed = _redirect_reads_to_log(deployed, role, paths, read, sending)
    for timer in timers:
        deployed = timer.insert(deployed, role, ORIGIN)
    if values:
        forms = [
            (entry, form)
            for entry in sources
            for form in sorted(sending.forms.get(entry.collection.name, ()))
        ]
        deployed = with_agreed_values(
            deployed, role, paths[0], values, forms, ORIGIN, not log.outbox
        )
    return deployed, sending


def _without_key(channel: ir.Collection) -> ir.Collection:
    return replace(channel, columns=tuple(replace(column, key=False) for column in channel.columns))


def _with_submitter_heartbeats(
    deployed: CompiledCluster, role: str, path: str, submitters: Iterable[str]
) -> CompiledCluster:
    """Let the replicas tell the submitters that they are alive, if this log's module does so."""
    if not any(
        collection.name == f"{path}.submitters"
        for collection in role_of(deployed, role).program.collections
    ):
        return deployed
    for name in submitters:
        if name != role:
            names = {"nodes": f"{path}.from_{name}", "known": f"{path}.submitters"}
            roster = instantiate_template(Nodes, path, names, roles={"role": name})
            deployed = insert_rules(deployed, role, roster.collections, roster.rules, ORIGIN)
    return deployed


def _redirect_reads_to_log(
    deployed: CompiledCluster,
    role: str,
    paths: Sequence[str],
    entries: Sequence[LogEntrySource],
    sending: RewrittenSenders,
) -> CompiledCluster:
    """Make the rules that read an entry read the rows that the logs deliver instead."""
    names = {entry.collection.name: entry.delivered_collection(paths[0]) for entry in entries}
    collections: list[ir.Collection] = []
    rules: list[ir.Rule] = []

    def fill(template: type[Program], entry: LogEntrySource, into: Mapping[str, str]) -> None:
        for path in paths:
            program = instantiate_template(
                template, path, into, template_columns(entry.collection), entry.command_labels
            )
            collections.extend(program.collections)
            rules.extend(program.rules)

    for entry in entries:
        own = entry.collection
        name = names[entry.collection.name]
        doc = f"{own.name}, in the log's order"
        collections.append(
            ir.Collection(name, "scratch", conflict_free_columns(own.columns), doc=doc)
        )
        for form in sorted(sending.forms.get(own.name, ())):
            template = templates.DeliveredToSome if form == FOR_SOME else templates.Delivered
            fill(template, entry, {"ordered": name})
    for entry, trigger, forward in sending.forwarded:
        seen = f"{paths[0]}.at_{trigger.collection.name.replace('.', '_')}"
        fill(templates.SeenByAll, trigger, {"seen": seen})
        rules.append(forward.rule_at_other_replicas(names[entry.collection.name], seen))
    deployed = insert_rules(deployed, role, collections, rules, ORIGIN)
    submit = {f"{path}.submit" for path in paths}
    changed = {
        rule.name: (with_renamed_reads(rule, names),)
        for rule in role_of(deployed, role).program.rules
        if rule.head not in submit  # the rules that submit must still read the entry itself
    }
    return replace_rules(deployed, role, changed)


@plan_step("batching keys")
def batch_commands(
    deployed: CompiledCluster, *, role: str, rules: tuple[ir.Rule, ...]
) -> CompiledCluster:
    """Add the rules that say which commands may share a tick."""
    return insert_rules(deployed, role, (), rules, ORIGIN)


@plan_step("snapshot tables")
def snapshot_tables(
    deployed: CompiledCluster,
    *,
    role: str,
    paths: tuple[str, ...],
    tables: tuple[tuple[str, tuple[int, ...]], ...],
) -> CompiledCluster:
    """Make tables durable, and part of the logs' snapshots.  Each comes with its shard key."""
    state = dict(tables)
    deployed = with_durable(deployed, role, state)
    program = role_of(deployed, role).program
    if not any(collection.name == f"{paths[0]}.imaged" for collection in program.collections):
        return deployed
    if len(paths) > 1:
        deployed = with_function(deployed, role, SHARD_OF)
    rules: list[ir.Rule] = []
    for table in program.collections:
        if table.name not in state:
            continue
        for number, path in enumerate(paths):
            saved = instantiate_template(
                templates.Saved,
                path,
                {"state": table.name},
                {"row": table.columns},
                {"entry": ir.Const(table.name)},
            )
            for rule in saved.rules:
                for part in rule.body:
                    if isinstance(part, ir.Atom) and part.collection == table.name:
                        key_values = [part.args[place] for place in state[table.name]]
                        rule = restrict_to_shard(rule, key_values, number, len(paths))
                rules.append(rule)
    deployed = insert_rules(deployed, role, (), rules, ORIGIN)
    program = without_node_local_snapshots(role_of(deployed, role).program)
    return with_role(deployed, role, program, deployed.externals[role])


@plan_step("unproved tables")
def list_unproved_tables(
    deployed: CompiledCluster, *, role: str, path: str, tables: tuple[str, ...]
) -> CompiledCluster:
    """Tell a log which tables in its snapshots are not proved to be equal at all replicas."""
    program = role_of(deployed, role).program
    listing = ir.Collection(f"{path}.{UNPROVED}", "const", (ir.Column("table", ir.Plain("str")),))
    facts = ir.Facts(listing.name, tuple((table,) for table in tables))
    program = replace(
        program, collections=(*program.collections, listing), facts=(*program.facts, facts)
    )
    return with_role(deployed, role, program, deployed.externals[role])
