"""Runs the checks of the judge on a run so far, and says what they cannot judge.

The report names what is not judged:

- Single rows that depend on `random()` or `tick_number()`: a second run cannot repeat them.  Copies
  must still be equal.
- Single messages before a seal, or on a channel with a lattice column: they wait, or they merge.
- Single messages of a program with windows or rounds: such a program is compared with a batch.
- A role with a `protocol` or a log of its own: that protocol has its own guarantees.
- A tick in which several inputs act together, or whose rows have too many orders: one machine does
  the same with its inputs.  Only 120 orders are tried.
- The messages of a node that has suspended a view or lost its disk: the original node may lose
  anything then, too.
- Lost messages, transactions and copies, unless all nodes can be judged and are up in the end:
  these checks need the final state.  The last 20 seconds may take 40,000 ticks.

The judge also passes these cases, without saying so:

- It cannot tell equal rows apart.  So it counts them, and calls one late only if all its sendings
  came before the other message's.
- It follows a row through a table only if a timer sends it on.  If a restart empties a table that a
  later message reads, it does not object.
- It compares a message with the 50 before it, and follows it back through six steps.
- It does not judge the order in which an output shows rows that timers repeat.
- It does not judge the order of rows at a node that votes on transactions.
- It accepts a part of a transaction that a gateway does not pass on.
- It sees only what happens in a run.  Made-up rows seldom share a tick, so try more `--rows` for
  faults that need this.
- After a message was lost, it accepts a row that is missing only from an output, if copies have
  sent it without needing an order.
- It does not compare the rows of copies in which each node names itself.
- With `--with`, the plan infers nothing.  Only the author's lines then say what copies and
  transactions are.
- It follows a lookup to a final output through views and messages, but not through a table.
- The results of a seal are not compared if a client inserts a row after it has announced its end.
"""

from collections import Counter, defaultdict
from collections.abc import Iterator, Sequence, Set
from typing import NamedTuple

from bloomish.runtime.simulation.coordinated.judge.atomicity import AtomicityChecker
from bloomish.runtime.simulation.coordinated.judge.author_intent import AuthorIntent
from bloomish.runtime.simulation.coordinated.judge.copy_equality import (
    find_differing_copies,
    find_unstated_differences,
)
from bloomish.runtime.simulation.coordinated.judge.exactly_once import (
    LossFinder,
    find_confused_signers,
    find_surplus,
)
from bloomish.runtime.simulation.coordinated.judge.final_lookups import (
    find_early_results,
    find_flushed_results,
    find_missed_results,
)
from bloomish.runtime.simulation.coordinated.judge.final_outputs import find_wrong_final_outputs
from bloomish.runtime.simulation.coordinated.judge.input_row_tracking import TaggedRun
from bloomish.runtime.simulation.coordinated.judge.message_order import (
    find_overtaking,
    find_wrong_times,
)
from bloomish.runtime.simulation.coordinated.judge.observations import (
    Deviation,
    ObservedMessage,
    ObservedNode,
    wire_name,
)
from bloomish.runtime.simulation.coordinated.judge.serial_run import CannotJudge, SerialNode
from bloomish.runtime.simulation.coordinated.judge.soft_replies import SoftReplies
from bloomish.runtime.simulation.coordinated.judge.timer_rate_checks import (
    find_fast_timers,
    find_slow_timers,
)
from bloomish.runtime.simulation.coordinated.judge.triggered_rules import rules_of


class RunConditions(NamedTuple):
    """What the simulator knows of a run so far."""

    seconds: float
    is_healed: bool
    """Whether all faults are over, and all nodes are up with their disks."""
    healed_at: int
    """The number of the observation at which the faults have ended."""
    is_lossless: bool
    """Whether the network has lost nothing, and no node has crashed."""
    is_faultless: bool
    has_right_clocks: bool
    inserted_wires: Set[str]
    """The channels on which a test has put rows, although some role sends on them, too."""


class RunVerdict(NamedTuple):
    """What the judge says about a run so far."""

    broken: Sequence[Deviation] = ()
    """The guarantees that are broken, whatever happens next."""
    open: Sequence[Deviation] = ()
    """What would be wrong if the run ended now."""
    doubts: Sequence[str] = ()
    """What may be wrong, depending on a line that the author has not written."""
    unjudged: Sequence[str] = ()
    """What the judge could not judge, each with its reason."""


class Judge:
    """Judges one run.  The run may go on between two verdicts."""

    def __init__(self, nodes: Sequence[ObservedNode], intent: AuthorIntent) -> None:
        self._observed = nodes
        self._intent = intent
        self._serial: dict[str, SerialNode] = {}
        self._ticks_that_sent: dict[ObservedMessage, set[int]] = defaultdict(set)
        self._indexed: Counter[str] = Counter()

    def judge(self, conditions: RunConditions) -> RunVerdict:
        for node in self._observed:
            for seen in node.observations[self._indexed[node.name] :]:
                for message in seen.sent:
                    self._ticks_that_sent[message].add(seen.number)
            self._indexed[node.name] = len(node.observations)
        reasons = {node.name: why for node in self._observed if (why := self._catch_up(node))}
        nodes = {name: node for name, node in self._serial.items() if name not in reasons}
        unjudged = [
            f"the messages of {node.role}, because {reasons[node.name]}"
            for node in self._observed
            if node.name in reasons
        ]
        unjudged += (f"at {node.role}, {doubt}" for node in nodes.values() for doubt in node.doubts)
        unjudged += self._hidden_collections(nodes)
        broken: list[Deviation] = []
        missing: list[Deviation] = []
        doubts: list[str] = []
        try:
            untraced = self._untraced(nodes) | conditions.inserted_wires
            run = TaggedRun(nodes, self._intent, untraced)
            broken += self._find_broken(run, conditions)
            if conditions.is_healed and not reasons:
                doubts += find_unstated_differences(run)
                missing += self._find_missing(run, conditions)
            else:
                unjudged.append(
                    "lost messages, transactions and the equality of copies, in runs that did not "
                    "end with all nodes up, followed and quiescent"
                )
        except CannotJudge as reason:
            unjudged.append(str(reason))
        return RunVerdict(broken, missing, [*dict.fromkeys(doubts)], [*dict.fromkeys(unjudged)])

    def _catch_up(self, observed: ObservedNode) -> str:
        """Let the serial run of a node catch up.  Return why it cannot, or ""."""
        name = observed.name
        if observed.why_unobserved:
            return observed.why_unobserved
        if observed.program.guards:
            return "it has a `protocol` of its own"
        if name not in self._serial:
            self._serial[name] = SerialNode(observed, self._intent, self._ticks_that_sent)
        self._serial[name].catch_up()
        return self._serial[name].why_stopped

    @staticmethod
    def _hidden_collections(nodes: dict[str, SerialNode]) -> Iterator[str]:
        for node in nodes.values():
            names = sorted(node.observed.hidden & {*node.rules.tables})
            names += sorted(
                wire
                for wire in node.rules.sent_wires
                if node.rules.sources[wire].name in node.observed.hidden
            )
            if names:
                why = "they depend on chance, a seal or a merge"
                yield f"the single rows of {', '.join(names)} at {node.role}, because {why}"

    def _untraced(self, followed: dict[str, SerialNode]) -> set[str]:
        """Return the channels on which rows may arrive before any step has sent them."""
        wires: set[str] = set()
        sent = {wire for node in self._observed for wire in rules_of(node.program).sent_wires}
        for node in self._observed:
            rules = rules_of(node.program)
            if node.name not in followed:
                wires |= rules.sent_wires
            hidden = (rules.declared[name] for name in node.hidden)
            wires |= {wire_name(source) for source in hidden if source.kind == "channel"}
            if self._intent.may_have_log(node.role):  # a row from outside is for all copies
                channels = {wire for wire, read in rules.sources.items() if read.kind == "channel"}
                wires |= channels - sent
            # A row that is a part of its own transaction takes effect after it has sent the others.
            parts = set[str]().union(*self._intent.transactions[node.role])
            if self._intent.forced == "2pc":
                parts.update(filter(rules.writers, rules.sources))
            for wire in parts:
                wires |= rules.wires_of(rules.rules_fired_by(wire))
        return wires

    @staticmethod
    def _find_broken(run: TaggedRun, conditions: RunConditions) -> Iterator[Deviation]:
        for node in run.nodes.values():
            yield from node.objections
            yield from find_fast_timers(node, conditions.seconds)
        yield from find_surplus(run)
        yield from find_confused_signers(run)
        yield from SoftReplies(run).find_mixed()
        yield from find_overtaking(run)
        yield from find_early_results(run)
        if conditions.has_right_clocks:
            yield from find_wrong_times(run)

    @staticmethod
    def _find_missing(run: TaggedRun, conditions: RunConditions) -> Iterator[Deviation]:
        transactions = AtomicityChecker(run)
        yield from transactions.find()
        yield from LossFinder(
            run, conditions.is_lossless, conditions.healed_at, transactions
        ).find()
        yield from find_differing_copies(run)
        for node in run.nodes.values():
            yield from find_slow_timers(node, conditions.is_faultless)
        yield from find_flushed_results(run)
        yield from find_missed_results(run)
        yield from find_wrong_final_outputs(run, conditions.is_lossless)
        if not transactions.is_decided:
            raise CannotJudge("some transactions, because too many of them have equal parts")
