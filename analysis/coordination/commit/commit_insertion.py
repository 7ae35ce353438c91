"""Insertion of atomic commit: the messages of one trigger take effect at all nodes, or at none.

A teller sends a debit to one node of a bank, and a credit to another.  The first node may refuse
the debit, and then the credit must not happen.  So the teller submits both as one transaction
(`programs/protocols/transactions.py`).  Every node votes: it asks the user's own rules whether they
refuse the message (`vote_rules.py`), and tries each rule that could then fail
(`prepare_dry_run.py`).  If all nodes vote yes, each node takes its message.  Until then, each
message locks the rows that it touches (`lock_selection.py`).

The rules that read these messages may also depend on other messages, such as deposits.  Each other
message becomes a transaction with one part, so that it never comes between a vote and its decision.

`--with 2pc` inserts atomic commit for every point of order: a write then happens at all replicas at
once, or at none.
"""

from collections.abc import Callable, Collection, Mapping, Sequence
from dataclasses import dataclass, replace
from functools import partial
from itertools import compress
from zlib import crc32

import networkx as nx

from bloomish import ir
from bloomish.analysis.check_result import Point
from bloomish.analysis.coordination.commit.lock_selection import LockRules, LockSelection
from bloomish.analysis.coordination.commit.mechanism import AtomicCommit
from bloomish.analysis.coordination.commit.refusal_reasons import (
    lost_fifo_order_reason,
    self_dependent_vote_reason,
    split_transaction_reason,
    stale_send_reason,
    undividable_reason,
)
from bloomish.analysis.coordination.commit.transaction_submission import SubmissionRules
from bloomish.analysis.coordination.commit.turn_rules import COPY
from bloomish.analysis.coordination.commit.vote_rules import VoteRules
from bloomish.analysis.coordination.editing.program_editing import (
    added_rule_names,
    embed_module,
    make_tables_durable,
    replace_rules,
    role_of,
    row_label,
    unused_module_path,
)
from bloomish.analysis.coordination.editing.steps import plan_step
from bloomish.analysis.coordination.editing.template_instantiation import (
    insert_rules,
    instantiate_template,
)
from bloomish.analysis.coordination.facts.log_placement import (
    further_log_entries,
    is_protocol_owned,
    minimum_cut,
    timer_only_message,
)
from bloomish.analysis.coordination.facts.message_effects import MessageEffects
from bloomish.analysis.coordination.facts.prepare_dry_run import DryRun
from bloomish.analysis.coordination.facts.shared_analyses import analysis_of
from bloomish.analysis.coordination.intent.declared_intent import DeclaredIntent
from bloomish.analysis.coordination.intent.fan_out import (
    FanOut,
    TriggeredSend,
    broadcasts_by_role,
    fan_outs,
    with_one_trigger,
)
from bloomish.analysis.coordination.intent.transaction_detection import (
    RoleAndCollection,
    TransactionAnalysis,
)
from bloomish.analysis.coordination.order.downstream_rules import log_determined_tables
from bloomish.analysis.coordination.order.sharding_analysis import key_columns
from bloomish.analysis.coordination.plan.coordination_plan import (
    InsertionRefusal,
    InsertionResult,
    LogKind,
)
from bloomish.analysis.coordination.plan.mechanism_names import COMMIT, stored_path
from bloomish.analysis.coordination.templates import commit as templates
from bloomish.analysis.coordination.templates.common import Nodes
from bloomish.analysis.dependency_graph_queries import AnalysisGraph
from bloomish.analysis.monotonicity_inference import Inference
from bloomish.checks.ephemeral_collections import is_volatile
from bloomish.ir import rule_origins
from bloomish.ir.expression_rewriting import with_renamed_reads
from bloomish.ir.json import to_json
from bloomish.ir.walk import variables_of
from bloomish.notation.cluster import CompiledCluster

TRANSACTIONS = "bloomish.programs.transactions"
ROW_LOCKS = "bloomish.programs.protocols.row_locks"
ORIGIN = rule_origins.ATOMIC_COMMIT

Deciding = tuple[tuple[str, str, tuple[str, ...]], ...]
"""A role, one of its entries, and the collections of which that entry's parts must change one."""


def insert_transactions(
    before: CompiledCluster,
    inference: Inference,
    points: Sequence[Point],
    transactions: TransactionAnalysis,
    log: LogKind = "paxos",
) -> InsertionResult:
    """Insert atomic commit for points of order that need it, or for which the user forces it.

    If `log` is "contract", the result is explored state by state.  Then participants remember what
    was delivered, so that schedules with different decisions stay different states.
    """
    system = inference.system
    original = before
    entries = transactions.transaction_entries(system)
    forced = [
        point
        for point in points
        if point.role not in transactions.transaction_channels.roles
        and not transactions.is_transaction_send(point)
    ]
    for role in dict.fromkeys(point.role for point in forced):
        rules = dict.fromkeys(point.rule for point in forced if point.role == role)
        goals = [unit for rule in rules for unit in system.units_of_rule(role, rule)]
        cut = minimum_cut(inference, role, goals)
        entries |= {(role, node) for node in cut.entries}
    if not entries:
        why = "no channel and no input leads to it, so there is no message to vote on"
        return _refuse_points(before, points, why)
    channels = tuple(sorted(transactions.transaction_channels.channels))
    before = with_one_trigger(before, system, channels=channels)
    system = (
        system if before.deployment is original.deployment else AnalysisGraph(before.deployment)
    )
    if why := transactions.why_not_together(system):
        return _refuse_points(original, points, why)
    while True:  # repeat until no rule reads both committed and uncommitted rows
        home = transactions.locally_submitted_entries(system, entries)
        kept = transactions.channel_guarantees.stored_plan
        work = _CommitInserter(
            before,
            system,
            sorted(entries),
            _deciding_collections(transactions, entries),
            home,
            log == "contract",
            None if forced else partial(transactions.split_into_transactions, system),
            kept.unvoted,
            path=stored_path(kept, COMMIT, (id for _, id in sorted(entries))) or COMMIT,
        )
        if work.refused:
            return _refuse_points(original, points, work.refused)
        if meddling := work.interfering - entries:
            entries |= meddling
            continue
        locks = work.choose_row_locks()
        deployed = _commit.noted(before, work.insert(), **work.facts())
        for role in work.participants:
            if why := self_dependent_vote_reason(role_of(deployed, role).program, work.path):
                return _refuse_points(original, points, why)
        analysis = analysis_of(deployed.deployment)
        after = analysis.inference
        still = further_log_entries(after, work.participants, analysis.report.unguarded)
        more = {(role, node) for role, node in still if node in system.nodes} - entries
        if not more:
            break
        entries |= more
    insertion = _describe_insertion(before, deployed, work, points, locks)
    # A table that is derived from delivered rows must last as long as the record of their delivery.
    for role in work.participants:
        determined = sorted(log_determined_tables(after, role))
        tables = tuple(name for name in determined if not name.startswith(f"{work.path}.{COPY}"))
        deployed = make_tables_durable(deployed, role=role, tables=tables)
    return InsertionResult(deployed, (insertion,))


def _deciding_collections(
    transactions: TransactionAnalysis, entries: Collection[RoleAndCollection]
) -> Deciding:
    return tuple(
        (role, id, tuple(dict.fromkeys(effect.unit.rule.head for effect in effects)))
        for role, id in sorted(entries)
        if (effects := transactions.votes.deciding(role, id))
    )


@plan_step("transactions")
def _commit(
    deployed: CompiledCluster,
    system: AnalysisGraph,
    *,
    entries: tuple[RoleAndCollection, ...],
    deciding: Deciding,
    home: tuple[RoleAndCollection, ...] = (),
    transactions: tuple[tuple[str, tuple[str, ...]], ...] = (),
    remembering: bool = False,
    unvoted: tuple[str, ...] = (),
    row_locks: LockRules = (),
    by_receiver: tuple[tuple[str, tuple[str, ...]], ...] = (),
    path: str = COMMIT,
) -> CompiledCluster:
    """Insert atomic commit.  Each transaction is a role, and the rules that send its parts.

    Those that are also in `by_receiver` are divided by the nodes that get their parts.
    `deciding` has no default: a recorded step without it fails, so its store runs its own rules.
    """

    def split(fan_out: FanOut) -> list[FanOut]:
        groups = (rules for role, rules in transactions if role == fan_out.role)
        return [
            replace(
                fan_out,
                messages=tuple(one for one in fan_out.messages if one.rule.name in rules),
                by_receiver=(fan_out.role, rules) in by_receiver,
            )
            for rules in groups
        ]

    homes = frozenset(home)
    return _CommitInserter(
        deployed, system, entries, deciding, homes, remembering, split, unvoted, row_locks, path
    ).insert()


def _refuse_points(before: CompiledCluster, points: Sequence[Point], why: str) -> InsertionResult:
    return InsertionResult(
        before,
        (),
        tuple(InsertionRefusal(point.id, point.rule, point.span, why) for point in points),
    )


@dataclass
class _CommitInserter:
    """One deployment with transactions inserted, whose parts are the rows of `entries`."""

    before: CompiledCluster
    system: AnalysisGraph
    entries: Sequence[RoleAndCollection]
    deciding: Deciding
    home: frozenset[RoleAndCollection]
    """The triggers that are submitted by their receiver, not by their sender."""
    remembering: bool
    """Whether participants keep the record of each delivered part for ever."""
    split: Callable[[FanOut], list[FanOut]] | None
    """Divides the messages of a trigger into transactions.  With `--with 2pc`, they are one."""
    unvoted: Collection[str]
    """The channels on which rows from a sender's disk may still arrive: see `StoredPlan`."""
    row_locks: LockRules = ()
    """Without these, a part locks the key that all tables of its role share, or else its node."""
    path: str = COMMIT
    """It gets a number if it is taken."""

    def __post_init__(self) -> None:
        self.path = unused_module_path(self.before, self.path)
        self.participants = [
            role.name
            for role in self.before.deployment.roles
            if any(name == role.name for name, _ in self.entries)
        ]
        self.per = DeclaredIntent(self.system).per
        self.coordinator = self.participants[0]
        self.wires = {
            self.system.nodes[node].collection.wire
            for role, node in self.entries
            if self.system.nodes[node].kind == "channel"
            and not self._entry_starts_transactions(role, node)
        }
        self.sending = [
            fan_out
            for role in self.before.deployment.roles
            for fan_out in fan_outs(role.name, role.program, self.wires)
        ]
        self.fan_outs = [
            transaction
            for fan_out in map(self._participant_fan_out, self.sending)
            for transaction in self._transactions_of(fan_out)
            if transaction.messages
        ]
        self.trials = {role: self._dry_runs_by_entry_group(role) for role in self.participants}
        self.interfering = {
            (role, self.system.collection_id(role, name))
            for role, trials in self.trials.items()
            for trial in trials
            for name in trial.interfering_sources()
        }
        """The other arrivals that must not come between a node's vote and the decision."""
        self.refused = self._refusal_reason()
        self.locks = self._lock_columns()

    def facts(self) -> dict[str, object]:
        """Return the facts with which `_commit` makes the same edit."""
        names = [
            (fan_out.role, tuple(message.rule.name for message in fan_out.messages))
            for fan_out in self.fan_outs
        ]
        return {
            "entries": tuple(self.entries),
            "deciding": self.deciding,
            "home": tuple(sorted(self.home)),
            "transactions": tuple(names),
            "by_receiver": tuple(compress(names, (one.by_receiver for one in self.fan_outs))),
            "remembering": self.remembering,
            "unvoted": tuple(sorted(self.unvoted)),
            "row_locks": self.row_locks,
            "path": self.path,
        }

    def choose_row_locks(self) -> LockSelection:
        """Find the locks of rows, and use them if they let more transactions run at once."""
        found = LockSelection()
        for role in self.participants:
            program = self.system.program(role)
            found.add_role(role, program, self._entries_of_role(role), self.trials[role])
        if found.is_finer_than_one_column if self.locks else found.frees_some_parts:
            self.row_locks = found.rules(self.path)
        return found

    def _entry_starts_transactions(self, role: str, node: str) -> bool:
        """Return whether an entry's rows become transactions at the node that they reach."""
        kind = self.system.nodes[node].kind
        return (
            kind != "channel"
            or node in self.system.external_collections
            or (role, node) in self.home
        )

    def _participant_fan_out(self, fan_out: FanOut) -> FanOut:
        """Return `fan_out` without its broadcasts to roles that are not participants.

        These broadcasts stay ordinary messages, because the coordinator aborts every transaction
        that has a part for such a role.
        """
        program = self.system.program(fan_out.role)
        parts = (
            message
            for message in fan_out.messages
            if broadcasts_by_role(program, replace(fan_out, messages=(message,))).keys()
            <= set(self.participants)
        )
        return replace(fan_out, messages=tuple(parts))

    def _transactions_of(self, fan_out: FanOut) -> list[FanOut]:
        """Split the messages of a trigger, unless the trigger is a part itself."""
        trigger = self.system.collection_id(fan_out.role, fan_out.trigger)
        if self.split is None or (fan_out.role, trigger) in self.home:
            return [fan_out]
        return self.split(fan_out)

    def _dry_runs_by_entry_group(self, role: str) -> list[DryRun]:
        """Return a trial for each group of a role's entries that can share a transaction."""
        names = {
            self.system.collection_id(role, entry.name): entry.name
            for entry in self._entries_of_role(role)
        }
        together = nx.Graph()
        together.add_nodes_from(names)
        for fan_out in self.fan_outs:
            parts = [
                self.system.collection_id(fan_out.role, message.rule.head)
                for message in fan_out.messages
            ]
            trigger = self.system.collection_id(fan_out.role, fan_out.trigger)
            parts += [trigger] * ((fan_out.role, trigger) in self.home)
            nx.add_path(together, [part for part in parts if part in names])
        program = self.system.program(role)
        return [
            DryRun(program, {names[node] for node in group}, f"{self.path}.trial_{number}")
            for number, group in enumerate(nx.connected_components(together), 1)
        ]

    def _lock_columns(self) -> Mapping[str, int]:
        """Map the label of each entry to the column to lock.  Return {} if some entry has none."""
        locks: dict[str, int] = {}
        for role in self.participants:
            labels = {entry.name: row_label(entry) for entry in self._entries_of_role(role)}
            keys = key_columns(self.system.program(role), labels)
            for name, label in labels.items():
                if name not in keys or locks.setdefault(label, keys[name]) != keys[name]:
                    return {}
        return locks

    @property
    def locked_column_names(self) -> tuple[str, ...]:
        """Return the names of the locked columns."""
        names = {
            entry.columns[self.locks[row_label(entry)]].name: None
            for role in self.participants
            for entry in self._entries_of_role(role)
            if self.locks
        }
        return tuple(names)

    # ------------------------------------------------------------------ refusals

    def _refusal_reason(self) -> str:
        """Return why these entries cannot be parts of transactions, or ""."""
        for _, node in self.entries:
            entry = self.system.nodes[node].collection
            if entry.kind == "periodic":
                return timer_only_message(entry.name, "voted on")
        for trials in self.trials.values():
            for trial in trials:
                if why := trial.incompleteness_reason():
                    return why
        for name, node in sorted(self.interfering):
            if is_protocol_owned(self.system, name, node):
                source = self.system.nodes[node].collection.name
                if any(
                    unit.rule.origin == rule_origins.ORDER for unit in self.system.readers[node]
                ):
                    source = f"the log or queue of {name}"
                return (
                    f"a rule that can fail reads rows which {source} changes, so a vote may no "
                    "longer hold at the commit: let the message bring these values along"
                )
        for fan_out in self.fan_outs:
            for message in fan_out.messages:
                if any(isinstance(arg, ir.Aggregate) for arg in message.rule.args):
                    return (
                        f"{message.rule.name} sends a total over all rows of a tick, and these may "
                        "belong to several transactions"
                    )
        for name in self.participants:
            entries = frozenset(entry.name for entry in self._entries_of_role(name))
            effects = MessageEffects(self.system.program(name), entries)
            for rule in effects.vote_deciding_rules:
                if is_volatile(rule):
                    # An inserted rule reads the clock for the rules behind a queue.
                    reader = f"a rule of {name}" if rule.origin else rule.name
                    return (
                        f"{reader} reads the clock or chance, so a node may vote yes and find "
                        "later that the message has no effect"
                    )
        triggered = {message.rule.name for fan_out in self.sending for message in fan_out.messages}
        for role in self.before.deployment.roles:
            wires = {
                collection.name: collection.wire
                for collection in role.program.collections
                if collection.kind == "channel"
            }
            for rule in role.program.rules:
                if rule.op == "<~" and wires[rule.head] in self.wires:
                    if rule.name not in triggered:
                        return f"{rule.name} sends without a row that triggers it"
        return (
            self._why_not_forwarded()
            or lost_fifo_order_reason(self.system, self.entries)
            or split_transaction_reason(self.system, self.wires, self.home)
            or stale_send_reason(self.system, self.fan_outs, self.home, self.entries)
            or undividable_reason(self.system, self.fan_outs, self.per)
        )

    def _why_not_forwarded(self) -> str:
        """Describe a rule that tells other nodes what a transaction did, or return "".

        Atomic commit does not support such a rule.
        """
        for fan_out in self.fan_outs:
            role = fan_out.role
            program = self.system.program(role)
            at_home = (role, self.system.collection_id(role, fan_out.trigger)) in self.home
            message = broadcasts_by_role(program, fan_out).get(role)
            if message is None or at_home:
                continue
            effects = MessageEffects(
                program, frozenset(entry.name for entry in self._entries_of_role(role))
            )
            if fan_out.trigger in effects.message_collections | {
                rule.head for rule in effects.table_changing_rules
            }:
                return (
                    f"{message.rule.name} tells the other nodes of {role} what {fan_out.trigger} "
                    "did at one of them, which makes two transactions, and nodes may see these in "
                    "different orders: send to all nodes what comes in, as it comes"
                )
        return ""

    # ------------------------------------------------------------------ carrying it out

    def insert(self) -> CompiledCluster:
        """Return the deployment with the transactions in it."""
        deployed = self.before
        for role in self.participants:
            deployed = self._add_participant_rules(deployed, role)
        for role in [role.name for role in deployed.deployment.roles]:
            deployed = self._add_submitter_rules(deployed, role)
        return deployed

    def _entries_of_role(self, role: str) -> list[ir.Collection]:
        """Return the entries of a role."""
        nodes = {node for name, node in self.entries if name == role}
        collections = self.system.program(role).collections
        return [
            collection
            for collection in collections
            if self.system.collection_id(role, collection.name) in nodes
        ]

    def _add_participant_rules(self, deployed: CompiledCluster, role: str) -> CompiledCluster:
        """Let a role vote on the rows of its entries, and read the rows that were committed."""
        program = role_of(deployed, role).program
        entries = self._entries_of_role(role)
        names = {self.system.collection_id(role, entry.name): entry.name for entry in entries}
        deciding = {names[id]: heads for name, id, heads in self.deciding if name == role}
        has_row_locks = bool(self.row_locks)
        single = {name for id, name in names.items() if self._has_one_part_per_node(id)}
        trials = self.trials[role]
        voting = VoteRules(program, self.path, entries, deciding, trials, has_row_locks, single)
        changed = {
            rule.name: (with_renamed_reads(rule, voting.committed_collections),)
            for rule in program.rules
        }
        deployed = replace_rules(deployed, role, changed)
        name = "Keeper" if role == self.coordinator else "Participant"
        module = f"{ROW_LOCKS}:Row{name}" if self.row_locks else f"{TRANSACTIONS}:{name}"
        deployed = embed_module(
            deployed, role, self.path, module, {"keeper": self.coordinator}, ORIGIN
        )
        collections = voting.collections
        rules = [*voting.rules, *self._lock_rules(role)]
        if role == self.coordinator:
            for name in self.participants[1:]:
                names = {
                    "nodes": f"{self.path}.among_{name}",
                    "known": f"{self.path}.members",
                }
                members = instantiate_template(Nodes, self.path, names, roles={"role": name})
                collections += members.collections
                rules += members.rules
        if self.remembering:
            history = instantiate_template(templates.History, self.path, {})
            collections += history.collections
            rules += history.rules
        return insert_rules(deployed, role, collections, rules, ORIGIN)

    def _has_one_part_per_node(self, entry: str) -> bool:
        """Return whether the trigger of a transaction determines the only row of an entry in it."""
        for fan_out in self.fan_outs:
            id_of = partial(self.system.collection_id, fan_out.role)
            sends = [one for one in fan_out.messages if id_of(one.rule.head) == entry]
            if len(sends) + (id_of(fan_out.trigger) == entry) > 1 and sends:
                return False
            for send in sends:
                known = {arg.name for arg in send.trigger.args if isinstance(arg, ir.Var)}
                if not all(variables_of(arg) <= known for arg in send.rule.args[1:]):
                    return False
        return True

    def _lock_rules(self, role: str) -> list[ir.Rule]:
        """Return the rules for the locks of a role's parts.  The coordinator needs all of them."""
        if not self.row_locks:
            return []
        labels = {*map(row_label, self._entries_of_role(role))}
        own = (rule for name, rule in self.row_locks if role == self.coordinator or name in labels)
        edition = ir.Const(crc32(to_json(self.row_locks, spans=False).encode()))
        always = ir.Atom(f"{self.path}.coordinator", (ir.Wild(),))
        return [*own, ir.Rule("", f"{self.path}.edition", (edition,), "<=", (always,))]

    def _add_submitter_rules(self, deployed: CompiledCluster, role: str) -> CompiledCluster:
        """Add the rules with which a role submits transactions.

        A role needs them if it sends parts of transactions, or if parts arrive there.
        """
        nodes = self.system.nodes
        per = {row_label(nodes[id].collection): names for id, names in self.per.items() if names}
        submissions = SubmissionRules(self.path, self.locks, per)
        program = role_of(deployed, role).program
        sent: set[str] = set()
        by_name = {rule.name: rule for rule in program.rules}
        entries = self._entries_of_role(role) if role in self.participants else ()
        arriving = {
            entry.name: entry
            for entry in entries
            if self._entry_starts_transactions(role, self.system.collection_id(role, entry.name))
            or row_label(entry) in self.unvoted
        }
        for fan_out in self.fan_outs:
            if fan_out.role == role:
                at_home = (role, self.system.collection_id(role, fan_out.trigger)) in self.home
                own = arriving.pop(fan_out.trigger, None) if at_home else None
                # The rules of a participant were already rewritten to read committed rows.  Only a
                # trigger in `home` is still read as it arrives.
                messages = fan_out.messages
                if not own:
                    messages = tuple(_with_current_rule(message, by_name) for message in messages)
                submissions.submit(replace(fan_out, messages=messages), program, own)
                sent |= {message.rule.name for message in fan_out.messages}
        for entry in arriving.values():
            submissions.submit_external_rows(entry)
        if not submissions.rules:
            return deployed
        removed = {
            name: () for name in sent if not self._is_read_by_other_role(by_name[name], program)
        }
        deployed = replace_rules(deployed, role, removed)
        module = f"{TRANSACTIONS}:Submitter"
        deployed = embed_module(
            deployed, role, self.path, module, {"keeper": self.coordinator}, ORIGIN
        )
        return insert_rules(deployed, role, submissions.collections, submissions.rules, ORIGIN)

    def _is_read_by_other_role(self, rule: ir.Rule, program: ir.Program) -> bool:
        """Return whether a role outside the transaction also reads the channel of `rule`.

        The rule must then keep sending.
        """
        wire = next(
            collection.wire for collection in program.collections if collection.name == rule.head
        )
        for role in self.before.deployment.roles:
            names = {
                collection.name
                for collection in role.program.collections
                if collection.wire == wire
            }
            entries = {collection.name for collection in self._entries_of_role(role.name)}
            for other in role.program.rules:
                for literal in other.body:
                    if isinstance(literal, ir.Atom) and literal.collection in names:
                        if literal.collection not in entries:
                            return True
        return False


def _with_current_rule(message: TriggeredSend, rules: Mapping[str, ir.Rule]) -> TriggeredSend:
    """Return the message with the current form of its rule, which may have been rewritten."""
    rule = rules[message.rule.name]
    place = next(i for i, part in enumerate(message.rule.body) if part is message.trigger)
    trigger = rule.body[place]
    assert isinstance(trigger, ir.Atom)
    return TriggeredSend(rule, trigger)


# ------------------------------------------------------------------------------ in the plan


def _describe_insertion(
    before: CompiledCluster,
    deployed: CompiledCluster,
    work: _CommitInserter,
    points: Sequence[Point],
    locks: LockSelection,
) -> AtomicCommit:
    parts = [
        len(fan_out.messages)
        + ((fan_out.role, work.system.collection_id(fan_out.role, fan_out.trigger)) in work.home)
        for fan_out in work.fan_outs
    ]
    nodes = max(parts, default=1)
    if nodes == 1:  # one rule sends to all participants
        nodes = max(role_of(before, role).size for role in work.participants)
    names = (work.system.nodes[node].collection.name for _, node in work.entries)
    return AtomicCommit(
        role=work.coordinator,
        points=tuple(point.id for point in points),
        rules=tuple(dict.fromkeys(point.rule for point in points)),
        entries=tuple(dict.fromkeys(node for _, node in work.entries)),
        gate=work.locked_column_names,
        inserted=tuple(dict.fromkeys(added_rule_names(before, deployed))),
        parts=tuple(dict.fromkeys(names)),
        other_participants=tuple(work.participants[1:]),
        nodes=nodes,
        row_locks=(locks.descriptions() or ("whole collections",)) if work.row_locks else (),
        wide_locks=() if work.locks else locks.wide_locks(),
    )
