"""What a plan claims, as far as the coordinated program confirms it.

A label is not enough.  A queue counts only if the user's rules no longer read the raw arrival, and
a FIFO channel only if the coordinated program declares it so.
"""

import re
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, replace
from enum import IntEnum
from typing import NamedTuple

from bloomish import ir
from bloomish.analysis.audit.message_trees import Message
from bloomish.analysis.audit.required_guarantees import NotUnderstood
from bloomish.analysis.audit.row_effects import Arrival, Effect, Rules
from bloomish.analysis.coordination.plan.ledger import LOSSY, LedgerEntry
from bloomish.ir.rule_origins import DELIVERY
from bloomish.ir.walk import atoms_of, child_expressions, walk_expressions
from bloomish.notation.printer_layout import INSERTED

QUEUE = "local order"
LOG = "consensus"
COMMIT = "atomic commit"
DEDUPLICATION = "one voice"
TIME_ORDER = "time order"
SOFT_STATE = "soft state"
WAITS = ("watermark", "rounds", "rest", "seal")
KNOWN = (QUEUE, LOG, COMMIT, DEDUPLICATION, TIME_ORDER, *WAITS, "delivery", "rewrite", SOFT_STATE)
CONFLUENT = ("monotone", "eventual", "local", "protocol")
"""The verdicts which say that no schedule of the messages changes a result."""
HARMLESS = ("snapshot", "convergent")
"""The verdicts which say that no schedule makes a row wrong, or lets copies differ."""
PROOF = "the proof that no schedule changes the result"
_LOG_MODULES = "bloomish.programs.log."


class Claim(NamedTuple):
    """One insertion of a plan: the arrivals that pass it, and the rules that wait for it."""

    mechanism: str
    role: str
    entries: tuple[str, ...]
    rules: tuple[str, ...]


@dataclass(frozen=True, slots=True)
class PlanData:
    """All that the audit gets from the planner and the prover."""

    original: ir.Deployment
    coordinated: ir.Deployment
    claims: tuple[Claim, ...]
    unwritten: tuple[tuple[str, str], ...]
    """Each `assume` line that the plan has inferred or asks for, after its role."""
    verdicts: Mapping[str, str]
    """The verdict on each collection of the coordinated program."""
    is_forced: bool = False
    """Whether `--with` has chosen the mechanism, so that the plan asks no questions."""
    is_explored: bool = False
    """Whether the plan is for `explore` or `ldfi`, which cannot tell how often a row is shown."""
    ledger: tuple[LedgerEntry, ...] = ()


class Line(NamedTuple):
    """An `assume` line, which the author has stated or the plan follows unwritten."""

    kind: str
    role: str
    names: frozenset[str]
    span: ir.Span
    is_stated: bool
    per: tuple[str, ...] = ()

    def __str__(self) -> str:
        return f'the {"line" if self.is_stated else "unwritten line"} "{self.kind}"'


class Delivery(IntEnum):
    """What the way of a message ensures.  Each level includes those before it."""

    NONE = 0
    AT_MOST_ONCE = 1
    ONCE = 2
    FIFO = 3


class Mechanisms:
    """Answers which mechanisms, lines and proofs cover the parts of the original rules."""

    def __init__(self, rules: Rules, plan: PlanData) -> None:
        self.rules = rules
        self.plan = plan
        self.programs = {role.name: role.program for role in plan.coordinated.roles}
        for claim in plan.claims:
            if claim.mechanism not in KNOWN:
                raise NotUnderstood(f"the mechanism {claim.mechanism!r}", ir.Span())
        self.claims = [
            claim._replace(entries=tuple(map(self._full_name, claim.entries)))
            for claim in plan.claims
        ]
        self.verdicts = {self._full_name(name): word for name, word in plan.verdicts.items()}
        self.ledger = [
            replace(entry, subject=self._full_name(entry.subject)) for entry in plan.ledger
        ]
        self._lines = [*self._stated_lines(), *self._unwritten_lines()]
        self._orders = {arrival: self._confirmed_order(arrival) for arrival in rules.arrivals}

    def _full_name(self, name: str) -> str:
        """Return a collection's name with its role, which a plan for one role leaves out."""
        first, *others = self.rules.roles
        return name if others else self.rules.names.get((first, name), name)

    def _claimed(self, name: str, role: str = "") -> set[str]:
        """Return the mechanisms that list a collection among their entries."""
        return {
            claim.mechanism
            for claim in self.claims
            if name in claim.entries and role in ("", claim.role)
        }

    def entries(self, topic: str, subject: str, role: str = "") -> list[LedgerEntry]:
        """Return what the ledger says about a subject."""
        return [
            entry
            for entry in self.ledger
            if (entry.topic, entry.subject) == (topic, subject) and role in ("", entry.role)
        ]

    # ------------------------------------------------------------------ lines and proofs

    def lines(self, *kinds: str) -> list[Line]:
        return [line for line in self._lines if line.kind in kinds]

    def line_about(self, table: str, *kinds: str) -> Line | None:
        return next((line for line in self.lines(*kinds) if table in line.names), None)

    def _stated_lines(self) -> Iterator[Line]:
        for role in self.rules.roles.values():
            for intent in role.program.intents:
                names = (self.rules.names.get((role.name, name)) for name in intent.collections)
                known = frozenset(filter(None, names))
                yield Line(intent.kind, role.name, known, intent.span, True, intent.per or ())

    def _unwritten_lines(self) -> Iterator[Line]:
        for role, text in self.plan.unwritten:
            kind, *spellings = re.findall(r"[\w.]+", text)[1:]
            local = self.rules.names
            names = (
                local.get((role, name)) or local.get((role, name.partition(".")[2]), name)
                for name in spellings
            )
            yield Line(kind, role, frozenset(names), self.rules.roles[role].program.span, False)

    def proof_for(self, names: Iterable[str], *more_words: str) -> str:
        """Return `PROOF` if some collections, and all that depend on them, are proved confluent.

        A result that the author accepts is no proof, and needs none.
        """
        asked = {*names}
        words = {
            word
            for name in self.rules.downstream(asked)
            if (word := self.verdicts.get(name)) and (word != "accepted" or name in asked)
        }
        return PROOF if words and words <= {*CONFLUENT, *more_words} else ""

    # ------------------------------------------------------------------ queues, logs and commits

    def order_of(self, arrival: Arrival) -> str:
        """Return the mechanism that hands an arrival's rows to its rules one by one, or ""."""
        return self._orders[arrival]

    def _confirmed_order(self, arrival: Arrival) -> str:
        claimed = self._claimed(arrival.name, arrival.role) | self._claimed(arrival.name) & {COMMIT}
        if self.is_read_as_written(arrival):
            return ""
        return next((name for name in (LOG, COMMIT, QUEUE, TIME_ORDER) if name in claimed), "")

    def is_read_as_written(self, arrival: Arrival) -> bool:
        """Return whether a rule of the user still gets an arrival's rows as they arrive."""
        return any(
            self.rules.names.get((arrival.role, atom.collection)) == arrival.name
            for rule in self.programs[arrival.role].rules
            if not rule.origin.startswith(INSERTED)
            for atom in atoms_of(rule)
        )

    def waits_in_memory(self, arrival: Arrival) -> bool:
        """Return whether a queue keeps an arrival's rows where a crash loses them."""
        label = ir.Const(arrival.name)
        rules = self.programs[arrival.role].rules
        return any(
            label in walk_expressions(rule) for rule in rules if rule.head.endswith(".volatile")
        )

    def shares_ticks(self, role: str) -> bool:
        """Return whether a role's queue or log lets commands with different keys share a tick."""
        return any(rule.head.endswith(".touched") for rule in self.programs[role].rules)

    def labels_in_turn(self, role: str) -> list[object]:
        """Return the labels whose commands of one tick a role's queue takes first, in order."""
        return [
            label.value
            for rule in self.programs[role].rules
            for call in walk_expressions(rule)
            if isinstance(call, ir.Call) and call.function == "in_order_of" and rule.origin
            for label in child_expressions(call.args[1])
            if isinstance(label, ir.Const)
        ]

    def has_wait(self, arrival: Arrival) -> bool:
        """Return whether a seal or a wait takes an arrival, or holds back rules of its role."""
        return any(
            arrival.name in claim.entries or arrival.role in claim.role.split(", ")
            for claim in self.claims
            if claim.mechanism in (*WAITS, TIME_ORDER)
        )

    def is_read_from_a_seal(self, role: str) -> bool:
        """Return whether a rule of the user takes the messages of a seal, which may repeat."""
        written = {rule.head for rule in self.rules.roles[role].program.rules}
        return any(
            re.fullmatch(r"seal\w*\.item", atom.collection)
            for rule in self.programs[role].rules
            if rule.origin.startswith(INSERTED) and rule.head in written
            for atom in atoms_of(rule)
        )

    def declarations_of(self, name: str) -> list[ir.Collection]:
        """Return a collection of the original rules, as each coordinated role declares it."""
        return [
            collection
            for role, program in self.programs.items()
            for collection in program.collections
            if self.rules.names.get((role, collection.name)) == name
        ]

    def has_module(self, role: str, source: str) -> bool:
        """Return whether a coordinated role embeds a class of `programs/log`."""
        return any(module.source == _LOG_MODULES + source for module in self.programs[role].modules)

    def copies_of(self, role: str, rule: ir.Rule) -> list[ir.Rule]:
        """Return the rules that the coordinated program has made of a rule."""
        spans = (rule.span, replace(rule.span, text=""))
        return [copy for copy in self.programs[role].rules if copy.span in spans]

    def is_voted_on(self, arrival: Arrival, effect: Effect) -> bool:
        """Return whether a node votes yes for a part if this effect would happen."""

        def is_tried(own: ir.Literal, tried: ir.Literal) -> bool:
            if isinstance(own, ir.Atom) and isinstance(tried, ir.Atom) and own != tried:
                return tried.args[2:] == own.args  # after the ticket and the part
            return own == tried

        body = effect.rule.body
        return any(
            len(copy.body) == len(body) and all(map(is_tried, body, copy.body, strict=True))
            for copy in self.copies_of(arrival.role, effect.rule)
            if copy.head.endswith(".can")
        )

    def always_votes_yes(self, arrival: Arrival) -> bool:
        """Return whether a node votes yes for a part by its label alone."""
        label = ir.Const(arrival.name)
        rules = self.programs[arrival.role].rules
        return any(label in walk_expressions(rule) for rule in rules if rule.head.endswith(".can"))

    def transaction_of(self, part: Message, cause: Message) -> set[str]:
        """Return the numbers of the transactions in which `cause` submits a part, or itself."""
        if part is cause:
            heads = [
                rule.head
                for rule in self.programs[cause.role].rules
                for atom in atoms_of(rule)
                if self.rules.names.get((cause.role, atom.collection)) == cause.name
            ]
        else:
            assert part.send
            heads = [copy.head for copy in self.copies_of(cause.role, part.send.rule)]
        return {found[1] for head in heads if (found := re.search(r"\.(?:sent|part)_(\d+)", head))}

    def is_submitted_by_receiver(self, part: Message, cause: Message) -> bool:
        """Return whether the tag of a part's transaction names the node that gets the part."""
        if part is cause or not part.send:
            return False
        heads = [
            copy.args
            for copy in self.copies_of(cause.role, part.send.rule)
            if ".sent_" in copy.head
        ]
        return bool(heads) and all(
            isinstance(tag, ir.TupleExpr) and receiver in tag.items for tag, receiver, *_ in heads
        )

    def wait_of(self, role: str, rule: ir.Rule) -> str:
        """Return the mechanism that holds a rule back until its rows are complete, or ""."""
        for claim in self.claims:
            is_listed = role in claim.role.split(", ") and rule.name in claim.rules
            if claim.mechanism in WAITS and is_listed:
                return claim.mechanism
        return ""

    # ------------------------------------------------------------------ the way of a message

    def is_repeated(self, message: Message) -> bool:
        """Return whether the ledger relies on a timer or a standing rule to send a row again."""
        is_listed = self.line_about(message.name, "lossy") or any(
            entry.rule in ("for ever", "until acknowledged", "held")
            or entry.mechanism == LOSSY
            or entry.assumes("lossy")
            for entry in self.entries("channel", message.name)
        )
        return message.is_timed and bool(is_listed or not message.cause)

    def is_signed_by_a_replica(self, message: Message) -> bool:
        """Return whether a row has the address with which one of several replicas has signed it."""
        return any(
            hop.row[place] in message.row[1:]
            for hop in message.path
            if hop.cause and self.order_of(hop.cause.arrival) == LOG
            if self.rules.roles[hop.cause.role].size > 1
            for place in hop.signatures
        )

    def is_submitted(self, message: Message) -> bool:
        """Return whether a message travels as a command of a log or a commit."""
        order = self.order_of(message.arrival)
        has_outbox = self._outbox_level(message) != Delivery.NONE
        return order in (LOG, COMMIT) or (order == QUEUE and has_outbox)

    def is_deduplicated(self, message: Message) -> bool:
        assert message.cause
        is_claimed = DEDUPLICATION in self._claimed(message.name, message.cause.role)
        return is_claimed and not self.channel_of(message)

    def is_held_back(self, message: Message) -> bool:
        """Return whether inserted rules take a timer's row for a retry, and so may drop it."""
        assert message.cause and message.send
        copies = self.copies_of(message.cause.role, message.send.rule)
        is_timed = message.path[0].arrival.kind == "periodic"
        return is_timed and any(copy.origin == DELIVERY for copy in copies)

    def delivery(self, message: Message, level: Delivery) -> str:
        """Return the mechanism that gives a message at least this level, or ""."""
        return next((name for given, name in self._deliveries(message) if given >= level), "")

    def _deliveries(self, message: Message) -> Iterator[tuple[Delivery, str]]:
        assert message.cause
        declared = _level_of(self.rules.declared[message.name])
        claimed = self._claimed(message.name)
        order = self.order_of(message.arrival)
        if self.is_deduplicated(message):
            yield Delivery.FIFO, "output deduplication"
        if order == COMMIT:
            yield Delivery.ONCE, COMMIT
        if self.is_read_from_a_seal(message.role) or self.channel_of(message):
            claimed -= {"seal"}  # it answers only for the rules that wait for it
        for wait in sorted(claimed & {*WAITS, TIME_ORDER}):
            yield Delivery.FIFO, wait
        if channel := self.channel_of(message):
            yield _level_of(channel), f"a {'FIFO' if channel.fifo else 'durable'} channel"
        elif order:
            yield self._outbox_level(message), "the outbox of a log"
        if declared == Delivery.FIFO and self.has_module(message.cause.role, "whole:Packer"):
            yield declared, "a FIFO channel"

    def channel_of(self, message: Message) -> ir.Collection | None:
        """Return a message's channel in the coordinated sender, unless it takes another way."""
        assert message.cause and message.send
        program = self.programs[message.cause.role]
        rule = message.send.rule
        is_kept = any(kept.name == rule.name and kept.head == rule.head for kept in program.rules)
        # A rule whose retries are held back sends through inserted rules.
        holding = [inserted for inserted in program.rules if inserted.origin == DELIVERY]
        is_held = any(inserted.span == rule.span for inserted in holding) and any(
            inserted.head == rule.head for inserted in holding
        )
        # A commit at the receiver may take a row from its channel, and make it a part there.
        is_moved = self.is_submitted(message) and self.order_of(message.arrival) != COMMIT
        if not (is_kept or is_held) or is_moved:
            return None
        return next(channel for channel in program.collections if channel.name == rule.head)

    def _outbox_level(self, message: Message) -> Delivery:
        """Return what the module ensures with which a message is submitted to a log.

        The log of a single node is claimed as a queue.  A queue beside a real log has no outbox.
        """
        assert message.cause
        sender, receiver = message.cause.role, message.role
        has_log = any((claim.mechanism, claim.role) == (LOG, receiver) for claim in self.claims)
        if has_log and self.order_of(message.arrival) == QUEUE:
            return Delivery.NONE
        for module in self.programs[sender].modules:
            source = module.source.removeprefix(_LOG_MODULES)
            if ("replica", receiver) in module.roles and source != module.source:
                if source.startswith(("outboxes:Fifo", "contract:")):
                    return Delivery.FIFO
                return Delivery.ONCE if source.startswith("outboxes:") else Delivery.AT_MOST_ONCE
        return Delivery.NONE


def _level_of(channel: ir.Collection) -> Delivery:
    if channel.loss == "lossy":
        return Delivery.AT_MOST_ONCE
    if channel.fifo:
        return Delivery.FIFO
    return Delivery.ONCE if channel.durable else Delivery.NONE
