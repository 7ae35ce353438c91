"""Finds races: two runs of the same inputs after which a flagged collection differs.

The search makes up small inputs, and follows a few schedules of each.  Some inputs are random, and
others are built to reach the rules behind a limit.  If two runs end differently, the search drops
the rows and steps that are not needed, and replays both runs.  Its work is bounded by a number of
ticks and all its choices are seeded, so a program always gets the same report.

A race needs a difference that lasts or that leaves the node.  A scratch whose rows last for one
tick counts only if it has a verdict itself.  After the last tick that is shown, timers go on firing
and their messages arrive in time.

Some inputs of the search are random.  Others are chosen to cross the thresholds in the rules: a
very large or a negative number, or up to 20 rows, so that a count passes its threshold.  The search
also fires timers after each row, and lets a node hear nothing for longer than its timeout.
"""

import random
from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import cache, cached_property, partial
from itertools import chain, islice

from bloomish import ir
from bloomish.analysis.check_result import Point, RunDescription, Verdict
from bloomish.analysis.points_of_order import PointKind
from bloomish.ir.graph_searches import reachable_from
from bloomish.ir.memoization import once_per_program
from bloomish.ir.value_order import order_key
from bloomish.ir.walk import atoms_of, mentions
from bloomish.runtime.simulation.explore.assumption_checks import (
    drop_duplicate_keys,
    has_failed,
    keeps_assumptions,
)
from bloomish.runtime.simulation.explore.counterexamples import (
    OutcomeDifference,
    RaceCounterexample,
    find_counterexample_among,
)
from bloomish.runtime.simulation.explore.final_states import ExploredOutcome
from bloomish.runtime.simulation.explore.node_states import (
    Clock,
    ExploredNodes,
    cluster_timers,
    explored_nodes,
)
from bloomish.runtime.simulation.explore.race_diagnosis import (
    Time,
    confirmed_warning,
    contrast_runs,
    diagnose_race,
    have_same_key,
    loses_a_row,
    rows_taking_free_keys,
)
from bloomish.runtime.simulation.explore.schedule_replay import (
    ReplayedRun,
    replay_schedule,
    replay_schedules,
)
from bloomish.runtime.simulation.explore.schedule_shrinking import shrink_schedules
from bloomish.runtime.simulation.explore.single_schedule_runs import (
    LONGEST_DELAY,
    NO_FAULTS,
    ScheduleWalker,
    WalkFaults,
    WalkStyle,
    comparable_rows,
    has_a_time,
)
from bloomish.runtime.simulation.explore.tick_failures import TickFailures
from bloomish.runtime.simulation.random.delta_debugging import shrink_failing_input
from bloomish.runtime.simulation.world.program_slicing import Dependencies, NodeCollection
from bloomish.runtime.simulation.world.rare_rule_inputs import InputVariations
from bloomish.runtime.simulation.world.simulated_cluster import SimulatedCluster
from bloomish.runtime.simulation.world.workload import (
    Insert,
    colliding_inserts,
    end_of_input_inserts,
    shares_an_id,
    with_unique_ids,
)

TIDY = (
    WalkStyle("oldest"),
    WalkStyle("overtaking"),
    WalkStyle("newest"),
    WalkStyle("any"),
    WalkStyle("oldest", is_impatient=True),
    WalkStyle("oldest", 1.0),
    WalkStyle("any", 0.5),
)
NOISY = (
    WalkStyle("oldest", is_twice=True),
    WalkStyle("any", hurry=1.0),
    WalkStyle("any", noise=0.3, hurry=0.3),
    WalkStyle("any", share=0.5, noise=0.5, hurry=0.5),
)
CONTRARY = (WalkStyle("oldest"), WalkStyle("newest"), WalkStyle("any"), WalkStyle("oldest", 1.0))
"""The few schedule styles that are tried on the larger inputs that `InputVariations` builds."""
SILENCE = 12
"""The ticks for which a node hears nothing, to let a timeout of ten ticks pass."""
SILENT = (WalkStyle("oldest", silence=0), WalkStyle("oldest", silence=SILENCE))
DELAYED = (WalkStyle("oldest"), WalkStyle("oldest", delay=SILENCE))
"""Two pairs of styles in which all rows arrive in one order, and only the time differs."""
SIZES = (2, 4, 6, 3, 8)
"""How many rows each random input has. The search cycles through these sizes."""
INPUTS = 40
"""The most random inputs that one search tries."""
MOVES_PER_TICK = 8
"""This many moves with cached ticks take about as long as one new tick."""
SPARE = 300
"""The extra ticks that a search may take beyond its limit, to shrink the races that it has found.
"""
DELIVERY = (PointKind.SENT_ONCE.value, PointKind.FORGOTTEN.value)
"""The kinds of points of order that only a fault can show."""
OF_ONE_TICK = (*DELIVERY, PointKind.DELETE_RACE.value, PointKind.OVERWRITE.value)
"""The kinds of points of order that a run shows only if it has the tick in which they happen."""


@dataclass(frozen=True, slots=True)
class Race:
    """Two replayed runs, the flagged collection that differs, and the points of order they show."""

    collection: str
    witness: RaceCounterexample
    points: tuple[str, ...]
    has_faults: bool
    """Whether a message is lost, or a node crashes."""
    shares_an_id: bool = False
    """Whether the race needs two different requests with one id."""
    readings: Mapping[str, RunDescription] = field(default_factory=dict, compare=False)
    """What the runs say about each of the `points`.  The key "" is for the collection."""

    @property
    def title(self) -> str:
        return self.collection + (f": {', '.join(self.points)}" if self.points else "")

    @property
    def length(self) -> int:
        return len(self.witness.first.ticks) + len(self.witness.second.ticks)


@dataclass(frozen=True, slots=True)
class RaceTrial:
    """An input, and how to run it."""

    inserts: Sequence[Insert]
    styles: Sequence[WalkStyle] = TIDY
    faults: WalkFaults = NO_FAULTS
    seed: int = 0
    is_doubled: bool = False
    """Whether the clients insert each of their rows twice."""


@dataclass(frozen=True, slots=True)
class TrialRuns:
    """Some runs of one input."""

    trial: RaceTrial
    walker: ScheduleWalker
    inserts: Sequence[Insert]
    ends: Sequence[ExploredOutcome]

    def witness(self, wanted: frozenset[NodeCollection]) -> RaceCounterexample | None:
        """Return the simplest two runs after which one of these collections differs, if any."""
        parts = [comparable_rows(end.content, wanted) for end in self.ends]
        for number, end in enumerate(self.ends):
            if parts[number] != parts[0]:
                for ends in ([self.ends[0], end], self.ends[: number + 1]):
                    found = find_counterexample_among(self.walker.space, ends, self.inserts, wanted)
                    # Two runs may differ only in how often they show a row.
                    if found and any(
                        (one.node, one.collection) in wanted for one in found.differences
                    ):
                        return found
        return None

    def stays_fixed_after_runs(
        self, witness: RaceCounterexample, differing: NodeCollection
    ) -> bool:
        """Return whether a collection stays as it is after both runs of a witness."""
        contents = (witness.first.content, witness.second.content)
        ends = (end for end in self.ends if any(end.content is content for content in contents))
        return all(self.walker.keeps_rows(end, [differing]) for end in ends)


@dataclass(frozen=True, slots=True)
class RaceGoal:
    """A collection that two runs should tell apart, and the points of order that may cause that."""

    collection: str
    wanted: frozenset[NodeCollection]
    points: tuple[Point, ...]
    faults: WalkFaults = NO_FAULTS
    needs_a_point: bool = False
    """Whether a race only counts if it shows one of the points."""


def exponential_clock(ticks: int) -> float:
    """Return the clock after `ticks` ticks. It grows exponentially, so short runs see timeouts."""
    return float(ticks + 2 ** min(ticks, LONGEST_DELAY))


def point_nodes_and_heads(
    point: Point, cluster: SimulatedCluster
) -> Iterator[tuple[str, ir.Collection]]:
    """Yield each node that runs the rule of a point of order, with the head of the rule."""
    of_role = [member for member in cluster.members if member.node.startswith(f"{point.role}-")]
    for member in of_role or cluster.members:
        heads = {rule.head for rule in member.program.rules if rule.name == point.rule}
        yield from (
            (member.node, collection)
            for collection in member.program.collections
            if collection.name in heads
        )


def channel_receivers(
    wires: Collection[str], cluster: SimulatedCluster
) -> frozenset[NodeCollection]:
    """Return the channels with these wire names, at all nodes."""
    channels = cluster.collections("channel")
    return frozenset(
        (member.node, collection.name)
        for member, collection in channels
        if (collection.wire or collection.name) in wires
    )


class RaceSearch:
    """Searches for races in `part`, and replays them in `full_cluster`.

    `part` is the cluster with only the rules on which the verdicts depend.
    """

    def __init__(
        self,
        full_cluster: SimulatedCluster,
        part: SimulatedCluster,
        verdicts: Sequence[tuple[Verdict, frozenset[NodeCollection]]],
        failures: TickFailures,
        clock: Clock = exponential_clock,
    ) -> None:
        self.full_cluster = full_cluster
        self.part = part
        self._clock = clock
        self._failures = failures
        self._of_verdicts = [
            RaceGoal(
                verdict.collection,
                wanted,
                tuple(point for point in verdict.points if not point.guards),
            )
            for verdict, wanted in verdicts
        ]
        points = {point.id: point for goal in self._of_verdicts for point in goal.points}
        self._key_races = [
            point for point in points.values() if point.kind == PointKind.KEY_RACE.value
        ]
        self._points = points
        self.judged = {place for goal in self._of_verdicts for place in goal.wanted}
        of_rules = {
            id: self._search_goal(point)
            for id, point in points.items()
            if point.kind not in DELIVERY
        }
        self._watched = self.judged.union(*(goal.wanted for goal in of_rules.values()))
        self.nodes = self._observe_goal_collections(explored_nodes(part, clock=clock))
        self._passing = {(node.name, name) for node in self.nodes[0] for name in node.passing}
        self._of_points = {id: self._lasting_goal(goal) for id, goal in of_rules.items()}
        self._without = cache(self._nodes_lacking_point_rule)
        self._moves = 0

    @property
    def ticks(self) -> int:
        """The work done so far, in ticks.  Cached moves count as fractions of a tick."""
        return sum(node.ticks for node in self.nodes[0]) + self._moves // MOVES_PER_TICK

    def find_races(self, known: Sequence[Race], ticks: int) -> list[Race]:
        """Return races that are not `known` yet.

        A verdict can have one race without faults, and one with the faults that its points of order
        warn of.  If a verdict has a race, some of the remaining ticks are spent on its points of
        order that no race has shown yet.
        """
        done = {(race.collection, race.has_faults) for race in known}
        unordered = [
            goal
            for goal in self._of_verdicts
            if (goal.collection, False) not in done
            and (not goal.points or any(point.kind not in DELIVERY for point in goal.points))
        ]
        lossy = [
            replace(goal, faults=faults, needs_a_point=True)
            for goal in self._of_verdicts
            if (goal.collection, True) not in done
            and (faults := self._faults_for_goal(goal)) != NO_FAULTS
        ]
        found = [
            *self._search_goals(unordered, ticks * 2 // 3 if lossy else ticks, with_variations=True)
        ]
        found += self._search_goals(lossy, max(ticks // 3, ticks - self.ticks))
        found = self._attribute_to_points(found, known, min(ticks // 6, ticks - self.ticks))
        racy = {race.collection for race in (*known, *found)}
        shown = {id for race in (*known, *found) for id in race.points}
        suspects = (
            point.id
            for goal in self._of_verdicts
            if goal.collection in racy
            for point in goal.points
        )
        open_ = [id for id in dict.fromkeys(suspects) if id in self._of_points.keys() - shown]
        goals = [self._of_points[id] for id in open_]
        return [*found, *self._search_goals(goals, min(ticks // 3, ticks - self.ticks))]

    def races_shown_by(
        self, runs: TrialRuns, points: Sequence[Point], known: Sequence[Race]
    ) -> list[Race]:
        """Return the races that some runs show of these points, unless they are `known`."""
        found: list[Race] = []
        done = {(race.collection, race.has_faults) for race in known}
        is_lossy = any(point.kind in DELIVERY for point in points)
        for goal in self._of_verdicts:
            own = tuple(point for point in goal.points if point in points)
            if own and (goal.collection, is_lossy) not in done and runs.witness(goal.wanted):
                goal = replace(goal, points=own, needs_a_point=True)
                found += filter(None, [self._confirm_race(goal, runs)])
        shown = {id for race in (*known, *found) for id in race.points}
        for point in points:
            if point.id not in self._of_points.keys() - shown:
                continue
            goal = self._of_points[point.id]
            if runs.witness(goal.wanted):
                found += filter(None, [self._confirm_race(goal, runs)])
        return found

    def count_walker_work(self, walker: ScheduleWalker, inserts: Sequence[Insert]) -> None:
        """Count the work of a walker, and keep the failures that it has met."""
        self._moves += walker.space.steps
        self._failures.collect_failures(walker.space, inserts)

    def _attribute_to_points(
        self, races: Sequence[Race], known: Sequence[Race], ticks: int
    ) -> list[Race]:
        """Replace each race that shows no point of order by a race that shows one.

        Keep the old race if the new one is more than about twice as long, or if other races show
        all points of its collection.
        """
        bare = {race.collection: race.length for race in races if not race.points}
        names = {goal.collection for goal in self._of_verdicts}
        shown = {id for race in (*known, *races) if race.collection in names for id in race.points}
        goals = (
            goal
            for goal in self._of_verdicts
            if goal.collection in bare and {point.id for point in goal.points} - shown
        )
        found = self._search_goals([replace(goal, needs_a_point=True) for goal in goals], ticks)
        better = {
            race.collection: race for race in found if race.length <= 2 * bare[race.collection] + 2
        }
        return [race if race.points else better.get(race.collection, race) for race in races]

    def find_timeout_races(self, ticks: int, styles: Sequence[WalkStyle]) -> list[Race]:
        """Return races between a run without delays, and a run in which timeouts expire."""
        inputs = (colliding_inserts(self.part, seed, size) for seed, size in enumerate(SIZES))
        trials = (
            RaceTrial(inserts, styles)
            for inserts in chain([InputVariations(self.part).varied_inserts()], inputs)
        )
        return [*self._run_trials([*self._of_verdicts], trials, ticks)]

    def _search_goal(self, point: Point) -> RaceGoal:
        """Return a search goal: two runs in which the rule of `point` derives different rows."""
        heads = list(point_nodes_and_heads(point, self.part))
        wanted = channel_receivers(
            {
                collection.wire or collection.name
                for _, collection in heads
                if collection.kind == "channel"
            },
            self.part,
        )
        wanted = wanted or frozenset((node, head.name) for node, head in heads)
        return RaceGoal(point.entry[-1].collection, wanted, (point,), needs_a_point=True)

    def _lasting_goal(self, goal: RaceGoal) -> RaceGoal:
        """Return a goal whose difference lasts.

        Nobody sees a scratch that has its rows for one tick, so a verdict's collection must differ.
        """
        if not (goal.wanted & self._passing) - self.judged:
            return goal
        affected = (
            verdict_goal.wanted
            for verdict_goal in self._of_verdicts
            if goal.points[0] in verdict_goal.points
        )
        return replace(goal, wanted=frozenset[NodeCollection]().union(*affected))

    def _faults_for_goal(self, goal: RaceGoal) -> WalkFaults:
        def heads(kind: PointKind) -> Iterator[tuple[str, ir.Collection]]:
            points = (point for point in goal.points if point.kind == kind.value)
            return (
                head for point in points for head in point_nodes_and_heads(point, self.full_cluster)
            )

        # A lost message can make nodes differ only if there are several nodes.  A sender that
        # repeats its message must also crash for the message to be lost.
        sent_once = list(heads(PointKind.SENT_ONCE)) if len(self.part.members) > 1 else []
        repeating = {node.name for node in self.nodes[0] if node.has_standing_sends}
        return WalkFaults(
            frozenset(head.wire or head.name for _, head in sent_once),
            frozenset(node for node, _ in heads(PointKind.FORGOTTEN))
            | {node for node, _ in sent_once if node in repeating},
        )

    def _search_goals(
        self, goals: Sequence[RaceGoal], ticks: int, with_variations: bool = False
    ) -> Iterator[Race]:
        """Yield at most one race for each goal."""
        limit = self.ticks + ticks
        left = list(goals)

        def draw_trials() -> Iterator[RaceTrial]:
            for seed in range(INPUTS):
                # A key race that is still open may need two requests with one id.
                only_keys = all(point in self._key_races for goal in left for point in goal.points)
                shares_ids = seed % 4 == 3 or (only_keys and not with_variations)
                inserts = colliding_inserts(self.part, seed, SIZES[seed % len(SIZES)], shares_ids)
                # Two different orders explain a race better than a duplicated message, so the first
                # trials have no duplicates.
                is_early = seed < len(SIZES) and limit - self.ticks > ticks * 2 // 3
                styles = TIDY if is_early else TIDY + NOISY
                is_doubled = seed > len(SIZES) and seed % 4 == 2
                yield RaceTrial(inserts, styles, left[seed % len(left)].faults, seed, is_doubled)

        trials = draw_trials()
        if with_variations:
            varied = self._varied_trials(left, ticks // 2)
            trials = chain(islice(trials, len(SIZES)), varied, trials)
        return self._run_trials(left, trials, limit)

    def _varied_trials(self, goals: Sequence[RaceGoal], ticks: int) -> Iterator[RaceTrial]:
        """Grow an input until the goals' collections get rows, then yield a trial per variation."""
        limit = self.ticks + ticks
        variations = InputVariations(self.part)
        wanted = {name for goal in goals for _, name in goal.wanted}

        def filled_by(inserts: Sequence[Insert]) -> set[str]:
            return self._run_trial(RaceTrial(inserts, TIDY[:1])).walker.filled_collections()

        filled = filled_by(variations.varied_inserts())
        for variation in variations:
            if wanted <= filled or self.ticks >= limit - ticks // 3:
                break
            if (more := filled_by(variations.varied_inserts(variation))) > filled:
                filled = more
                variations.adopt_variation(variation)
        varied = [variations.varied_inserts(), *map(variations.varied_inserts, variations)]
        for inserts in dict.fromkeys(map(tuple, varied)):
            if self.ticks < limit:
                yield RaceTrial(inserts, CONTRARY)

    def _run_trials(
        self, left: list[RaceGoal], trials: Iterator[RaceTrial], limit: int
    ) -> Iterator[Race]:
        """Yield the races that some trials show, and take their goals out of `left`."""
        while left and self.ticks < limit and (trial := next(trials, None)):
            is_last = len(left) == 1 and not left[0].needs_a_point
            runs = small = self._run_trial(trial, left[0].wanted if is_last else frozenset())
            for goal in [goal for goal in left if goal.faults == trial.faults]:
                if not self._meets_goal(goal, runs):
                    continue
                if small is runs or not self._meets_goal(goal, small):
                    small = self._shrink_input(runs, goal, limit + SPARE)
                race = self._confirm_race(goal, small)
                if race is None and small is not runs:
                    race = self._confirm_race(goal, runs)
                if race is not None:
                    left.remove(goal)
                    yield race

    def _meets_goal(self, goal: RaceGoal, runs: TrialRuns) -> bool:
        """Return whether two of the `runs` differ in the way that `goal` requires."""
        differ = runs.witness(goal.wanted) is not None
        return differ and not (goal.needs_a_point and self._draft_race(goal, runs) is None)

    def _run_trial(
        self, trial: RaceTrial, wanted: frozenset[NodeCollection] = frozenset()
    ) -> TrialRuns:
        """Run a trial, and return the quiescent runs that satisfy the program's assumptions.

        No more styles are tried once two runs differ in a `wanted` collection, and no node stops.
        """
        inserts = drop_duplicate_keys(self.part, trial.inserts)
        inserts += end_of_input_inserts(self.part, inserts, 0)
        walker = ScheduleWalker(self.part, inserts, self.nodes, self.judged, trial.is_doubled)
        space = walker.space
        chance = random.Random(trial.seed)
        ends = []
        for number, style in enumerate(filter(walker.is_style_useful, trial.styles)):
            end = walker.walk_schedule(style, trial.faults if number else NO_FAULTS, chance)
            if end is None:
                break  # the other schedules would hardly become quiescent either
            if not has_failed(end) and keeps_assumptions(space, end):
                ends.append(end)
                pair = (ends[0], end)
                if wanted and not any(
                    space.stopped_nodes(space.states[outcome.state]) for outcome in pair
                ):
                    if comparable_rows(end.content, wanted) != comparable_rows(
                        ends[0].content, wanted
                    ):
                        break
        self.count_walker_work(walker, inserts)
        ends.sort(key=lambda end: len(space.stopped_nodes(space.states[end.state])))
        return TrialRuns(trial, walker, inserts, ends)

    def _shrink_input(self, runs: TrialRuns, goal: RaceGoal, limit: int) -> TrialRuns:
        """Shrink the input to few rows, each inserted once, as long as its runs still differ."""
        found = [runs]

        def differ(trial: RaceTrial) -> bool:
            if self.ticks >= limit:
                return False
            tried = self._run_trial(trial, goal.wanted)
            if self._meets_goal(goal, tried):
                found.append(tried)
            return found[-1] is tried

        if runs.trial.is_doubled:
            differ(replace(runs.trial, is_doubled=False))
        trial = found[-1].trial
        shrink_failing_input(
            drop_duplicate_keys(self.part, trial.inserts),
            lambda inserts: differ(replace(trial, inserts=inserts)),
        )
        trial = found[-1].trial
        if (apart := with_unique_ids(self.part, trial.inserts)) != [*trial.inserts]:
            tried = self._run_trial(replace(trial, inserts=apart), goal.wanted)
            found += [tried] * self._meets_goal(goal, tried)
        return found[-1]

    @cached_property
    def reference_nodes(self) -> ExploredNodes:
        """The nodes of the whole program, on the reference evaluator."""
        return self._observe_goal_collections(
            explored_nodes(self.full_cluster, evaluator="reference", clock=self._clock)
        )

    @cached_property
    def _nodes_without_timeouts(self) -> ExploredNodes:
        """The nodes of the search, with a clock that rises too slowly for any timeout."""
        return self._observe_goal_collections(
            explored_nodes(self.part, clock=lambda ticks: ticks / 1e6)
        )

    def _observe_goal_collections(self, known: ExploredNodes) -> ExploredNodes:
        """Let the outcomes of new nodes include the collections of all goals.  Return the nodes."""
        for name, collection in sorted(self._watched):
            next(node for node in known[0] if node.name == name).observe_collection(collection)
        return known

    def _confirm_race(self, goal: RaceGoal, runs: TrialRuns) -> Race | None:
        """Return the race of a goal with its shortest runs, if these differ for good."""
        if (race := self._draft_race(goal, runs)) is None:
            return None
        (difference,) = race.witness.differences
        if not runs.stays_fixed_after_runs(race.witness, (difference.node, difference.collection)):
            return None
        race = self._minimize_race(goal, race)
        if goal.needs_a_point and not race.points:
            return None
        witness = race.witness
        taken = {
            (tick.node, *message)
            for tick in (*witness.first.ticks, *witness.second.ticks)
            for message in tick.taken
        }
        needed = [
            insert
            for insert in runs.inserts
            if (insert.node, insert.collection, *insert.rows) in taken
        ]
        return replace(race, shares_an_id=shares_an_id(self.part, needed))

    def _minimize_race(self, goal: RaceGoal, race: Race) -> Race:
        """Return a race with only the steps that it needs, as a report shows them.

        The shorter runs have the same difference, and still show one of the points of order.
        """
        (difference,) = race.witness.differences
        inserts = race.witness.inserts
        cut = race.witness.restricted_to_node(difference.node, with_inputs=True)
        schedules = [cut.first, cut.second]
        is_alone = len(goal.points) == 1
        stops = [difference.node in schedule.stopped for schedule in schedules]

        def shown(runs: Sequence[ReplayedRun]) -> Iterator[Point]:
            own = (point for point in goal.points if point.id in race.points)
            return (point for point in own if self._shows_point(point, runs[0], runs[1], is_alone))

        def differ(runs: Sequence[ReplayedRun]) -> bool:
            is_stopped = [difference.node in run.stopped for run in runs]
            return is_stopped == stops and _reproduces_difference(difference, *runs)

        full_runs = replay_schedules(self.nodes, inserts, schedules)
        has_point = full_runs is not None and any(shown(full_runs))
        shortest = shrink_schedules(
            self.nodes,
            inserts,
            schedules,
            lambda runs: differ(runs) and (not has_point or any(shown(runs))),
        )
        for candidates in (shortest, schedules):
            if (
                runs := replay_schedules(self.reference_nodes, inserts, candidates)
            ) is None or not differ(runs):
                continue
            witness = RaceCounterexample(inserts, candidates[0], candidates[1], (difference,))
            points = race.points
            if not has_point:  # the deletion or the fault is in a tick that the report leaves out
                gone = {point.id for point in goal.points if point.kind in OF_ONE_TICK}
                points = tuple(id for id in points if id not in gone)
            elif candidates is shortest:
                points = tuple(
                    point.id for point in shown(runs) if self._is_needed_for_race(point, witness)
                )
                if not points:
                    continue
            for run, part in zip(
                runs, replay_schedules(self.nodes, inserts, candidates) or runs, strict=True
            ):
                run.hurried &= part.hurried  # rules that do not matter here may keep a node busy
            is_hurried = any(run.hurried for run in runs)
            timed = self._clock_dependent_nodes((difference.node, difference.collection))
            first, second = (
                run.brief_schedule(schedule, is_hurried, timed)
                for run, schedule in zip(runs, candidates, strict=True)
            )
            if (
                first.arrival_texts == second.arrival_texts
            ):  # then only the idle ticks tell the runs apart
                first, second = (
                    run.brief_schedule(schedule, True, timed)
                    for run, schedule in zip(runs, candidates, strict=True)
                )
            time = self._clock_dependence(witness) if timed else ""
            witness = replace(witness, first=first, second=second).restricted_to_node(
                difference.node, True
            )
            ticks = (*witness.first.ticks, *witness.second.ticks)
            if not any(tick.lost or tick.crash for tick in ticks):  # no fault was needed after all
                faulty = {point.id for point in goal.points if point.kind in DELIVERY}
                points = tuple(id for id in points if id not in faulty)
            return self._diagnose_race(replace(race, witness=witness, points=points), runs, time)
        uncut = replay_schedules(
            self.reference_nodes, inserts, (race.witness.first, race.witness.second)
        )
        assert uncut is not None
        is_timed = self._clock_dependent_nodes((difference.node, difference.collection))
        return self._diagnose_race(
            replace(race, witness=cut),
            uncut,
            self._clock_dependence(race.witness) if is_timed else "",
        )

    def _clock_dependence(self, witness: RaceCounterexample) -> Time:
        """Return how two runs depend on the clock, by replaying them without any timeout."""
        (difference,) = witness.differences
        schedules = (witness.first, witness.second)
        has_times = any(map(has_a_time, difference.first + difference.second))

        def effects(nodes: ExploredNodes) -> list[object] | None:
            if (runs := replay_schedules(nodes, witness.inserts, schedules)) is None:
                return None
            ends = (run.end(difference.node, difference.collection) for run in runs)
            sent = ([*map(len, run.sent.values())] for run in runs)
            return [*(map(len, ends) if has_times else ends), *sent]

        patient = effects(self._nodes_without_timeouts)
        # A message with a time in it is another message under another clock.
        is_stamped = any(
            has_a_time(tick.taken) for schedule in schedules for tick in schedule.ticks
        )
        if patient != effects(self.nodes) and not (patient is None and is_stamped):
            return "timeout"
        return "stamp" if has_times else ""

    def _diagnose_race(self, race: Race, runs: Sequence[ReplayedRun], time: Time) -> Race:
        """Return a race with what its runs say about its collection, and about each point."""
        schedules = (race.witness.first, race.witness.second)
        (difference,) = race.witness.differences
        timers = {
            (self.full_cluster.nodes[index], name)
            for index, name, _ in cluster_timers(self.full_cluster)
        }
        readings = {"": diagnose_race(contrast_runs(schedules, difference.node, timers, time))}
        for id in race.points:
            point = self._points[id]
            heads = [*point_nodes_and_heads(point, self.full_cluster)]
            busy = [tick.node for tick in schedules[0].ticks if tick.node in dict(heads)]
            found = contrast_runs(schedules, (difference.node, *busy)[-1], timers, time)
            readings[point.id] = diagnose_race(found, point, confirmed_warning(point, heads, runs))
        return replace(race, readings=readings)

    def _clock_dependent_nodes(self, place: NodeCollection) -> set[str]:
        """Return the nodes whose clocks a collection depends on."""
        names = {name for _, name in Dependencies(self.part).transitive_dependencies([place])}
        return {
            member.node
            for member in self.part.members
            if any(rule.head in names and mentions(rule, ir.Now) for rule in member.program.rules)
        }

    def _draft_race(self, goal: RaceGoal, runs: TrialRuns) -> Race | None:
        """Return the race of a goal with its whole runs, if a replay ends the same way."""
        witness = runs.witness(goal.wanted)
        assert witness is not None
        differences = (
            difference
            for difference in witness.differences
            if (difference.node, difference.collection) in goal.wanted
        )
        difference = min(differences, key=partial(_ticks_to_show_difference, witness))
        first = replay_schedule(self.reference_nodes, runs.inserts, witness.first)
        second = replay_schedule(self.reference_nodes, runs.inserts, witness.second)
        if first is None or second is None:
            return None
        stops_twice = difference.node in {*witness.first.stopped} & {*witness.second.stopped}
        if stops_twice or not _reproduces_difference(difference, first, second):
            return None
        narrowed = replace(witness, differences=(difference,))
        is_alone = len(goal.points) == 1 and not goal.needs_a_point
        shown = tuple(
            point.id
            for point in goal.points
            if self._shows_point(point, first, second, is_alone)
            and self._is_needed_for_race(point, narrowed)
        )
        if goal.needs_a_point and not shown:
            return None
        # A conflict in another collection may have rejected a row that this one needs.
        conflicts = (
            point.id for point in self._key_races if self._has_key_conflict(point, first, second)
        )
        shown = shown or tuple(conflicts)
        return Race(goal.collection, narrowed, shown, first.has_faults or second.has_faults)

    def _shows_point(
        self, point: Point, first: ReplayedRun, second: ReplayedRun, is_alone: bool
    ) -> bool:
        """Return whether two runs show the problem that a point of order warns of.

        `is_alone` is true if the verdict on the differing collection has no other point of order.
        """
        runs = first, second
        for node, head in point_nodes_and_heads(point, self.full_cluster):
            wire = head.wire or head.name
            if point.kind == PointKind.KEY_RACE.value:
                has_happened = self._has_key_conflict(point, first, second)
                # If a rule tests with `notin` that a key is new, the first row for the key wins
                # without any conflict.
                if not (first.has_faults or second.has_faults):
                    ends = first.end(node, head.name), second.end(node, head.name)
                    has_happened |= is_alone and ends[0] != ends[1]
                    if not point.rejects and have_same_key(head, ends[0] | ends[1]):
                        firsts = (
                            rows_taking_free_keys(head, run.history(node, head.name))
                            for run in runs
                        )
                        has_happened |= have_same_key(head, frozenset(chain(*firsts)))
            elif point.kind == PointKind.SENT_ONCE.value:
                has_happened = wire in first.lost | second.lost
            elif point.kind == PointKind.FORGOTTEN.value:
                has_happened = node in first.crashed | second.crashed
            elif first.has_faults or second.has_faults:
                has_happened = False  # the fault explains the difference
            elif (node, head.name) in self._passing:
                has_happened = first.end(node, head.name) != second.end(node, head.name)
            elif head.kind == "channel":
                has_happened = first.messages_sent_on(node, wire) != second.messages_sent_on(
                    node, wire
                )
            else:
                in_first, in_second = (
                    (run.end(node, head.name), run.all_row_keys(node, head.name)) for run in runs
                )
                has_happened = in_first != in_second
                program = self.full_cluster.member(node).program
                if point.kind == PointKind.OVERWRITE.value:
                    has_happened &= any(_has_key_competition(node, head, run) for run in runs)
                    # The old row may prevent a new row.
                    reads_it = head.name in feeding_collections(program, point.rule)
                    has_happened |= reads_it and have_same_key(head, in_first[0] | in_second[0])
                # On a cycle, the difference may last only in a table that the rule reads.
                cycle = _cycle_collections(program, point.rule, head.name)
                has_happened |= is_alone and any(
                    first.end(node, name) != second.end(node, name) for name in cycle
                )
                if point.kind == PointKind.DELETE_RACE.value:
                    has_happened &= any(loses_a_row(run.history(node, head.name)) for run in runs)
            if has_happened:
                return True
        return False

    def _is_needed_for_race(self, point: Point, witness: RaceCounterexample) -> bool:
        """Return whether the rule of a point is needed for the difference between two runs.

        This is tested only if other rules fill the same head.  The only rule of a head always
        counts.
        """
        if (nodes := self._without(point)) is None:
            return True
        runs = (
            replay_schedule(nodes, witness.inserts, schedule)
            for schedule in (witness.first, witness.second)
        )
        return not _reproduces_difference(witness.differences[0], *runs)

    def _nodes_lacking_point_rule(self, point: Point) -> ExploredNodes | None:
        """Return nodes that lack the rule of a point, or None if no other rule fills its head."""
        members = {member.node: member for member in self.full_cluster.members}
        for node, head in point_nodes_and_heads(point, self.full_cluster):
            program = members[node].program
            others = tuple(rule for rule in program.rules if rule.name != point.rule)
            if all(rule.head != head.name for rule in others):
                return None
            members[node] = replace(members[node], program=replace(program, rules=others))
        cluster = replace(self.full_cluster, members=tuple(members.values()))
        return self._observe_goal_collections(
            explored_nodes(cluster, evaluator="reference", clock=self._clock)
        )

    def _has_key_conflict(self, point: Point, first: ReplayedRun, second: ReplayedRun) -> bool:
        """Return whether a key conflict in the head of a point's rule has rejected a row.

        Only rows of the collections that feed this rule count.
        """
        return any(
            (node, head.name, name) in first.conflicts | second.conflicts
            for node, head in point_nodes_and_heads(point, self.full_cluster)
            for name in feeding_collections(self.full_cluster.member(node).program, point.rule)
        )


def _reproduces_difference(
    difference: OutcomeDifference, first: ReplayedRun | None, second: ReplayedRun | None
) -> bool:
    """Return whether two runs could be replayed, and end with exactly this difference."""
    if first is None or second is None:
        return False
    in_first, in_second = (
        run.end(difference.node, difference.collection) for run in (first, second)
    )
    found = [set(map(order_key, rows)) for rows in (difference.first, difference.second)]
    return [in_first - in_second, in_second - in_first] == found


def _ticks_to_show_difference(witness: RaceCounterexample, difference: OutcomeDifference) -> int:
    """Count the ticks that a report needs to show a difference."""
    brief = witness.restricted_to_node(difference.node, with_inputs=True)
    return len(brief.first.ticks) + len(brief.second.ticks)


def _has_key_competition(node: str, head: ir.Collection, run: ReplayedRun) -> bool:
    """Return whether two rows have competed for a key of `head`; without a key, if one has gone."""
    ever = run.all_row_keys(node, head.name)
    if not any(column.key for column in head.columns):
        return ever != run.end(node, head.name)
    return have_same_key(head, ever) or any(
        conflict[:2] == (node, head.name) for conflict in run.conflicts
    )


def feeding_collections(program: ir.Program, rule: str, through_tables: bool = True) -> set[str]:
    """Return the collections whose rows can reach a rule without leaving the node."""
    reads = _reads_by_head(program)
    tables = (
        () if through_tables else {one.name for one in program.collections if one.kind == "table"}
    )
    own = (atom.collection for one in program.rules if one.name == rule for atom in atoms_of(one))
    return {*reachable_from(own, lambda name: () if name in tables else reads.get(name, ()))}


@once_per_program
def _reads_by_head(program: ir.Program) -> dict[str, set[str]]:
    """Return what the rules of each collection read, except the rules that send."""
    reads: dict[str, set[str]] = {}
    for rule in program.rules:
        if rule.op != "<~":
            reads.setdefault(rule.head, set()).update(atom.collection for atom in atoms_of(rule))
    return reads


def _cycle_collections(program: ir.Program, rule: str, head: str) -> set[str]:
    """Return the collections that lie on a cycle from `head` back to the body of `rule`."""
    read = feeding_collections(program, rule)
    makers = (source_rule for source_rule in program.rules if source_rule.head in read)
    return {maker.head for maker in makers if head in feeding_collections(program, maker.name)}
