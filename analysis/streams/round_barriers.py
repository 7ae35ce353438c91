"""Inserts a barrier for a cycle of messages that counts its rounds, as in Pregel.

    share(to, round, page, value) <~ rank(round, source, value) & link(source, page) & ...
    got(round, source, page, value) <= share(_, round, page, value)
    rank(round + 1, page, sum_(value)) <= got(round, _, page, value)

Round r + 1 depends on round r alone, so all nodes can close one round after the other.  Each round
of each waiting rule gets a *stamp*, which is greater than the stamp of every round that it depends
on.  `Rounds` in `programs/protocols/streams.py` closes the stamps in their order.

Inputs must have ended before the first round.  A rule that only works on the inputs waits for a
stamp below the stamps of all rounds.  A rule that reads all rounds waits for a stamp above them.

If the program declares no end, and neither a log nor a queue helps, the plan adds the input
`stream_rounds.end`.
"""

from collections.abc import Iterator, Mapping, Sequence, Set
from dataclasses import dataclass, replace

import networkx as nx

from bloomish import ir
from bloomish.analysis.dependency_graph import RuleNode
from bloomish.analysis.streams.closing_window_filters import GuardedWaitInserter
from bloomish.analysis.streams.stream_graph import CollectionName, StreamGraph
from bloomish.analysis.streams.wait_insertion import (
    INT,
    WILD,
    YES,
    DeploymentWithWaits,
    WaitInserter,
    finish_insertion,
    make_atom,
    make_cast,
    wait_path,
    wildcard_atom,
)
from bloomish.analysis.streams.window_analysis import (
    SINGLE_WINDOW,
    CannotWait,
    ColumnRef,
    TimePath,
    WindowAnalysis,
    WindowedRule,
)
from bloomish.checks.ephemeral_collections import is_volatile
from bloomish.ir.inserted_waits import PREFIX
from bloomish.notation.cluster import CompiledCluster

PATH = f"{PREFIX}rounds"
END = f"{PATH}.end"
"""The input that is added to a role which does not say when its inputs end."""
FIRST, LAST = -(1 << 60), 1 << 60
"""As in `programs/protocols/streams.py`: the stamps of all rounds lie between these two bounds."""
START = "start"
"""The name of an extra graph node with an edge to each rule.  The search for offsets starts
there."""


@dataclass(frozen=True)
class RoundStamps:
    """Round r of a waiting rule has the stamp r * `width` + its offset."""

    width: int
    offsets: Mapping[WindowedRule, int]
    steps: Mapping[WindowedRule, int]
    """For each rule that feeds other rules: the smallest gap between its own stamp and theirs."""


def with_rounds(
    deployed: CompiledCluster,
    is_narrow: bool = False,
    splice: type[WaitInserter] = GuardedWaitInserter,
) -> DeploymentWithWaits | None:
    """Let the rules in and behind a cycle of messages wait for their rounds, if they can."""
    flow = StreamGraph(deployed.deployment)
    if any(program.guards for program in flow.programs.values()):
        return None
    cycle = sorted(name for name in flow.declared if not name.role and _is_in_cycle(flow, name))
    stream = flow.downstream_collections(cycle)
    settled = flow.upstream_collections(stream) - stream
    widest = WindowAnalysis(flow, stream, settled=settled, is_narrow=is_narrow)
    for seed in sorted(column for column in widest.timed if column.of in cycle):
        allowed = _round_columns_from(widest, seed)
        survey = WindowAnalysis(flow, stream, settled=settled, allowed=allowed, is_narrow=is_narrow)
        try:
            return _RoundInserter(splice(deployed, flow), survey, cycle).insert()
        except CannotWait:
            continue
    return None if is_narrow else with_rounds(deployed, True, splice)


def _is_in_cycle(flow: StreamGraph, channel: CollectionName) -> bool:
    return channel in flow.downstream_collections(map(flow.head_collection, flow.readers[channel]))


def _round_columns_from(survey: WindowAnalysis, seed: ColumnRef) -> set[ColumnRef]:
    """Return `seed`, and the timed columns whose round numbers are derived from it."""
    graph = nx.DiGraph()
    graph.add_node(seed)
    for column in survey.timed:
        for feeder in survey.time_sources(column):
            source = feeder.source
            sources = (
                [path.column for path in source.window_paths]
                if isinstance(source, WindowedRule)
                else [source]
            )
            graph.add_edges_from((source_name, column) for source_name in sources)
    return {seed, *nx.descendants(graph, seed)}


class _RoundInserter:
    def __init__(
        self, splice: WaitInserter, survey: WindowAnalysis, cycle: Sequence[CollectionName]
    ) -> None:
        self._splice = splice
        self._survey = survey
        self._flow = survey.flow
        self._in_cycle = survey.flow.upstream_collections(cycle) & survey.stream

    def insert(self) -> DeploymentWithWaits:
        """Return the deployment with its barrier.  Raise CannotWait if its rounds cannot close."""
        flow = self._flow
        survey = self._survey
        splice = self._splice
        counted = survey.waiting_rules()
        after = [
            rule_node
            for rule_node, _ in survey.rules_unable_to_wait()
            if rule_node in survey.irrevocable_rules
        ]
        if not counted or any(
            flow.head_collection(rule_node) in self._in_cycle for rule_node in after
        ):
            raise CannotWait("a rule of the cycle has no round")
        read = (
            name
            for rule_node in (*(wait.stated for wait in counted), *after)
            for name in flow.body_collections(rule_node)
        )
        feeding = flow.upstream_collections(read) & flow.changing_collections
        rules = [
            rule_node for rule_node in flow.rules if flow.head_collection(rule_node) in feeding
        ]
        barrier = Barrier(splice, survey)
        for rule_node in (*rules, *after):
            barrier.check_rule(rule_node)
        before = [
            rule_node
            for rule_node in rules
            if survey.has_irrevocable_result(rule_node)
            and rule_node not in survey.irrevocable_rules
            if not flow.changing_collections.isdisjoint(flow.body_collections(rule_node))
        ]
        stamps = self._assign_stamps(counted)
        early = self._barrier_depths(before, feeding - survey.stream)
        late = self._barrier_depths(after, set())
        unwindowed = {
            WindowedRule(rule_node, SINGLE_WINDOW): FIRST + early[rule_node] for rule_node in before
        }
        unwindowed |= {
            WindowedRule(rule_node, SINGLE_WINDOW): LAST + late[rule_node] for rule_node in after
        }
        stamps = replace(stamps, offsets={**stamps.offsets, **unwindowed})
        waits = [*stamps.offsets]
        # These stamps are always closed, even without any rows, so that all rows in transit have
        # arrived afterwards.
        always = [FIRST + level for level in range(1, 2 + max(early.values(), default=0))]
        always += (LAST + level for level in range(1, 1 + max(late.values(), default=0)))
        ends = barrier.insert("Rounds", rules, feeding, stamps, always)
        channels = sorted(name for name in feeding if not name.role)
        found = finish_insertion(splice, survey, waits, channels)
        found.ends = ends
        return found

    def _assign_stamps(self, waits: Sequence[WindowedRule]) -> RoundStamps:
        """Return stamps that rise along each dependence between the rules."""
        shifts = [*self._round_increments(waits)]
        for width in range(1, len(waits) + 1):
            graph = nx.MultiDiGraph()
            graph.add_weighted_edges_from((START, wait, 0) for wait in waits)
            graph.add_weighted_edges_from((a, b, shift * width - 1) for a, b, shift in shifts)
            if not nx.negative_edge_cycle(graph):
                lengths = nx.single_source_bellman_ford_path_length(graph, START)
                offsets = {wait: -lengths[wait] for wait in waits}
                steps = dict[WindowedRule, int]()
                for source, wait, shift in shifts:
                    step = shift * width + offsets[wait] - offsets[source]
                    steps[source] = min(step, steps.get(source, step))
                return RoundStamps(width, offsets, steps)
        raise CannotWait("a cycle does not count its rounds")

    def _round_increments(
        self, waits: Sequence[WindowedRule]
    ) -> Iterator[tuple[WindowedRule, WindowedRule, int]]:
        """Yield `(feeding rule, fed rule, increase of the round number)` for each dependence."""
        for wait in waits:
            if self._flow.expression_type(wait.stated, wait.window) != INT:
                raise CannotWait("a round is an int")
            queue = [*wait.window_paths]
            for column, outer in queue:
                for _, source, inner in self._survey.time_sources(column):
                    rise = outer.compose_after(inner)
                    if isinstance(source, ColumnRef):
                        queue.append(TimePath(source, rise))
                    elif rise.added_constant is None:
                        raise CannotWait("a round does not rise by a constant")
                    elif isinstance(source, WindowedRule):
                        yield source, wait, rise.added_constant

    def _barrier_depths(
        self, sinks: Sequence[RuleNode], region: set[CollectionName]
    ) -> dict[RuleNode, int]:
        """Map each rule to the number of barriers on the longest path to it, its own included.

        The rules are `sinks`, and each sending rule that reads a collection in `region`.
        """
        flow = self._flow
        sends = (rule_node for rule_node in flow.rules if rule_node.rule.op == "<~")
        steps = [
            *sinks,
            *(
                rule_node
                for rule_node in sends
                if not region.isdisjoint(flow.body_collections(rule_node))
            ),
        ]
        graph = nx.DiGraph()
        graph.add_nodes_from(steps)
        for rule_node in steps:
            fed = flow.downstream_collections(
                [flow.head_collection(rule_node)],
                lambda step: not region or flow.head_collection(step) in region,
            )
            graph.add_edges_from(
                (rule_node, step)
                for step in steps
                if not fed.isdisjoint(flow.body_collections(step))
            )
        if not nx.is_directed_acyclic_graph(graph):
            raise CannotWait("a rule without a round feeds itself")
        return {
            member: level
            for level, part in enumerate(nx.topological_generations(graph), 1)
            for member in part
        }


class Barrier:
    """Lets all nodes close the same stamps, and each waiting rule emit its rows at its stamps."""

    def __init__(self, splice: WaitInserter, survey: WindowAnalysis) -> None:
        self._splice = splice
        self._survey = survey
        self._flow = survey.flow

    def check_rule(self, rule_node: RuleNode, may_replace: bool = False) -> None:
        """Raise CannotWait unless a rule derives its rows at once, and takes none back.

        With `may_replace`, any rule may replace the rows of a table.
        """
        flow = self._flow
        rule = rule_node.rule
        self._survey.check_arrival_independence(rule_node)
        is_stored = flow.collection_kind(
            flow.head_collection(rule_node)
        ) == "table" and flow.reads_event(rule_node)
        may_stage = self._survey.has_irrevocable_result(rule_node) or (
            is_stored and (rule.op == "<+" or may_replace)
        )
        if is_volatile(rule) or rule.op == "<-" or (rule.op in ("<+", "<+-") and not may_stage):
            raise CannotWait(f"{rule.name} delays or deletes rows")
        if rule.op == "<+-" and rule_node not in self._survey.irrevocable_rules and not may_replace:
            raise CannotWait(f"{rule.name} replaces rows")
        for name in flow.body_collections(rule_node):
            from_outside = flow.collection_kind(name) == "channel" and not flow.makers[name]
            if from_outside or flow.collection_kind(name) in ("periodic", "output"):
                raise CannotWait(f"{rule.name} reads {name}, which never ends")
        if (
            rule.op == "<~"
            and flow.reads_event(rule_node)
            and not self._survey.stream.isdisjoint(flow.body_collections(rule_node))
        ):
            raise CannotWait(f"{rule.name} passes rows on without storing them")

    def insert(
        self,
        module: str,
        rules: Sequence[RuleNode],
        feeding: Set[CollectionName],
        stamps: RoundStamps,
        always: Sequence[int],
    ) -> list[CollectionName]:
        """Insert the barrier and the waits.  Return the inputs that say when the input has ended.

        `rules` derive the collections in `feeding`.  The stamps in `always` are closed in any case.
        """
        splice = self._splice
        waiting = (wait.stated for wait in stamps.offsets)
        roles = [*dict.fromkeys(rule_node.role for rule_node in (*rules, *waiting))]
        inputs = sorted(name for name in feeding if self._flow.collection_kind(name) == "input")
        for role in roles:
            splice.embed_module(role, PATH, module)
            splice.list_nodes(role, f"{PATH}.peers", roles)
            splice.add_facts_or_assumptions(
                role, facts=(ir.Facts(f"{PATH}.always", tuple((level,) for level in always)),)
            )
        ends = [
            self._add_start_rules(role, [name for name in inputs if name.role == role])
            for role in roles
        ]
        for wait in stamps.offsets:
            self._add_round_wait(wait, stamps)
        return [end for end in ends if end]

    def _add_start_rules(
        self, role: str, inputs: Sequence[CollectionName]
    ) -> CollectionName | None:
        """Let a node begin when its inputs have ended.  Return the input that says so, if any."""
        splice = self._splice
        if not inputs:
            splice.add_rule(role, f"{PATH}.may_begin", [YES], make_atom(f"{PATH}.peers", WILD))
            return None
        stated = self._flow.programs[role].assumptions
        end = next(
            (
                assumption.collection
                for assumption in stated
                if assumption.kind == "ends" and not assumption.key
            ),
            "",
        )
        if not end:
            end = END
            splice.declare(role, ir.Collection(end, "input", (ir.Column("yes", ir.Plain("bool")),)))
            splice.add_facts_or_assumptions(role, assumptions=(ir.Assume("ends", end, ()),))
        declared = self._flow.declared.get(CollectionName(role, end))
        ended = make_atom(end, *[WILD] * (len(declared.columns) if declared else 1))
        path = f"{PATH}_input"
        passed = make_atom(f"{path}.passed", WILD, WILD)
        splice.embed_module(role, path, "Rising")
        splice.add_rule(role, f"{path}.given", [SINGLE_WINDOW], ended)
        splice.add_rule(role, f"{PATH}.may_begin", [YES], passed)
        for input in inputs:
            if input.name != end:
                splice.refuse_late(input, passed, None)
        return CollectionName(role, end)

    def _add_round_wait(self, wait: WindowedRule, stamps: RoundStamps) -> None:
        """Let a rule emit each round when its stamp is closed."""
        splice = self._splice
        role = wait.stated.role
        path = wait_path(wait)
        round_ = ir.Var("round")
        stamp = ir.Var("stamp")
        width = ir.Const(stamps.width)
        offset = stamps.offsets[wait]

        def stamp_of(value: ir.Expr, later: int = 0) -> ir.Expr:
            return ir.Binary("+", ir.Binary("*", value, width), ir.Const(offset + later))

        splice.insert_wait(wait)
        splice.list_windows(wait)
        last = ir.Binary("//", ir.Binary("-", stamp, ir.Const(offset)), width)
        bound = ir.Binary("+", last, ir.Const(1))
        splice.add_rule(role, f"{path}.given", [bound], make_atom(f"{PATH}.closing", stamp))
        waiting = make_atom(f"{path}.windows", round_)
        splice.add_rule(role, f"{PATH}.pending", [stamp_of(make_cast(round_, INT))], waiting)
        step = stamps.steps.get(wait)
        if isinstance(splice, GuardedWaitInserter):
            self._report_results(wait, step)
        elif step is not None:
            caused = stamp_of(round_, step)
            splice.add_rule(role, f"{PATH}.pending", [caused], make_atom(f"{path}.closed", round_))

    def _report_results(self, wait: WindowedRule, step: int | None) -> None:
        """Report the stamp that a rule's results may cause, and report nothing while it fails."""
        splice = self._splice
        role = wait.stated.role
        path = wait_path(wait)
        stamp = ir.Var("stamp")
        result = wildcard_atom(
            f"{path}.result", self._flow.declared[self._flow.head_collection(wait.stated)]
        )
        if step is not None:
            caused = ir.Binary("+", stamp, ir.Const(step))
            splice.add_rule(
                role, f"{PATH}.pending", [caused], make_atom(f"{PATH}.closing", stamp), result
            )
        # All rules of the node wait together, so that the report can still count their results.
        splice.add_rule(role, f"{PATH}.failing", [YES], make_atom(f"{path}.never", WILD), result)
        splice.add_rule(role, f"{path}.failing", [YES], make_atom(f"{PATH}.failing", WILD))
