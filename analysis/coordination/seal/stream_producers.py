"""The streams that an answer depends on, who feeds them, and how each feeder ends them.

A *question* is a rule that asks whether all rows of something have come: a total, or an absence.
The channels and inputs whose rows it needs are its *streams*.  In a word count, the question is the
total, the stream is the channel `word`, and mappers feed it from their input `document`.

A channel ends when all its senders have finished.  A sender has finished when all inputs from which
it derives its rows have ended.  If it derives them from constants, it has finished at once.

A stream may end in parts, such as job by job.  This is possible if

- the question is asked for one job: another atom of the rule binds it, or the total groups by it,
- and the job is a column of the senders' inputs, so that a client can say "no more for this job".
"""

from collections.abc import Iterable, Iterator
from dataclasses import dataclass, field, replace

from bloomish import ir
from bloomish.analysis.check_result import Point
from bloomish.analysis.coordination.seal.arrival_order_queries import find_arrival_order_query
from bloomish.analysis.dependency_graph_queries import BodyAtom, RuleNode
from bloomish.analysis.monotonicity_inference import Conclusion, Inference
from bloomish.analysis.monotonicity_modes import CERTAIN, CONST, EVENT, LASTING, NONDET, PART
from bloomish.analysis.points_of_order import CHOOSING, PointKind
from bloomish.analysis.properties.rule_dependencies import SupportFinder, SupportLeaf

KINDS = (
    PointKind.LATCH.value,
    PointKind.EXPORT.value,
    PointKind.FINAL_OUTPUT.value,
    *(kind.value for kind in CHOOSING),
)
"""Kinds of points that ask whether all rows have come."""

OTHERS = {
    PointKind.UNGUARDED_JOIN.value: "no row is missing: it is enough to keep both sides in tables",
    PointKind.CLOCK.value: "a clock or timer decides, and a seal does not change that",
    PointKind.DELETE_RACE.value: "it asks which comes first, and more may always come",
    PointKind.OVERWRITE.value: "it asks which comes last, and more may always come",
    PointKind.KEY_RACE.value: "it asks which of rivals comes first, and more may always come",
    PointKind.LATE_EFFECT.value: "it asks when a command has taken effect, not whether rows end",
    PointKind.SENT_ONCE.value: "a crash can lose its row, and a seal does not send the row again",
    PointKind.FORGOTTEN.value: "a crash empties a table that it needs, and a seal stores no rows",
}
"""Why a seal does not help points of other kinds."""


class Unsealable(Exception):
    """A point cannot be sealed; the text says why."""


class SealTooFine(Unsealable):
    """A stream that feeds the point is already sealed, in smaller parts than the point can use."""

    def __init__(self, why: str, columns: Iterable[str]) -> None:
        super().__init__(why)
        self.columns = frozenset(columns)
        """The columns that make the parts smaller."""


class NeedsEarlierSeal(Unsealable):
    """Another point has to be sealed first."""


@dataclass(frozen=True, slots=True)
class EndCondition:
    """The condition under which the rows of one sending rule, or of an input, have ended.

    That is when the `inputs` have ended, and when the `channels` and the `sealed` collections are
    complete.  If there are none of these, the rows have ended from the start.
    """

    role: str
    inputs: tuple[str, ...] = ()
    channels: tuple[str, ...] = ()
    sealed: tuple[str, ...] = ()
    columns: tuple[tuple[ir.Column, int], ...] = ()
    """The source columns that could divide the stream into parts, each with its index in the
    stream."""
    copied: tuple[tuple[str, int, int], ...] = ()
    """For each column that is copied from one of `channels`: the channel, the column's index there,
    and its index in the stream."""
    rules: tuple[RuleNode, ...] = ()
    """The rules between the inputs and the stream."""

    @property
    def is_ended_from_start(self) -> bool:
        """Return whether the rows have ended from the start."""
        return not (self.inputs or self.channels or self.sealed)


@dataclass(slots=True)
class Stream:
    """A channel or an input whose rows a question needs in full."""

    node: str
    """The stream's name in the analyser's graph."""
    ends: tuple[EndCondition, ...]
    senders: tuple[RuleNode, ...] = ()
    part: tuple[int, ...] = ()
    """The columns that divide the stream into parts; empty if it ends as a whole."""
    is_cycle: bool = False
    """Whether a row of the stream can make its receiver send further rows on the stream.  No single
    node can then tell when the stream has ended."""


@dataclass(slots=True)
class WaitingRule:
    """A rule that needs all rows of its streams."""

    point: Point
    unit: RuleNode
    streams: dict[str, dict[int, ir.Expr]] = field(default_factory=dict)
    """Maps each stream to the columns whose values the rule knows: from the index of the column to
    the variable that holds its value."""
    sealed: dict[str, dict[int, ir.Expr]] = field(default_factory=dict)
    """Like `streams`, for collections that a module has sealed already."""
    rules: dict[int, RuleNode] = field(default_factory=dict)
    """The rules between the streams and the question."""
    passing: tuple[BodyAtom, ...] = ()
    """The atoms whose rows must be stored, because they would be gone when the seal comes."""


class StreamAnalysis:
    """The questions and streams of one analysed deployment."""

    def __init__(self, inference: Inference) -> None:
        self.inference = inference
        self.system = inference.system
        self.modes = inference.modes
        self.contracts = inference.known.contracts
        self.by_unit: dict[int, Conclusion] = {
            conclusion.unit.id: conclusion for conclusion in inference.conclusions
        }
        self.streams: dict[str, Stream] = {}
        self.walk = SupportFinder(
            self.system,
            self.modes,
            self._is_leaf,
            lambda rule_node, body_atom: inference.known.reveals_lattice_value(
                rule_node, body_atom, inference.modes
            ),
            inference.known.lineage.clock_expressions,
        )

    def _is_leaf(self, node: str) -> bool:
        sealed = node in self.contracts.by_rows or node in self.contracts.by_complete
        return sealed or self.system.nodes[node].kind in ("channel", "input")

    def name(self, node: str) -> str:
        return self.system.nodes[node].collection.name

    # -------------------------------------------------------------- questions

    def waiting_rule_for(
        self, point: Point, is_whole: bool = False, holds_request: bool = False
    ) -> WaitingRule:
        """Return the rule of a point with the streams that it must wait for.

        With `is_whole`, it also waits for the tables whose later rows would only add results.  With
        `holds_request`, a request by which the rule groups is held, so that requests need not end.
        Raise Unsealable if no seal can settle the point.
        """
        rule_node = self.system.units_of_rule(point.role, point.rule)[0]
        if point.kind not in KINDS:
            joined = (
                point.kind == PointKind.UNGUARDED_JOIN.value
                and self.system.shrinking_table_read_by(rule_node)
            )
            kind = PointKind.DELETE_RACE.value if joined else point.kind
            raise Unsealable(OTHERS[kind])
        if rule_node.op not in ("<=", "<+", "<~"):
            raise Unsealable(
                "it deletes or replaces rows, and a seal does not say which comes last"
            )
        if self.inference.known.lineage.clock_expressions(rule_node):
            raise Unsealable("it depends on a clock, and a seal does not change that")
        question = WaitingRule(point, rule_node)
        occurrences: dict[str, list[SupportLeaf]] = {}
        asking: list[BodyAtom] = []
        for body_atom in rule_node.uses:
            if holds_request and self.is_grouping_request(rule_node, body_atom):
                asking.append(body_atom)
                continue
            is_strict = is_whole and self.modes[body_atom.node] in LASTING
            self._collect_required_streams(question, body_atom, occurrences, asking, is_strict)
        if not occurrences:
            raise Unsealable("it does not ask whether all rows have come")
        if found := find_arrival_order_query(self.system, self.inference.known.lineage, rule_node):
            absent, reader = found
            raise Unsealable(
                f"`{reader.rule.name}` asks what came before {absent.atom.collection}, and a seal "
                "does not say that"
            )
        askers = self._query_variables(asking)
        for node, leaves in occurrences.items():
            into = question.sealed if self._is_sealed(node) else question.streams
            into[node] = self._common_variable_columns(node, leaves, askers)
        question.passing = tuple(self._ephemeral_atoms(rule_node, question, asking))
        return question

    def is_grouping_request(self, rule_node: RuleNode, body_atom: BodyAtom) -> bool:
        """Return whether each row of an event gets a total of its own, over rows that stay."""
        group = {rule_node.rule.args[at] for at in rule_node.group_by_columns}
        has_address = self.system.nodes[body_atom.node].kind == "channel"
        others = (self.modes[use.node] for use in rule_node.uses if use is not body_atom)
        return (
            bool(rule_node.aggregates)
            and body_atom in rule_node.positives
            and self.modes[body_atom.node] is EVENT
            and all(arg in group for arg in body_atom.atom.args[has_address:])
            and EVENT not in (modes := {*others})
            and bool(modes - {CONST})
        )

    def _collect_required_streams(
        self,
        question: WaitingRule,
        body_atom: BodyAtom,
        occurrences: dict[str, list[SupportLeaf]],
        asking: list[BodyAtom],
        is_strict: bool,
    ) -> None:
        """Record the streams that the atom `body_atom` depends on, in `occurrences`.

        If the atom is an event that triggers the rule, such as a request, add it to `asking`
        instead.
        """
        ground = self.walk.supporting_collections(question.unit, (body_atom,), is_strict)
        strict = [leaf for leaf in ground.leaves if leaf.strict]
        if body_atom.node in self.contracts.by_complete:
            return
        if not strict:
            if not body_atom.atom.negated and self.system.nodes[body_atom.node].kind != "roster":
                asking.append(body_atom)
            return
        if ground.obstacles:
            raise Unsealable(ground.obstacles[0])
        for leaf in strict:
            if self.system.component[leaf.node] == self.system.component[question.unit.head]:
                raise Unsealable(
                    f"its result comes back to it by {self.name(leaf.node)}, so it can never have "
                    "seen all rows"
                )
            if leaf.node not in self.contracts.by_complete:
                occurrences.setdefault(leaf.node, []).append(leaf)
        question.rules |= ground.units

    def _is_sealed(self, node: str) -> bool:
        return node in self.contracts.by_rows

    def _query_variables(self, asking: list[BodyAtom]) -> frozenset[ir.Expr] | None:
        """Return the variables that the `asking` atoms bind, or None if they all read constants.

        An asking atom is one that triggers the question, such as a request.
        """
        moving = [body_atom for body_atom in asking if self.modes[body_atom.node] is not CONST]
        if not moving:
            return None
        return frozenset(
            arg for body_atom in moving for arg in body_atom.atom.args if isinstance(arg, ir.Var)
        )

    def _common_variable_columns(
        self, node: str, leaves: list[SupportLeaf], askers: frozenset[ir.Expr] | None
    ) -> dict[int, ir.Expr]:
        """Return the columns of a stream that hold the same variable wherever the rule needs it."""
        shared: dict[int, ir.Expr] | None = None
        for leaf in leaves:
            fixed: dict[int, ir.Expr] = {
                at: value
                for at, value in leaf.fixed
                if isinstance(value, ir.Var) or self._is_sealed(node)
            }
            if shared is not None:
                fixed = {at: value for at, value in fixed.items() if shared.get(at) == value}
            shared = fixed
        if self._is_sealed(node):
            self._check_partition_columns_fixed(node, shared or {})
            return shared or {}
        first = 1 if self.system.nodes[node].kind == "channel" else 0
        return {
            at: value
            for at, value in (shared or {}).items()
            if at >= first and (askers is None or value in askers)
        }

    def _check_partition_columns_fixed(self, node: str, asked: dict[int, ir.Expr]) -> None:
        """Raise SealTooFine unless `asked` fixes each column by which the collection is sealed."""
        contract = self.contracts.by_rows[node]
        if any(of not in asked for _, of in contract.columns):
            columns = self.system.nodes[contract.complete].columns
            per = ", ".join(column.name for column in columns)
            missing = (columns[at].name for at, of in contract.columns if of not in asked)
            raise SealTooFine(
                f"{self.name(node)} is sealed per {per}, and this rule needs larger parts", missing
            )

    def _ephemeral_atoms(
        self, rule_node: RuleNode, question: WaitingRule, asking: list[BodyAtom]
    ) -> Iterator[BodyAtom]:
        """Yield the atoms in `asking` whose rows are gone by the time the stream is sealed."""
        for body_atom in asking:
            mode = self.modes[body_atom.node]
            if mode is CONST or mode in LASTING:
                continue
            name = body_atom.atom.collection
            if self.inference.known.lineage.source_timer(body_atom.node):
                raise Unsealable(f"the timer {name} decides when it is asked")
            if mode is not EVENT:
                raise Unsealable(f"{name} is {mode.word}, and a seal does not change that")
            yield body_atom
        for between in question.rules.values():
            self._check_readers(rule_node, question, between)

    def _check_readers(self, rule_node: RuleNode, question: WaitingRule, between: RuleNode) -> None:
        """Raise Unsealable if the question must keep a view that another rule reads as an event."""
        if self.system.nodes[between.head].persisted or self.modes[between.head] is not EVENT:
            return
        for reader in self.system.readers[between.head]:
            if reader is rule_node or reader.id in question.rules:
                continue
            if reader.op != "<=" or self.system.nodes[reader.head].kind == "output":
                name = self.name(between.head)
                raise Unsealable(
                    f"`{reader.rule.name}` acts on {name} as it passes: store it in a table, and "
                    "let this rule read that"
                )

    # ---------------------------------------------------------------- streams

    def analyse_stream(self, node: str, behind: tuple[str, ...] = ()) -> Stream:
        """Return a stream with its senders and their ends.  Raise Unsealable if it cannot end.

        `behind` has the streams that depend on this one.  It serves to detect cycles.
        """
        if node in behind:
            raise Unsealable(self._cycle_message(node))
        if node not in self.streams:
            self.streams[node] = self._build_stream(node, (*behind, node))
        return self.streams[node]

    def _cycle_message(self, node: str) -> str:
        return (
            f"{self.name(node)} and other channels form a cycle of messages: each is sent because "
            "of the others. The end can be detected only for a cycle over one channel: send "
            "everything over one channel, or number the rounds and let each end by itself"
        )

    def _build_stream(self, node: str, behind: tuple[str, ...]) -> Stream:
        declared = self.system.nodes[node]
        if declared.kind == "input":
            columns = tuple((column, at) for at, column in enumerate(declared.columns))
            return Stream(node, (EndCondition(declared.role, (node,), columns=columns),))
        name = self.name(node)
        if not self.system.producers[node]:
            raise Unsealable(
                f"no role sends on {name}, so nobody can say that it has ended: put the program "
                "into a Cluster together with its senders"
            )
        if declared.lattices:
            raise Unsealable(
                f"{name} has a lattice column: its rows merge on their way and cannot be counted"
            )
        senders = tuple(self.system.producers[node])
        ends = tuple(self._end_condition(rule_node, behind) for rule_node in senders)
        is_cycle = any(node in end.channels for end in ends)
        if is_cycle:
            ends = tuple(self._cyclic_end_condition(end, node, behind) for end in ends)
        return Stream(node, ends, senders, is_cycle=is_cycle)

    def _cyclic_end_condition(
        self, end: EndCondition, node: str, behind: tuple[str, ...]
    ) -> EndCondition:
        """Return the `EndCondition` of a sender that is part of a cycle of messages.

        The sender's inputs must be complete first, because a later input row would start the cycle
        again.
        """
        for name in end.inputs:
            self.analyse_stream(name, behind)
        others = (other for other in end.channels if other != node)
        return replace(end, inputs=(), channels=(*others, *end.inputs), columns=())

    def _end_condition(self, rule_node: RuleNode, behind: tuple[str, ...]) -> EndCondition:
        """Return the condition under which one sending rule has sent its last row."""
        name = self.name(rule_node.head)
        where = f"{rule_node.role} cannot say when it has sent its last `{name}`"
        conclusion = self.by_unit[rule_node.id]
        if self.inference.known.lineage.clock_expressions(rule_node):
            raise Unsealable(f"{where}: `{rule_node.rule.name}` depends on a clock")
        if conclusion.mode not in CERTAIN:
            reasons = {PART: "miss rows that come later", NONDET: "depend on the schedule"}
            may = reasons.get(conclusion.mode, "be taken back")
            raise NeedsEarlierSeal(f"{where}: the result of `{rule_node.rule.name}` may {may}")
        # A negation that only stops a rule from resending acknowledged rows is ignored.  It does
        # not change which rows are sent.
        retried = self.inference.known.lineage.copied_columns
        uses = tuple(
            body_atom
            for body_atom in rule_node.uses
            if not body_atom.atom.negated or retried(body_atom.node, rule_node.head) is None
        )
        ground = self.walk.supporting_collections(rule_node, uses, strict=True)
        if ground.obstacles:
            raise Unsealable(f"{where}: {ground.obstacles[0]}")
        needed: dict[str, dict[str, None]] = {"inputs": {}, "channels": {}, "sealed": {}}
        for leaf in ground.leaves:
            if leaf.node in self.contracts.by_rows:
                needed["sealed"][leaf.node] = None
            elif self.system.nodes[leaf.node].kind == "input":
                needed["inputs"][leaf.node] = None
            elif leaf.node not in self.contracts.by_complete:
                if leaf.node != rule_node.head:
                    self.analyse_stream(leaf.node, behind)
                needed["channels"][leaf.node] = None
        for leaf in ground.leaves:
            contract = self.contracts.by_complete.get(leaf.node)
            if contract is not None and contract.rows not in needed["sealed"]:
                raise Unsealable(
                    f"{where}: `{rule_node.rule.name}` waits for {self.name(leaf.node)}"
                )
        copied = dict(self._copied_columns(rule_node, ground.leaves))
        return EndCondition(
            rule_node.role,
            **{kind: tuple(nodes) for kind, nodes in needed.items()},
            columns=tuple(
                (self.system.nodes[node].columns[column], at)
                for at, ((node, column), *_) in copied.items()
            ),
            copied=tuple(
                (node, column, at)
                for at, places in copied.items()
                for node, column in places
                if node in needed["channels"]
            ),
            rules=(rule_node, *ground.units.values()),
        )

    def _copied_columns(
        self, rule_node: RuleNode, leaves: list[SupportLeaf]
    ) -> Iterator[tuple[int, list[tuple[str, int]]]]:
        """Yield the columns that a rule copies from every one of its sources.

        Each column comes with a `(collection, column)` pair for each source, inputs first.
        """
        nodes = self.system.nodes
        leaves = [leaf for leaf in leaves if leaf.node not in self.contracts.by_complete]
        leaves.sort(key=lambda leaf: nodes[leaf.node].kind != "input")
        if not leaves:
            return
        sent = nodes[rule_node.head].columns
        for at, argument in enumerate(rule_node.rule.args):
            if at == 0 or not isinstance(argument, ir.Var):
                continue
            places = [
                next(((leaf.node, i) for i, value in leaf.fixed if value == argument), None)
                for leaf in leaves
            ]
            found = list(dict.fromkeys(place for place in places if place is not None))
            if None not in places and len(found) == len({node for node, _ in found}):
                if all(nodes[node].columns[i].type == sent[at].type for node, i in found):
                    yield at, found
