"""`check` with witnesses: the explorer tries to show what a flagged verdict warns of.

It also tries to refute each verdict that promises the same result for every order of messages,
because a prover can have a bug.  The work is bounded by numbers of states, ticks and rules, not by
time: the same program gets the same answer on every machine.  Each component has its own budgets.

If a timer or a timeout decides how a `convergent` collection ends, the text of the report shows two
such runs as a race: an answer that comes before the bell counts, and a later one does not.  The
verdict and the exit status stay as they are.
"""

from collections.abc import Callable, Container, Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import partial
from pathlib import Path

from bloomish import ir
from bloomish.analysis.check_pipeline import Checkable, as_deployment, load_for_analysis
from bloomish.analysis.check_pipeline import check as infer
from bloomish.analysis.check_progress import show_progress
from bloomish.analysis.check_result import (
    HARMS,
    Counterexample,
    Flag,
    Harm,
    Hop,
    Report,
    RunDescription,
    Schedule,
    Verdict,
    Word,
)
from bloomish.analysis.component_fixes import with_tried_fixes
from bloomish.analysis.report.service_report import with_verdicts
from bloomish.analysis.verdicts.verdict_assignment import ADVICE
from bloomish.checks.infinite_recursion import endless_warnings
from bloomish.ir.limits import tick_limit
from bloomish.ir.memoization import release_finished_work
from bloomish.ir.python_references import Externals
from bloomish.ir.text import row_text
from bloomish.ir.walk import atoms_of, mentions
from bloomish.notation.elaborate import Compiled
from bloomish.runtime.evaluate.cost.cost_warnings import cost_notes
from bloomish.runtime.simulation.explain.service_role_split import split_target
from bloomish.runtime.simulation.explore.anomaly_search import AnomalySearch
from bloomish.runtime.simulation.explore.assumption_checks import (
    can_satisfy_assumptions,
    drop_duplicate_keys,
    has_key_conflict,
    is_covered_by_verdicts,
    keeps_assumptions,
)
from bloomish.runtime.simulation.explore.component_search import (
    Findings,
    Part,
    parts_of,
    remembered,
)
from bloomish.runtime.simulation.explore.counterexamples import (
    RaceCounterexample,
    TickSchedule,
    find_counterexample_among,
    schedule_of,
    small_workloads,
)
from bloomish.runtime.simulation.explore.explorer import explore as explored
from bloomish.runtime.simulation.explore.final_states import (
    Endings,
    compare_endings,
    compare_replicas,
    group_by_fifo_order,
    retain_decisions,
)
from bloomish.runtime.simulation.explore.node_states import explored_nodes
from bloomish.runtime.simulation.explore.race_search import (
    DELAYED,
    SILENT,
    Race,
    RaceSearch,
    channel_receivers,
    point_nodes_and_heads,
)
from bloomish.runtime.simulation.explore.scripted_runs import scripted_run_clock
from bloomish.runtime.simulation.explore.single_schedule_runs import WalkStyle
from bloomish.runtime.simulation.explore.state_space import ExplorationLimits, StateSpace
from bloomish.runtime.simulation.explore.tick_failures import TickFailures
from bloomish.runtime.simulation.world.convergence_check import ConvergedCollection
from bloomish.runtime.simulation.world.program_slicing import (
    Dependencies,
    NodeCollection,
    slice_cluster,
)
from bloomish.runtime.simulation.world.rare_rule_inputs import number_magnitudes
from bloomish.runtime.simulation.world.simulated_cluster import SimulatedCluster, cluster_of_target
from bloomish.runtime.simulation.world.work_limit import TooMuchWork, limited_work
from bloomish.runtime.simulation.world.workload import Insert, external_collections
from bloomish.targets.program_loading import Target, load
from bloomish.targets.target_spec import TargetSpec

ONE_OUTCOME: frozenset[Word] = frozenset({"monotone", "eventual", "ordered"})
"""Verdicts that promise the same result for every order of the same messages."""
AGREEMENT: frozenset[Word] = frozenset({"monotone", "eventual", "convergent"})
"""Verdicts that promise equal replicas, unless a node shows something of its own."""
FLAGGED: Word = "needs coordination"
STATES = 3_000
"""The most states that are explored for all green verdicts together.  The limit is halved if races
are searched, too.
"""
FIRST_TICKS = 300
"""The base amount of the budget of ticks for the race search."""
RACE_TICKS = 70
"""The ticks that each collection adds to that budget."""
MOST_TICKS = 4_000
"""The largest budget of ticks for the race search."""
HARM_TICKS = 700
"""The budget of ticks for the search for anomalies that need no timer."""
TIMED_HARM_TICKS = 600
"""The budget of ticks for the search for the other harms."""
DELAY_TICKS = 200
"""The budget of ticks for the search for a timer that decides a `convergent` collection."""
SEARCH_VALUES = 1_000_000
"""The most values that a tick of a search may derive, so that an endless one is given up soon."""
STATES_OF_INPUT = 150
"""The most states that are explored for one input."""
RULES = 400
"""The most rules that are planned for one cluster, counted at each node."""
SAMPLES = 10
"""If an input exceeds the limit on states, this many of its schedules are run to their end."""
PAIR = ("node-0", "node-1")


def check(
    target: Checkable,
    replicas: int | Mapping[str, int] = 1,
    explain: bool = False,
    explore: bool = True,
) -> Report:
    """Judge which collections need coordination.  `bloomish.check` explains the arguments."""
    if isinstance(target, (str, Path)):
        target = load(str(target))
    if (parts := split_target(target)) is not None:  # the verdict on an operation is its class
        others = (
            check(parts.others, replicas, explain, explore) if parts.others else parts.empty_report
        )
        return with_verdicts(others, parts.service_reports())
    return check_with_races(target, replicas, explain, explore)[0]


def check_with_races(
    target: Checkable, replicas: int | Mapping[str, int], explain: bool, explore: bool = True
) -> tuple[Report, list[Race]]:
    """Return the report on a target without services, and its races as data."""
    report, races = quick_check(target, replicas, explain, explore)
    return with_tried_fixes(report, load_for_analysis(target).data), races


def quick_check(
    target: Checkable,
    replicas: int | Mapping[str, int],
    explain: bool,
    explore: bool = True,
    remembers: bool = False,
) -> tuple[Report, list[Race]]:
    """Return what `check_with_races` does, but without trying any fix.

    With `remembers`, the runs of a component may come from the cache.  Its races are then left out.
    """
    source = load_for_analysis(target)
    report = infer(target, replicas, explain)
    report = replace(report, costs=cost_notes(source))
    endless = [text for program, _ in source.programs for text in endless_warnings(program)]
    if endless:  # schedules would only run into the limit, again and again
        return replace(report, warnings=(*report.warnings, *dict.fromkeys(endless))), []
    if not explore:
        return report, []
    return _add_findings(report, target, partial(_search, is_thorough=True), remembers)


def drop_refuted_verdicts(report: Report, target: Checkable) -> Report:
    """Return the report with witnesses, and without the verdicts that a few schedules refute."""
    return _add_findings(report, target, _search)[0]


def add_races(report: Report, target: Checkable) -> Report:
    """Return the report with the races of its flagged verdicts.  No other verdict is tested."""

    def search(part: Part) -> tuple[Findings, list[Race]]:
        clusters = _clusters_to_explore(part) if part.report.status else []
        return _search_races(part, clusters, TickFailures())

    return _add_findings(report, target, search)[0]


@tick_limit(SEARCH_VALUES)
def _add_findings(
    report: Report,
    target: Checkable,
    search: Callable[[Part], tuple[Findings, list[Race]]],
    remembers: bool = False,
) -> tuple[Report, list[Race]]:
    """Search each component of a target, and add what the runs show to its report."""
    runnable = _runnable_target(target)
    parts = parts_of(report, runnable) if runnable else []
    found = Findings()
    races: list[Race] = []

    def findings_of(part: Part) -> Findings:
        try:
            with limited_work():
                own, shown = search(part)
        except TooMuchWork:  # the verdicts stand without evidence
            return Findings()
        races.extend(shown)
        return own

    for number, part in enumerate(parts, 1):
        if len(parts) > 1:
            show_progress(f"searching component {number:,} of {len(parts):,}")
        is_cached = remembers and len(parts) > 1
        found |= remembered(part, partial(findings_of, part)) if is_cached else findings_of(part)
        if len(parts) > 1 and not is_cached:  # with a warm cache, that would take the most time
            release_finished_work()
    return _with_findings(report, found), races


def _with_findings(report: Report, found: Findings) -> Report:
    def with_runs(verdict: Verdict) -> Verdict:
        if runs := found.of_verdicts.get(verdict.collection):
            causes = found.causes.get(verdict.collection, ())
            return _attach_counterexample(_add_causes(verdict, causes, report), runs)
        return replace(verdict, advice=verdict.proof) if verdict.word == FLAGGED else verdict

    points = {
        point.id: replace(point, counterexample=found.of_points[point.id])
        for point in report.points
        if point.id in found.of_points
    }
    return replace(
        report,
        verdicts=tuple(map(with_runs, report.verdicts)),
        harms=tuple(sorted(found.harms, key=lambda harm: HARMS.index(harm.kind))),
        convergent_races=found.convergent_races,
        searched=found.searched,
        too_large=tuple(sorted(found.too_large)),
    ).with_points(points)


def _search(part: Part, is_thorough: bool = False) -> tuple[Findings, list[Race]]:
    """Try to show the flagged verdicts of a component, and to refute the others.

    A thorough search also tries doubtful invariants, and the timers of `convergent` collections.
    """
    report = part.report
    # An invariant that merging may break is in danger even if no verdict is flagged.
    has_protocol = any(compiled.program.guards for compiled in part.target.programs)
    is_doubtful = not (has_protocol or all(invariant.confluent for invariant in report.invariants))
    seeks_harms = bool(report.status) or (is_thorough and is_doubtful)
    promising = [verdict for verdict in report.verdicts if verdict.word in ONE_OUTCOME | AGREEMENT]
    clusters = _clusters_to_explore(part) if promising or seeks_harms else []
    failures = TickFailures()
    found, races = _search_races(part, clusters if seeks_harms else [], failures)
    planned = _plan_experiments(promising, clusters, failures)
    refuted = planned.run(STATES // 2 if report.status else STATES)
    kept = [verdict for verdict in promising if verdict.collection not in refuted]
    timed = _convergent_races(kept, clusters[-1], failures) if clusters and is_thorough else ()
    return found | Findings(
        refuted,
        harms=tuple(failures.harms),
        convergent_races=timed,
        too_large=frozenset(planned.too_large),
    ), races


def _convergent_races(
    verdicts: Sequence[Verdict], cluster: SimulatedCluster, failures: TickFailures
) -> tuple[Counterexample, ...]:
    """Return the races of `convergent` collections in which a timer or a timeout decides.

    Such a verdict allows that runs differ.  An author expects that of messages, but seldom of time.
    """
    if not (convergent := [verdict for verdict in verdicts if verdict.word == "convergent"]):
        return ()
    dependencies = Dependencies(cluster)
    timed = [
        verdict
        for verdict in convergent
        if _acts_on_time(
            slice_cluster(cluster, _needed_collections(verdict, cluster, dependencies))
        )
    ]
    experiments = _plan_experiments(timed, [cluster], failures).experiments if timed else []
    races = (
        race
        for experiment in experiments
        for race in experiment.find_timeout_races([], DELAY_TICKS, DELAYED)
    )
    return tuple(
        counterexample
        for counterexample in map(_describe_race, races)
        if counterexample.reading.cause == "timeout"
    )


def _acts_on_time(cluster: SimulatedCluster) -> bool:
    """Return whether a rule tests the time, or uses a timer for more than to send rows again."""
    for member in cluster.members:
        program = member.program
        timers = {
            collection.name for collection in program.collections if collection.kind == "periodic"
        }
        for rule in program.rules:
            atoms = [*atoms_of(rule)]
            is_resent = rule.op == "<~" and not mentions(rule, ir.Aggregate)
            is_resent &= not any(atom.negated for atom in atoms)
            tests_time = any(mentions(literal, ir.Now) for literal in rule.body)
            if tests_time or (not is_resent and timers & {atom.collection for atom in atoms}):
                return True
    return False


def _search_races(
    part: Part, clusters: Sequence[SimulatedCluster], failures: TickFailures
) -> tuple[Findings, list[Race]]:
    report = part.report
    flagged = [verdict for verdict in report.verdicts if verdict.word == FLAGGED]
    harms, known = (
        _search_anomalies(report, flagged, clusters[-1], failures) if clusters else ([], [])
    )
    plan = _plan_experiments(flagged, clusters, failures)
    races = plan.find_races(known, min(MOST_TICKS, FIRST_TICKS + RACE_TICKS * part.size))
    names = {verdict.collection for verdict in flagged}
    of_verdict = {race.collection: race for race in reversed(races) if race.collection in names}
    best_last = sorted(races, key=lambda race: (race.shares_an_id, race.length))[::-1]
    of_point = {id: race for race in best_last for id in race.points}
    return Findings(
        {name: _describe_race(race) for name, race in of_verdict.items()},
        {name: race.points for name, race in of_verdict.items()},
        {id: _describe_race(race, id) for id, race in of_point.items()},
        tuple(harms),
        searched=frozenset(name for experiment in plan.experiments for name in experiment.wanted),
    ), races


def _search_anomalies(
    report: Report, flagged: Sequence[Verdict], cluster: SimulatedCluster, failures: TickFailures
) -> tuple[list[Harm], list[Race]]:
    """Search the part of a cluster that its flagged verdicts and its invariants depend on.

    What needs no timer is searched by itself, because runs without timers are much shorter.
    """
    dependencies = Dependencies(cluster)
    timers = {
        (member.node, collection.name) for member, collection in cluster.collections("periodic")
    }
    stated = [
        (member.node, collection.name) for member, collection in cluster.collections("invariant")
    ]
    for member in cluster.members:
        copies = (line for line in member.program.intents if line.kind == "copies")
        stated += ((member.node, name) for line in copies for name in line.collections)
    needs = [(verdict, _needed_collections(verdict, cluster, dependencies)) for verdict in flagged]
    others = [dependencies.transitive_dependencies([place]) for place in stated]
    harms: dict[object, Harm] = {}
    races: list[Race] = []
    for is_timed, ticks in ((False, HARM_TICKS), (True, TIMED_HARM_TICKS)):
        own = [(verdict, needed) for verdict, needed in needs if bool(needed & timers) == is_timed]
        more = (needed for needed in others if bool(needed & timers) == is_timed)
        needed = frozenset[NodeCollection]().union(
            *(other_needed for _, other_needed in own), *more
        )
        if needed and dependencies.count_rules(needed) <= RULES:
            if can_satisfy_assumptions(part := slice_cluster(cluster, needed)):
                goals = [(verdict, _verdict_collections(verdict, cluster)) for verdict, _ in own]
                search = RaceSearch(cluster, part, goals, failures, scripted_run_clock)
                found, shown = AnomalySearch(search, report.unguarded).run(ticks)
                races += shown
                for harm in found:
                    harms.setdefault((harm.kind, harm.points or harm.subject), harm)
    return sorted(harms.values(), key=lambda harm: HARMS.index(harm.kind)), races


def _needed_collections(
    verdict: Verdict, cluster: SimulatedCluster, dependencies: Dependencies
) -> frozenset[NodeCollection]:
    """Return the collections on which a verdict depends."""
    # A key conflict elsewhere can reject a message that the collection needs.
    blamed = (head for point in verdict.points for head in point_nodes_and_heads(point, cluster))
    return dependencies.transitive_dependencies(
        [
            *_verdict_collections(verdict, cluster),
            *((node, collection.name) for node, collection in blamed),
        ]
    )


def _add_causes(verdict: Verdict, shown: Container[str], report: Report) -> Verdict:
    """Add to `verdict` the points of order that its race has `shown` in other collections.

    These are key races that have rejected a row in one of the two runs.
    """
    new = (point for point in report.points if point.id in shown and point not in verdict.points)
    flags = (Flag(point, (*point.entry, Hop(verdict.collection))) for point in new)
    return replace(verdict, flags=(*verdict.flags, *flags))


def _attach_counterexample(verdict: Verdict, found: Counterexample) -> Verdict:
    if verdict.advice == verdict.proof:
        verdict = replace(verdict, advice=ADVICE[FLAGGED])
    if verdict.word != FLAGGED:
        advice = "two schedules of the same messages end differently"
        advice = advice if len(found.schedules) > 1 else "replicas can end with different rows"
        cause = "a promise is broken" if verdict.assumes else "this is a bug of bloomish"
        proof = f"the runs contradict a proof: {cause}"
        verdict = replace(verdict, word=FLAGGED, advice=advice, facts=(), proof=proof)
    return replace(verdict, counterexample=found, evidence="witness")


@dataclass
class Experiment:
    """A group of verdicts to test, with the part of the cluster that they depend on."""

    full_cluster: SimulatedCluster
    cluster: SimulatedCluster
    wanted: dict[str, frozenset[NodeCollection]]
    verdicts: dict[str, Verdict]
    failures: TickFailures

    def run(self, states: int, refuted: dict[str, Counterexample]) -> int:
        """Explore up to `states` states, and add the refuted verdicts to `refuted`.

        Return how many states were explored.
        """
        cluster = retain_decisions(self.cluster)
        nodes = explored_nodes(cluster)
        taken = 0
        for workload in small_workloads(self.cluster):
            still_open = self.wanted.keys() - refuted.keys()
            if taken >= states or not still_open:
                break
            inserts = drop_duplicate_keys(self.cluster, workload)
            limits = ExplorationLimits(states=min(STATES_OF_INPUT, states - taken), samples=SAMPLES)
            space = explored(cluster, inserts, limits, known=nodes)
            taken += len(space.states)
            self.failures.collect_failures(space, inserts)
            ends = compare_endings(space)
            found = [
                outcome
                for outcome in ends.outcomes
                if is_covered_by_verdicts(space, outcome) and keeps_assumptions(space, outcome)
            ]
            # Schedules in which no row is rejected are easier to understand, so they come first.
            for outcomes in (
                [outcome for outcome in found if not has_key_conflict(outcome)],
                found,
            ):
                for name in sorted(still_open - refuted.keys()):
                    tried = replace(ends, outcomes=outcomes)
                    refutation = self._refutation(space, tried, inserts, name)
                    if refutation is not None:
                        refuted[name] = refutation
        return taken

    def find_timeout_races(
        self, known: Sequence[Race], ticks: int, styles: Sequence[WalkStyle] = SILENT
    ) -> list[Race]:
        """Search for races that depend on a timeout, for the verdicts that have no race yet.

        The main search lets all timeouts expire. Here, the longest timeout takes ten ticks.  A
        style with a delay also finds races with timers.
        """
        rules = [rule for member in self.cluster.members for rule in member.program.rules]
        timed = [rule for rule in rules if mentions(rule, ir.Now)]
        left = sorted(self.wanted.keys() - {race.collection for race in known})
        if not left or not (timed or any(style.delay for style in styles)):
            return []
        longest = (
            max(number_magnitudes(timed), default=0)
            or max(number_magnitudes(rules), default=0)
            or 10
        )
        verdicts = [(self.verdicts[name], self.wanted[name]) for name in left]
        search = RaceSearch(
            self.full_cluster,
            self.cluster,
            verdicts,
            self.failures,
            lambda tenths: tenths * longest / 10,
        )
        return search.find_timeout_races(ticks, styles)

    def _refutation(
        self, space: StateSpace, ends: Endings, inserts: Sequence[Insert], name: str
    ) -> Counterexample | None:
        verdict = self.verdicts[name]
        wanted = self.wanted[name]
        if verdict.word in ONE_OUTCOME:
            is_ordered = verdict.word == "ordered"
            groups = group_by_fifo_order(space, ends.outcomes) if is_ordered else [ends.outcomes]
            for group in groups:
                if (
                    witness := find_counterexample_among(space, group, inserts, wanted)
                ) is not None:
                    differing = (
                        difference
                        for difference in witness.differences
                        if (difference.node, difference.collection) in wanted
                    )
                    first = next(differing)
                    return _describe_counterexample(
                        replace(witness.restricted_to_node(first.node), differences=(first,))
                    )
        if verdict.word in AGREEMENT and not verdict.own and self._has_roster(wanted):
            nodes = tuple(
                node
                for node in self.cluster.nodes
                for wanted_node, _ in wanted
                if wanted_node == node
            )
            collection = next(iter(wanted))[1]
            compared = compare_replicas(space, ends, [ConvergedCollection(collection, nodes)])
            for difference, outcome in compared.apart:
                schedule = schedule_of(space, space.moves_to_state(outcome.state))
                return Counterexample((Schedule(schedule.arrival_texts, str(difference)),))
        return None

    def _has_roster(self, wanted: frozenset[NodeCollection]) -> bool:
        """Return whether a program has a roster.  If not, its nodes know nothing of each other."""
        return any(
            collection.kind == "roster"
            for node, _ in wanted
            for collection in self.cluster.member(node).program.collections
        )


@dataclass
class ExperimentPlan:
    """The experiments to run, and the collections that depend on too many rules to be explored."""

    experiments: list[Experiment] = field(default_factory=list)
    too_large: set[str] = field(default_factory=set)

    def run(self, states: int) -> dict[str, Counterexample]:
        """Return the runs that end differently, by collection."""
        found: dict[str, Counterexample] = {}
        for number, experiment in enumerate(self.experiments):
            states -= experiment.run(states // (len(self.experiments) - number), found)
        return found

    def find_races(self, known: Sequence[Race], ticks: int) -> list[Race]:
        """Return the races of flagged verdicts: first those without faults, then those with."""
        found = [*known]
        for number, experiment in enumerate(self.experiments):
            verdicts = [
                (experiment.verdicts[name], places) for name, places in experiment.wanted.items()
            ]
            search = RaceSearch(
                experiment.full_cluster, experiment.cluster, verdicts, experiment.failures
            )
            share = ticks // (len(self.experiments) - number)
            found += search.find_races(found, share)
            found += experiment.find_timeout_races(found, share // 3)
            ticks -= min(search.ticks, share)
        return sorted(found, key=lambda race: race.has_faults)


def _plan_experiments(
    verdicts: Sequence[Verdict], clusters: Sequence[SimulatedCluster], failures: TickFailures
) -> ExperimentPlan:
    """Plan the experiments, the smallest first.

    Verdicts that depend on the same inputs share one experiment.
    """
    plan = ExperimentPlan()
    for cluster in clusters:
        left = RULES
        dependencies = Dependencies(cluster)
        inputs = {
            (member.node, collection.name) for member, collection in external_collections(cluster)
        }
        groups: dict[frozenset[NodeCollection], dict[str, frozenset[NodeCollection]]] = {}
        needed: dict[frozenset[NodeCollection], frozenset[NodeCollection]] = {}
        for verdict in verdicts:
            wanted = _verdict_collections(verdict, cluster)
            reached = _needed_collections(verdict, cluster, dependencies)
            key = reached & inputs
            groups.setdefault(key, {})[verdict.collection] = wanted
            needed[key] = needed.get(key, frozenset()) | reached
        for key in sorted(groups, key=lambda key: dependencies.count_rules(needed[key])):
            left -= dependencies.count_rules(needed[key])
            if left < 0:
                plan.too_large |= groups[key].keys()
                continue
            part = slice_cluster(cluster, needed[key])
            if can_satisfy_assumptions(part):
                plan.experiments.append(
                    Experiment(
                        cluster,
                        part,
                        groups[key],
                        {verdict.collection: verdict for verdict in verdicts},
                        failures,
                    )
                )
    return plan


def _verdict_collections(verdict: Verdict, cluster: SimulatedCluster) -> frozenset[NodeCollection]:
    """Return the collections that a verdict is about: one for each node of its role."""
    name = verdict.collection.removeprefix(f"{verdict.role}.")
    if verdict.kind == "channel" and verdict.word == FLAGGED:
        channels = (collection for _, collection in cluster.collections("channel"))
        return channel_receivers(
            {
                channel.wire or channel.name
                for channel in channels
                if name in (channel.name, channel.wire)
            },
            cluster,
        )
    return frozenset(
        (member.node, name)
        for member in cluster.members
        if name == verdict.collection or member.node.startswith(f"{verdict.role}-")
    )


def _clusters_to_explore(part: Part) -> list[SimulatedCluster]:
    """Return the clusters to explore: the target, and a single program also as two nodes."""
    clusters = [cluster_of_target(part.target)]
    if part.target.cluster is None and part.sends:
        clusters.append(cluster_of_target(part.target, PAIR))
    return clusters


def _runnable_target(target: Checkable) -> Target | None:
    """Return `target` in a form that can run, or None if it cannot run.

    For example, the Python code of its functions may be unavailable.
    """
    if isinstance(target, (str, Path)):
        target = load(str(target))
    if not isinstance(target, Target):
        found = load_for_analysis(target)
        for program, externals in found.programs:
            if externals is None and (program.functions or program.lattices):
                return None
        programs = tuple(
            Compiled(program, externals or Externals()) for program, externals in found.programs
        )
        cluster = as_deployment(target) if isinstance(found.data, ir.Deployment) else None
        target = Target(TargetSpec(found.data.name), programs, cluster)
    runs = target.cluster is not None or (
        len(target.programs) == 1 and target.programs[0].program.notation != "dedalus"
    )
    return target if runs else None


def _describe_race(race: Race, point: str = "") -> Counterexample:
    found = replace(
        _describe_counterexample(race.witness), reading=race.readings.get(point, RunDescription())
    )
    return replace(found, collection=race.collection, shares_an_id=race.shares_an_id)


def _describe_counterexample(witness: RaceCounterexample) -> Counterexample:
    """Return a witness with one difference as text."""
    (difference,) = witness.differences
    first, second = (
        ", ".join(row_text(difference.collection, row) for row in rows)
        for rows in (difference.first, difference.second)
    )
    runs = ((witness.first, first, second), (witness.second, second, first))
    return Counterexample(
        tuple(
            Schedule(run.arrival_texts, _describe_ending(run, difference.node, *rows))
            for run, *rows in runs
        ),
        inputs=witness.first.input_texts(witness.inserts),
    )


def _describe_ending(run: TickSchedule, node: str, own: str, others: str) -> str:
    """Describe how a run ends.  Only this run has the rows `own`; only the other has `others`."""
    ends = [f"{reason} stops at a key conflict" for reason in run.stopped]
    if node not in run.stopped:
        ends.append(f"{node} has {own}" if own else f"{node} lacks {others}")
    return ", and ".join(ends)
