"""The inference: find the mode of every collection.

A *mode* says how the rows of a collection can change, over all orders of the same messages. For
example, a table that only stores messages is `GROW`. A rule that negates this table as a message
arrives depends on the order, so it is a *point of order*. `monotonicity_modes.py` lists the modes.

All collections start at the best mode that their declaration allows. The inference rules are then
applied to every rule of the program until no mode gets worse. Collections that depend on each other
are settled together, in the order of their dependencies. Modes only get worse and the transfer
rules are monotone, so the process ends. It finds the best modes that fit.

The code uses these names:

- A `unit` is one rule of the program, as a node of the graph.
- A `case` is one evaluation of a rule: the mode of its rows, and its points of order.
- `known` has the properties that do not depend on modes, and the facts that are proved so far.
- `cell_modes` has a second mode for a view with aggregates.  It applies to readers that only test a
  threshold, such as `n >= 3`, which stays true while the count changes.
- `FLUX` is the mode of a collection that may take rows back, but ends with the same rows in every
  run.  Reports print it as "Retract".

Begin with `infer_modes`.  Its result only explains a verdict: a green verdict needs a proof.
"""

from collections.abc import Callable, Container, Sequence
from dataclasses import dataclass

from bloomish.analysis.check_progress import iterate_with_progress
from bloomish.analysis.dependency_graph_queries import AnalysisGraph, RuleNode
from bloomish.analysis.inference_rules import REFINEMENTS, TRANSFER
from bloomish.analysis.inference_rules.rule_context import (
    NOTHING_PROVED,
    ProvedProperties,
    RuleContext,
    StaticProperties,
)
from bloomish.analysis.mode_read_tracking import ReadTrackingModes
from bloomish.analysis.monotonicity_modes import (
    CONST,
    DET,
    EVENT,
    FLUX,
    GROW,
    NONDET,
    SEQ,
    Mode,
    worst_mode,
)
from bloomish.analysis.points_of_order import DerivationStep, OrderFinding, RetractionOrigin


@dataclass(frozen=True, slots=True)
class Conclusion:
    """What the inference says about one rule."""

    unit: RuleNode
    mode: Mode
    findings: tuple[OrderFinding, ...]
    origins: tuple[RetractionOrigin, ...]
    steps: tuple[DerivationStep, ...]
    settled: bool = False
    """Whether the rule reads only complete or growing collections (see `r14_contract`)."""
    trusted: bool = False
    """Whether the rule is part of a module that seals its rows."""


@dataclass(frozen=True, slots=True)
class Inference:
    """The modes of all collections, and the conclusions that led to them."""

    system: AnalysisGraph
    known: StaticProperties
    modes: dict[str, Mode]
    conclusions: tuple[Conclusion, ...]


def infer_modes(
    system: AnalysisGraph,
    verbose: bool = False,
    cluster_properties: StaticProperties | None = None,
    prove: Callable[[str], ProvedProperties | None] | None = None,
    doubted: Container[str] = (),
) -> Inference:
    """Infer the mode of every collection; `verbose` records each step of the derivation.

    `cluster_properties` has the properties already found for the whole system, in which no
    collection is cut off as `given`.  `prove` tries to prove facts about a collection.  It is
    called once for each collection that would have a point of order, and for each collection in
    `doubted` that would take rows back.  The rules that read a collection are evaluated afterwards,
    so they can use its proof.  `doubted` names the collections that a blamed rule reads: a proof
    that one of them keeps its rows may remove the blame.
    """
    known = StaticProperties(system, cluster_properties)
    modes = ReadTrackingModes({id: initial_mode(known, id) for id in system.nodes})
    evaluation = ModeSolver(known, modes)
    first_case: dict[int, RuleContext] = {}
    logs = known.lineage.decided_logs
    position = {id: number for number, id in enumerate(system.nodes)}
    for component in system.strong_components:
        # Findings depend on the order of evaluation, and a set has no stable order.
        ids = sorted(component, key=position.__getitem__)
        units = [
            producer
            for id in ids
            for producer in system.producers[id]
            if not _fills_a_log(producer, logs)
        ]
        flagged = evaluation.run_to_fixpoint(units)
        unasked = ids
        while prove is not None:
            blamed = {case.unit.head for case in flagged.values()}
            asked = [id for id in unasked if id in blamed or (id in doubted and modes[id] is FLUX)]
            proved = {
                id: found for id in iterate_with_progress("proving", asked) if (found := prove(id))
            }
            if not proved:
                break
            known.proved |= proved
            modes.update({id: initial_mode(known, id) for id in ids})
            flagged = evaluation.run_to_fixpoint(units)
            unasked = [id for id in unasked if id not in asked]
        first_case |= flagged
    conclusions = []
    for rule_node in system.judged_rules:
        case = cause = evaluation(rule_node, verbose)
        if case.mode is NONDET and not case.findings and rule_node.id in first_case:
            # In a cycle, every rule ends up reading a Nondet collection, which hides the cause. So
            # report the findings of the first evaluation that had a point of order.
            cause = first_case[rule_node.id]
        reported = not _fills_a_log(rule_node, logs)
        conclusions.append(
            Conclusion(
                rule_node,
                case.mode,
                tuple(cause.findings) if reported else (),
                tuple(cause.origins) if reported else (),
                tuple(case.steps),
                case.settled,
                known.contracts.owning_module(rule_node) is not None,
            )
        )
    return Inference(system, known, dict(modes), tuple(conclusions))


def _mode_after_union(system: AnalysisGraph, id: str, before: Mode, new: Mode) -> Mode:
    """Return the mode of the collection `id` after adding a rule that derives rows of mode `new`.

    An output of events may be filled both by rules that follow a log and by rules that need no
    order.  The two kinds of rows do not affect each other, unless a rule reads the output, or the
    output has a key or a lattice column.
    """
    node = system.nodes[id]
    if {before, new} == {SEQ, EVENT} and node.kind == "output" and id not in system.views:
        if not (system.readers[id] or node.plain_value_columns or node.lattices):
            return SEQ
    return worst_mode((before, new))


def _fills_a_log(rule_node: RuleNode, logs: frozenset[str]) -> bool:
    """Return whether a rule inserts into a decided log.

    The log's protocol guarantees its order.
    """
    return rule_node.head in logs and rule_node.op not in ("<-", "<+-")


class ModeSolver:
    """Evaluates the rules of a program.

    A rule is evaluated again only with other modes, or with more proofs about its head.
    """

    def __init__(self, known: StaticProperties, modes: ReadTrackingModes) -> None:
        self._known = known
        self._modes = modes
        self._watched = (modes, known.cell_modes)

    def __call__(self, rule_node: RuleNode, verbose: bool = False) -> RuleContext:
        """Return the evaluation of a rule; a verbose one has all steps."""
        done = self._known.evaluations.setdefault(rule_node.id, [])
        proved = self._known.proved.get(rule_node.head, NOTHING_PROVED)
        for case, read in () if verbose else reversed(done):
            if case.proved is proved and all(
                map(ReadTrackingModes.are_unchanged, self._watched, read)
            ):
                return case
        for modes in self._watched:
            modes.take_reads()
        case = apply_inference_rules(self._known, rule_node, self._modes, verbose)
        if not verbose:
            done.append((case, [modes.take_reads() for modes in self._watched]))
        return case

    def run_to_fixpoint(self, units: Sequence[RuleNode]) -> dict[int, RuleContext]:
        """Evaluate the rules of one component until no mode gets worse.

        Return the first evaluation of each rule that had a point of order.
        """
        system = self._known.system
        modes = self._modes
        cell_modes = self._known.cell_modes
        heads = {rule_node.head for rule_node in units}
        is_cycle = any(
            body_atom.node in heads for rule_node in units for body_atom in rule_node.uses
        )
        flagged: dict[int, RuleContext] = {}
        again = True
        while again:
            again = False
            for rule_node in units:
                case = self(rule_node)
                if case.as_cell is not None:
                    cell_modes[rule_node.head] = case.as_cell
                else:
                    cell_modes.pop(rule_node.head, None)
                if case.findings:
                    flagged.setdefault(rule_node.id, case)
                union = _mode_after_union(system, rule_node.head, modes[rule_node.head], case.mode)
                if union is not modes[rule_node.head]:
                    modes[rule_node.head] = union
                    again = is_cycle
        return flagged


def apply_inference_rules(
    known: StaticProperties, rule_node: RuleNode, modes: ReadTrackingModes, verbose: bool
) -> RuleContext:
    """Apply all inference rules to one rule of the program."""
    case = RuleContext(known, rule_node, modes, verbose)
    promised = known.contracts.promised_mode(rule_node, modes)
    if promised is not None:
        case.set_mode(promised, "R14", "promised by the module that the rule belongs to")
        return case
    for refinement in REFINEMENTS:
        refinement(case)
    for transfer in TRANSFER:
        transfer(case)
    return case


def initial_mode(known: StaticProperties, id: str) -> Mode:
    """Return the mode of a collection before any rule: it follows from its kind and its facts."""
    system = known.system
    node = system.nodes[id]
    if id in known.lineage.decided_logs:
        return known.lineage.log_mode(id, node.persisted)
    if node.kind in ("input", "channel") or id in system.given:
        return GROW if node.persisted else EVENT
    if node.kind == "periodic":
        return EVENT
    mode = CONST
    for facts in system.facts.get(id, ()):
        if facts.at is None and node.kind in ("table", "const"):
            continue
        if node.persisted:
            mode = worst_mode((mode, CONST if facts.at in (None, 1) else GROW))
        else:
            mode = DET  # the facts are there in one tick only
    return mode
