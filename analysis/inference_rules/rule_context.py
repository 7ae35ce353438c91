"""One rule of the program during the inference of modes.

A `RuleContext` has the rule's inputs, the parts of it that refinements have excused, and the
conclusions so far.
"""

from collections.abc import Hashable, Mapping
from dataclasses import dataclass

from bloomish import ir
from bloomish.analysis.dependency_graph_queries import (
    MONITORS,
    AnalysisGraph,
    BodyAtom,
    CollectionNode,
    RuleNode,
)
from bloomish.analysis.mode_read_tracking import ModesRead, ReadTrackingModes
from bloomish.analysis.monotonicity_modes import CONST, NONDET, Mode
from bloomish.analysis.points_of_order import (
    DerivationStep,
    OrderFinding,
    PointKind,
    RetractionOrigin,
    RetractionReason,
)
from bloomish.analysis.properties.functional_dependencies import (
    DependencyScope,
    FunctionalDependencies,
)
from bloomish.analysis.properties.lattice_variables import (
    LatticeUsage,
    LatticeVariable,
    aggregate_lattices_by_column,
)
from bloomish.analysis.properties.lineage import Lineage
from bloomish.analysis.properties.seal_contracts import SealContracts


@dataclass(frozen=True, slots=True)
class ProvedProperties:
    """What is proved about the rules of a collection.

    The collection has this `mode` if its `sources` are the same in every run.  If `mode` is None,
    the proofs remove only some of its points of order.
    """

    mode: Mode | None = None
    sources: frozenset[str] = frozenset()
    methods: str = ""
    has_its_key: bool = False
    """Whether the collection's key is proved to reject the same rows in every run."""
    rising: frozenset[str] = frozenset()
    """The rules that never take back a row, although the views that they read may."""


NOTHING_PROVED = ProvedProperties()


class StaticProperties:
    """Properties of a system that do not depend on modes, shared by the cases of all rules.

    If some collections count as given, `system` lacks the rules that fill them.  These rules still
    tell what the rows look like, so the properties are then taken from the `whole` system.
    """

    def __init__(
        self, system: AnalysisGraph, cluster_properties: StaticProperties | None = None
    ) -> None:
        self.system = system
        self.proved: dict[str, ProvedProperties] = (
            dict(cluster_properties.proved) if cluster_properties else {}
        )
        self.dependencies: FunctionalDependencies = (
            cluster_properties.dependencies
            if cluster_properties
            else FunctionalDependencies(system)
        )
        self.lineage: Lineage = (
            cluster_properties.lineage if cluster_properties else Lineage(system)
        )
        self.contracts: SealContracts = (
            cluster_properties.contracts if cluster_properties else SealContracts(system)
        )
        self.cell_modes = ReadTrackingModes({})
        """The modes of views with aggregates, for readers that only test thresholds."""
        self._typings: dict[tuple[int, frozenset[str]], LatticeUsage | None] = {}
        self._with_cells: dict[int, tuple[str, ...] | None] = {}
        self.evaluations: dict[int, list[tuple[RuleContext, list[ModesRead]]]] = {}
        """The evaluations of each rule so far, each with the modes that it has read."""
        if cluster_properties and cluster_properties.system is system:
            self.evaluations = cluster_properties.evaluations
            self._typings = cluster_properties._typings
            self._with_cells = cluster_properties._with_cells

    def reveals_lattice_value(
        self, rule_node: RuleNode, body_atom: BodyAtom, modes: Mapping[str, Mode]
    ) -> bool:
        """Return whether a rule looks at the current value of a lattice column of this atom."""
        typing = self.lattice_usage(rule_node, modes)
        return typing is not None and (
            body_atom.index in typing.reveals
            or any(cell.use.index == body_atom.index and cell.blame for cell in typing.cells)
        )

    def lattice_usage(self, rule_node: RuleNode, modes: Mapping[str, Mode]) -> LatticeUsage | None:
        """Return how a rule uses lattice values, or None if it has none."""
        sources = self._cell_sources(rule_node)
        if sources is None:
            return None
        memo = (rule_node.id, frozenset(node for node in sources if modes[node] is CONST))
        if memo not in self._typings:
            self._typings[memo] = LatticeUsage(self.system, rule_node, memo[1], self.fixed_cells)
        return self._typings[memo]

    def fixed_cells(self, node: str) -> frozenset[int]:
        """Return the lattice columns of a collection whose values the other columns determine.

        Such a value never rises: all rows that are merged into it are equal.
        """
        lattices = frozenset(self.system.nodes[node].lattices)
        others = frozenset(range(len(self.system.nodes[node].columns))) - lattices
        if not lattices:
            return lattices
        return lattices & self.dependencies.determined_columns(node, others, DependencyScope.NODE)

    def _cell_sources(self, rule_node: RuleNode) -> tuple[str, ...] | None:
        """Return the collections in a body that have lattice values.

        None if neither the body nor the head has any.
        """
        if rule_node.id not in self._with_cells:
            nodes = self.system.nodes
            sources = tuple(
                body_atom.node
                for body_atom in rule_node.uses
                if nodes[body_atom.node].lattices
                or aggregate_lattices_by_column(self.system, body_atom.node) is not None
            )
            relevant = bool(sources or rule_node.aggregates or nodes[rule_node.head].lattices)
            self._with_cells[rule_node.id] = sources if relevant else None
        return self._with_cells[rule_node.id]


@dataclass(frozen=True, slots=True)
class Exemption:
    """Why a refinement excuses a part of a rule."""

    rule: str
    reason: str


class RuleContext:
    """One evaluation of one rule.  The inference rules read and change it in turn."""

    def __init__(
        self,
        known: StaticProperties,
        rule_node: RuleNode,
        modes: Mapping[str, Mode],
        verbose: bool = False,
    ) -> None:
        self.known = known
        self.system = known.system
        self.unit = rule_node
        self.modes = modes
        self.cell_modes = known.cell_modes
        self.head: CollectionNode = known.system.nodes[rule_node.head]
        self.local = not known.system.reads_messages(rule_node)
        """Whether no message reaches the rule."""
        self.typing = known.lattice_usage(rule_node, modes)
        self.cells: tuple[LatticeVariable, ...] = self.typing.cells if self.typing else ()
        self.effective: dict[int, Mode] = {
            body_atom.index: modes[body_atom.node] for body_atom in rule_node.positives
        }
        """The modes of the positive atoms, by index, as this rule uses them."""
        self.excuses: dict[Hashable, Exemption] = {}
        self.pulsed = False
        """Whether a timer triggers the rule."""
        self.settled = False
        """Whether the rule reads only complete or growing collections."""
        self.cell_of_parts = False
        """Whether the result is merged into a lattice column, so that missing rows do no harm."""
        self.mode: Mode = CONST
        self.as_cell: Mode | None = None
        """The mode of the head for readers that only test thresholds on its aggregates."""
        self.findings: list[OrderFinding] = []
        self.origins: list[RetractionOrigin] = []
        self.steps: list[DerivationStep] = []
        self.verbose = verbose
        self.proved = known.proved.get(rule_node.head, NOTHING_PROVED)

    # -------------------------------------------------------------- excuses

    def excuse(self, part: Hashable, rule: str, reason: str) -> None:
        """Excuse a part of the rule, such as `("negation", 2)`, unless it is excused already."""
        self.excuses.setdefault(part, Exemption(rule, reason))

    def is_excused(self, part: Hashable) -> bool:
        """Return whether a part of the rule is excused, and record the reason as a step."""
        if part in self.excuses:
            if self.verbose:
                excuse = self.excuses[part]
                self.record_step(excuse.rule, excuse.reason)
            return True
        return False

    # ---------------------------------------------------------- conclusions

    def record_step(self, rule: str, text: str) -> None:
        """Record one step of the derivation."""
        if self.verbose:
            step = DerivationStep(rule, text, self.mode.word)
            if step not in self.steps:
                self.steps.append(step)

    def set_mode(self, mode: Mode, rule: str, text: str) -> None:
        """Set the mode of the rule, and record why."""
        self.mode = mode
        self.record_step(rule, text)

    def flag_point_of_order(
        self,
        kind: PointKind,
        rule: str,
        why: str,
        scope_columns: tuple[str, ...] = (),
        through: str = "",
        origin: RetractionOrigin | None = None,
        *,
        rejects: bool = False,
    ) -> None:
        """Record a point of order: the rule becomes `Nondet`."""
        self.findings.append(
            OrderFinding(self.unit.id, kind, rule, why, scope_columns, through, origin, rejects)
        )
        self.set_mode(NONDET, rule, why)

    def record_retraction(
        self,
        reason: RetractionReason,
        subject: str,
        scope_columns: tuple[str, ...],
        node: str,
        why: str,
    ) -> RetractionOrigin:
        """Record that this rule may take back rows that it derived."""
        origin = RetractionOrigin(self.unit.id, reason, subject, scope_columns, node, why)
        self.origins.append(origin)
        return origin

    # ------------------------------------------------------------ questions

    @property
    def is_send(self) -> bool:
        return self.unit.op == "<~"

    @property
    def is_monitor(self) -> bool:
        return self.head.kind in MONITORS

    @property
    def has_facts(self) -> bool:
        """Whether the program also fills the head with facts that rules may contradict."""
        return self.head.id in self.system.facts and self.head.kind != "const"

    def kind_at_head(self) -> PointKind:
        """Return the kind of a point of order whose result this head stores, sends or outputs."""
        if self.is_timed:
            return PointKind.CLOCK
        if self.is_send or self.feeds_seal_module:
            return PointKind.EXPORT
        if self.head.kind == "output":
            return PointKind.FINAL_OUTPUT
        return PointKind.LATCH

    @property
    def is_timed(self) -> bool:
        """Whether a timer or a clock decides when the rule fires."""
        return self.pulsed or bool(self.clock_terms)

    @property
    def clock_terms(self) -> tuple[str, ...]:
        """The clock expressions in the rule: `now()`, `random()`, `tick_number()`."""
        return self.known.lineage.clock_expressions(self.unit)

    @property
    def feeds_seal_module(self) -> bool:
        """Whether the rule hands rows to a sealing module.  Like a send, this cannot be undone."""
        return self.known.contracts.feeds_module(self.unit)

    def is_constant(self, node: str) -> bool:
        """Return whether a collection never changes."""
        return self.modes[node] is CONST

    def reads_constant(self, body_atom: BodyAtom) -> bool:
        """Return whether an atom has the same rows in every tick.  `p(x)@3` is empty at first."""
        return self.is_constant(body_atom.node) and body_atom.atom.at in (None, 1)

    def cells_of(self, body_atom: BodyAtom) -> list[LatticeVariable]:
        """Return the variables that an atom binds to lattice values."""
        return [cell for cell in self.cells if cell.use.index == body_atom.index]

    def reveals_lattice_value(self, body_atom: BodyAtom) -> bool:
        """Return whether the rule looks at the current value of a lattice column of this atom."""
        return self.known.reveals_lattice_value(self.unit, body_atom, self.modes)

    def is_revealed(self, body_atom: BodyAtom) -> bool:
        """Return whether the rule compares a lattice column of this atom with a given value."""
        return self.typing is not None and body_atom.index in self.typing.reveals

    def tests_only_thresholds(self, body_atom: BodyAtom) -> bool:
        """Return whether the rule only tests thresholds on the aggregates of a view."""
        return (
            self.typing is not None
            and body_atom.index not in self.typing.opaque
            and aggregate_lattices_by_column(self.system, body_atom.node) is not None
            and all(not cell.blame for cell in self.cells_of(body_atom))
        )

    def is_in_message_cycle(self, body_atom: BodyAtom) -> bool:
        """Return whether messages reach the atom, and it depends on this rule's head in turn."""
        return (
            body_atom.node in self.system.asynchronous_collections
            and self.system.is_recursive_use(self.unit, body_atom)
        )

    def scope_of(self, body_atom: BodyAtom) -> tuple[str, ...]:
        """Return the columns of an atom that the rule names: the group that must be complete."""
        columns = self.system.nodes[body_atom.node].columns
        return tuple(
            column.name
            for column, argument in zip(columns, body_atom.atom.args, strict=True)
            if not isinstance(argument, ir.Wild)
        )

    def group_column_names(self) -> tuple[str, ...]:
        """Return the columns of the head that name the group of its aggregates."""
        return tuple(self.head.columns[i].name for i in self.unit.group_by_columns)

    def key_column_names(self) -> tuple[str, ...]:
        """Return the names of the key columns of the head."""
        return tuple(self.head.columns[i].name for i in self.head.keys)
