"""Keeps retries from piling up on a channel that a plan has made durable, and before a log.

    deposit(bank, id, amount) <~ pay(id, amount) & banks(bank)
    deposit(bank, id, amount) <~ retry(_) & pending(id, amount) & banks(bank)

The first attempt must arrive once and in order, so the channel becomes FIFO.  A retry must not
overtake an earlier row, so it stays on that channel.  But it may be lost.  So the second rule sends
only one copy of a row to a bank that does not answer: see `programs/protocols/retries.py`.

- If the banks have a log, the rule submits one copy, until the log takes a command again.
- A relay passes on both kinds of rows with one rule.  So the sender marks its copies, and the relay
  holds rows back only in a tick in which it reads nothing but marked rows.

A channel that the author has declared durable keeps all its rows.  So does one whose receiver
counts each copy.
"""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import astuple, replace
from typing import Any

from bloomish import ir
from bloomish.analysis.coordination.attempt.plan_in_progress import PlanAttempt, analyse_deployment
from bloomish.analysis.coordination.channels.delivery_mechanism import Delivery
from bloomish.analysis.coordination.editing.program_editing import (
    embed_module,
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
from bloomish.analysis.coordination.intent.declared_intent import assume_line_text
from bloomish.analysis.coordination.plan.ledger import Basis, LedgerEntry
from bloomish.analysis.coordination.subtraction.retry_rules import (
    RelayedChannel,
    Retry,
    find_retries,
    triggering_events,
)
from bloomish.analysis.coordination.templates import retries as templates
from bloomish.analysis.dependency_graph_queries import AnalysisGraph
from bloomish.ir import rule_origins
from bloomish.ir.expression_rewriting import tuple_of
from bloomish.ir.inserted_waits import flatten_name
from bloomish.notation.cluster import CompiledCluster

MODULE = "bloomish.programs.protocols.retries"
ORIGIN = rule_origins.DELIVERY
HELD = "a timer does not repeat a row while an equal one is unanswered"


def with_bounded_retries(attempt: PlanAttempt) -> PlanAttempt:
    """Hold back the retries for nodes that are down, unless that would cost a proof."""
    before = attempt.result
    if not (retries := find_retries(attempt)):
        return attempt
    direct = [retry for retry in retries if not (retry.logs or retry.relayed)]
    choices = [retries, direct] if direct and direct != retries else [retries]
    for held in choices:
        facts = tuple(map(_as_facts, held))
        deployed = _hold_retries(before.deployed, before.inference.system, retries=facts)
        result = analyse_deployment(deployed)
        if len(result.report.unguarded) > len(before.report.unguarded):
            continue
        channels = {retry.unit.head for retry in held}
        insertions = [
            replace(insertion, holds_retries=True)
            if isinstance(insertion, Delivery) and insertion.channel in channels
            else insertion
            for insertion in attempt.insertions
        ]
        entries = [*attempt.ledger, *_ledger_entries(attempt, held)]
        return replace(attempt, result=result, insertions=insertions, ledger=entries)
    return attempt


def _ledger_entries(attempt: PlanAttempt, held: Sequence[Retry]) -> Iterator[LedgerEntry]:
    """Yield an entry for each channel whose retries are held back, unless it may lose rows."""
    entries = {entry.subject: entry for entry in attempt.ledger if entry.topic == "channel"}
    for channel in dict.fromkeys(retry.channel for retry in held):
        if any(_allows_loss(entry) for entry in attempt.ledger if entry.subject == channel):
            continue
        mechanism = entries[channel].mechanism
        if all(retry.is_proved for retry in held if retry.channel == channel):
            yield LedgerEntry("channel", channel, mechanism, "proved", HELD, rule="held")
        else:
            stated = attempt.channel_guarantees.stated
            kind = "lossy" if channel in stated.lossy_channels else "idempotent"
            is_stated = channel in stated.lossy_channels | stated.idempotent_channels
            basis: Basis = "stated" if is_stated else "asked"
            line = assume_line_text(kind, [channel])
            yield LedgerEntry("channel", channel, mechanism, basis, HELD, line=line)


def _allows_loss(entry: LedgerEntry) -> bool:
    return entry.rule in ("for ever", "until acknowledged") or entry.assumes("lossy")


def _as_facts(retry: Retry) -> dict[str, Any]:
    return {
        "role": retry.unit.role,
        "rule": retry.unit.rule.name,
        "key": retry.key,
        "other_events": retry.other_events,
        "logs": retry.logs,
        "relayed": tuple(map(astuple, retry.relayed)),
    }


@plan_step("hold retries")
def _hold_retries(
    deployed: CompiledCluster, system: AnalysisGraph, *, retries: tuple[Mapping[str, Any], ...]
) -> CompiledCluster:
    held = [
        Retry(
            system.units_of_rule(retry["role"], retry["rule"])[0],
            retry["key"],
            retry["other_events"],
            retry["logs"],
            tuple(RelayedChannel(*channel) for channel in retry["relayed"]),
        )
        for retry in retries
    ]
    return _RetryEditor(deployed, system, held).edited()


def with_holding_module(
    deployed: CompiledCluster, role: str, path: str, logs: Iterable[str]
) -> CompiledCluster:
    """Embed the module that holds back commands until one of these logs takes a command."""
    deployed = embed_module(deployed, role, path, f"{MODULE}:Holding", {}, ORIGIN)
    for log in logs:
        logged = instantiate_template(templates.Logged, path, {"done": f"{log}.done"})
        deployed = insert_rules(deployed, role, (), logged.rules, ORIGIN)
    return deployed


class _RetryEditor:
    """Inserts the modules and rules that hold back some retries."""

    def __init__(
        self, deployed: CompiledCluster, system: AnalysisGraph, retries: Sequence[Retry]
    ) -> None:
        self._deployed = deployed
        self._system = system
        self._retries = retries
        self._path = unused_module_path(deployed, "retry")
        self._marked = {channel.id for retry in retries for channel in retry.relayed}
        """The channels whose copies get a mark."""

    def edited(self) -> CompiledCluster:
        """Return the deployment with all that the retries need."""
        for role, module in dict.fromkeys(self._needed_modules()):
            source = f"{MODULE}:{module}"
            self._deployed = embed_module(self._deployed, role, self._path, source, {}, ORIGIN)
        relays = ((retry.unit.role, entry) for retry in self._retries for entry in retry.relayed)
        for role, channel in dict.fromkeys(relays):
            self._detect_first_attempts(role, channel)
        for number, retry in enumerate(self._retries, 1):
            if retry.logs:
                self._hold_commands(number, retry)
            else:
                self._hold_rows(number, retry)
            self._deployed = replace_rules(
                self._deployed, retry.unit.role, {retry.unit.rule.name: []}
            )
        return self._deployed

    def _needed_modules(self) -> Iterator[tuple[str, str]]:
        """Yield each role with a module that it needs for its channels."""
        sent = [retry.unit for retry in self._retries if not retry.logs]
        for unit in sent:
            for reader in self._system.readers[unit.head]:
                yield reader.role, "Answering"
                if unit.head in self._marked:
                    yield reader.role, "Marks"
        marking = {unit.role for unit in sent if unit.head in self._marked}
        for unit in sent:
            yield unit.role, "Marking" if unit.role in marking else "Retrying"

    def _detect_first_attempts(self, role: str, channel: RelayedChannel) -> None:
        """Let a relay know in which ticks its rules read a row of a channel that is no copy."""
        entry = self._declaration(role, channel.name)
        template = templates.RelayedBehindQueue if channel.queue else templates.Relayed
        own = "first has_marks rounds waiting marked".split()
        names = {name: self._name_for_channel(name, channel) for name in own}
        names |= {name: f"{channel.queue}.{name}" for name in ("queue", "memory_queue")}
        names |= {"entry": channel.name, "ordered": channel.event}
        label = {"entry": ir.Const(row_label(entry))}
        part = instantiate_template(template, self._path, names, {"row": entry.columns[1:]}, label)
        self._insert(role, part.collections, part.rules)

    def _name_for_channel(self, name: str, channel: RelayedChannel) -> str:
        return f"{self._path}.{name}_{flatten_name(channel.name)}"

    def _hold_rows(self, number: int, retry: Retry) -> None:
        """Let a rule send only the rows that are not held back, and mark them for a relay."""
        unit = retry.unit
        entry = self._declaration(unit.role, unit.rule.head)
        names = {name: f"{self._path}.{name}_{number}" for name in ("sent", "passed")}
        names["entry"] = entry.name
        columns = {"row": entry.columns[1:]}
        texts: dict[str, ir.Expr] = {
            "key": _key(number, (entry.columns[place] for place in retry.key)),
            "entry": ir.Const(row_label(entry)),
        }
        part = instantiate_template(templates.Retried, self._path, names, columns, texts)
        due, *sending = part.rules
        moved = replace(unit.rule, head=names["sent"], op="<=")
        rules = [moved, self._unless(unit.role, due, self._first_attempts(retry)), *sending]
        if unit.head in self._marked:
            mark = instantiate_template(templates.Marked, self._path, names, columns, texts)
            rules.append(self._unless(unit.role, mark.rules[-1], self._on_same_channel(retry)))
        self._insert(unit.role, part.collections, rules)

    def _hold_commands(self, number: int, retry: Retry) -> None:
        """Let a rule submit only the rows that are not held back."""
        unit = retry.unit
        # Each rule has a module of its own, because one log may answer while another does not.
        path = unused_module_path(self._deployed, "resubmit")
        self._deployed = with_holding_module(self._deployed, unit.role, path, retry.logs)
        view = self._declaration(unit.role, unit.rule.head)
        names = {"sent": f"{path}.sent", "submitted": view.name}
        texts: dict[str, ir.Expr] = {"key": _key(number, (view.columns[at] for at in retry.key))}
        part = instantiate_template(
            templates.Resubmitted, path, names, {"row": view.columns}, texts
        )
        due, submitting = part.rules
        moved = replace(unit.rule, head=names["sent"])
        due = self._unless(unit.role, due, self._first_attempts(retry))
        self._insert(unit.role, part.collections, (moved, due, submitting))

    def _first_attempts(self, retry: Retry) -> list[str]:
        """Return the events in whose ticks a rule may send a row that is no copy."""
        relayed = (self._name_for_channel("first", channel) for channel in retry.relayed)
        return [*retry.other_events, *relayed]

    def _on_same_channel(self, retry: Retry) -> list[str]:
        """Return the same for all rules that send on the channel, because equal rows merge."""
        known = {other.unit: other for other in self._retries}
        events: list[str] = []
        for unit in self._system.producers[retry.unit.head]:
            if unit in known and unit.role == retry.unit.role:
                events += self._first_attempts(known[unit])
            elif unit.role == retry.unit.role:
                events += triggering_events(self._system, unit)
        return [*dict.fromkeys(events)]

    def _unless(self, role: str, rule: ir.Rule, events: Iterable[str]) -> ir.Rule:
        """Return a rule that does not fire in a tick with one of these events."""
        absent = (
            ir.Atom(name, (ir.Wild(),) * len(self._declaration(role, name).columns), negated=True)
            for name in events
        )
        return replace(rule, body=(*rule.body, *absent))

    def _declaration(self, role: str, name: str) -> ir.Collection:
        collections = role_of(self._deployed, role).program.collections
        return next(collection for collection in collections if collection.name == name)

    def _insert(
        self, role: str, collections: Iterable[ir.Collection], rules: Iterable[ir.Rule]
    ) -> None:
        self._deployed = insert_rules(self._deployed, role, collections, rules, ORIGIN)


def _key(number: int, columns: Iterable[ir.Column]) -> ir.Expr:
    """Return what all copies of a row share: the number of their rule, and some columns."""
    return tuple_of((ir.Const(number), *(ir.Var(column.name) for column in columns)))
