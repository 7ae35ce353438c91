"""Searches ordinary scenarios for the runs that an author fears.

Most races are a mere change of order: two clients write, and either may be last.  This search looks
for worse: a broken invariant, copies that differ, a request that takes effect only in part, two
requests that interfere, and an effect that happens twice.  Its work is bounded by a number of
ticks.

A `Key` in an input promises that no two rows have the same key.  One scenario breaks this promise,
and gives a key a new value.  If it shows a harm, the title ends in "if a `Key` of an input comes
twice".
"""

from collections.abc import Hashable, Iterable, Iterator, Sequence
from dataclasses import replace
from functools import cache
from itertools import combinations
from typing import NamedTuple

from bloomish import ir
from bloomish.analysis.check_result import (
    HARMS,
    Counterexample,
    Fix,
    Harm,
    Point,
    RunDescription,
    Schedule,
)
from bloomish.analysis.coordination.intent.declared_intent import assume_line_text, source_name_of
from bloomish.analysis.points_of_order import CHOOSING, PointKind
from bloomish.checks.ephemeral_collections import is_ephemeral
from bloomish.ir.value_order import order_key
from bloomish.runtime.simulation.explore import anomalies
from bloomish.runtime.simulation.explore.anomalies import Anomaly, ComparisonView
from bloomish.runtime.simulation.explore.assumption_checks import (
    drop_duplicate_keys,
    has_key_conflict,
    is_covered_by_verdicts,
    keeps_assumptions,
)
from bloomish.runtime.simulation.explore.counterexamples import TickSchedule, schedule_of
from bloomish.runtime.simulation.explore.final_states import state_contents
from bloomish.runtime.simulation.explore.race_diagnosis import confirmed_warning
from bloomish.runtime.simulation.explore.race_search import (
    DELIVERY,
    Race,
    RaceSearch,
    RaceTrial,
    TrialRuns,
    feeding_collections,
    point_nodes_and_heads,
)
from bloomish.runtime.simulation.explore.schedule_replay import ReplayedRun, replay_schedules
from bloomish.runtime.simulation.explore.schedule_shrinking import shrink_schedules
from bloomish.runtime.simulation.explore.scripted_runs import (
    ANSWER,
    Script,
    ScriptedDelivery,
    ScriptedRun,
    ScriptWalker,
)
from bloomish.runtime.simulation.world.program_slicing import Dependencies, NodeCollection
from bloomish.runtime.simulation.world.typical_input_scenarios import Scenario, generate_scenarios
from bloomish.runtime.simulation.world.workload import Insert

AT_ONCE = (Script("interleaved"), Script("crossed"), Script("overtaken"), Script("batched"))
OF_COPIES = ("copies differ", "lost message")
MOST_ENDLESS_RUNS = 3
"""The search ends after this many scenarios in a row whose serial run never becomes quiescent."""
Key = tuple[str, str]
"""A kind of anomaly, and its point of order or its subject.  A report has one for each key."""


class FoundAnomaly(NamedTuple):
    """An anomaly, and where it was found."""

    sighting: Anomaly
    scenario: Scenario
    walker: ScriptWalker
    serial: ScriptedRun
    points: tuple[Point, ...]

    @property
    def key(self) -> Key:
        is_of_a_rule = self.points and self.sighting.kind not in (
            "broken invariant",
            "torn request",
        )
        return self.sighting.kind, self.points[0].id if is_of_a_rule else self.sighting.subject

    @property
    def is_interference(self) -> bool:
        return self.sighting.kind == "interference"

    @property
    def weakness(self) -> int:
        """1 if a better example with the same key may follow, else 0."""
        run = self.sighting.runs[0]
        if self.sighting.kind == "torn request":
            return int(bool(run.script.lost))
        return int(self.sighting.kind == "broken invariant" and run is self.serial)


class AnomalySearch:
    """Plays scenarios on the nodes of a `RaceSearch`, whose clock must be `calm`."""

    def __init__(self, search: RaceSearch, points: Sequence[Point]) -> None:
        self._search = search
        self._cluster = search.part
        self._points = points
        declared = {
            (member.node, collection.name): collection
            for member in self._cluster.members
            for collection in member.program.collections
        }
        self._declared = declared
        self._tables = {
            place for place, collection in declared.items() if collection.kind == "table"
        }
        heads = {
            (node, head.name)
            for point in points
            for node, head in point_nodes_and_heads(point, self._cluster)
        }
        stated = [place for place in declared if self._has_stated_intent("copies", *place)]
        compared = (heads & self._tables) | search.judged
        shown = (
            place for place in declared if place in compared and declared[place].kind != "channel"
        )
        ranked = sorted(shown, key=lambda place: place not in self._tables)
        self._view = ComparisonView([*dict.fromkeys((*stated, *ranked))])
        self._stated_copies = [
            (first, second)
            for first, second in combinations(stated, 2)
            if first[1] == second[1] and self._program(first[0]) == self._program(second[0])
        ]
        self._dependencies = Dependencies(self._cluster)
        self._readers = cache(self._points_triggered_by_row)
        self._ways: set[Hashable] = set()
        self._finished: set[tuple[str, frozenset[str]]] = set()
        """Each input, with two collections whose messages have both taken effect for one row."""

    def run(self, ticks: int) -> tuple[list[Harm], list[Race]]:
        """Return the anomalies, the worst first, and the races that their runs show."""
        found: dict[tuple[Key, object], FoundAnomaly] = {}
        endless_runs = 0
        for scenario in generate_scenarios(self._cluster):
            if self._search.ticks >= ticks or endless_runs >= MOST_ENDLESS_RUNS:
                break
            seen = self._search_scenario(scenario)
            endless_runs = endless_runs + 1 if seen is None else 0
            for anomaly in seen or ():
                found.setdefault(
                    (
                        anomaly.key,
                        (anomaly.weakness, _collection_names(anomaly.sighting.parts[:2])),
                    ),
                    anomaly,
                )
        best: dict[Key, FoundAnomaly] = {}
        for anomaly in sorted(found.values(), key=_severity_rank):
            if anomaly.key not in best and self._is_new_anomaly(anomaly, best):
                best[anomaly.key] = self._shrink_scenario(anomaly)
        harms: list[Harm] = []
        races: list[Race] = []
        for anomaly in best.values():
            if harm := self._confirm_anomaly(anomaly):
                harms.append(harm)
                if harm.counterexample.shares_an_id:
                    continue
                ends = [anomaly.serial.end, anomaly.sighting.runs[0].end]
                runs = TrialRuns(
                    RaceTrial(anomaly.walker.rows), anomaly.walker, anomaly.walker.rows, ends
                )
                races += self._search.races_shown_by(runs, anomaly.points, races)
        return harms, races

    def _is_new_anomaly(self, found: FoundAnomaly, better: dict[Key, FoundAnomaly]) -> bool:
        """Return whether a sighting is a harm, and says something that the `better` ones do not."""
        sighting = found.sighting
        if sighting.kind == "torn request":  # some messages are never meant to change anything
            return (sighting.subject, _collection_names(sighting.parts[:2])) in self._finished
        if sighting.kind in OF_COPIES:
            later = found.walker.later(sighting.runs[0].end.state)
            held = self._view.compared_rows(later or ())
            return held.get(sighting.places[0]) != held.get(sighting.places[1])
        worse = (anomaly for key, anomaly in better.items() if key[0] in HARMS[:2])
        is_known = any(anomaly.points[:1] == found.points[:1] for anomaly in worse)
        return sighting.kind != "interference" or not is_known

    # ------------------------------------------------------------- one scenario

    def _search_scenario(self, scenario: Scenario) -> list[FoundAnomaly] | None:
        """Return what the runs of a scenario show, or None if its serial run stays busy."""
        inserts = scenario.inserts()
        if inserts is None or not (
            (is_honest := self._keeps_client_promises(inserts)) or scenario.is_update
        ):
            return []
        search = self._search
        tested = len(scenario.tested)
        walker = ScriptWalker(self._cluster, inserts, tested, search.nodes, search.judged)
        found = None
        if (serial := self._play_script(walker, Script())) is not None:
            if walker.volatile and (late := self._play_script(walker, Script("late"))):
                self._view.hide_idle_tick_differences(serial.end.content, late.end.content)
            seen = (self._concurrent_anomalies if tested > 1 else self._single_request_anomalies)(
                walker, serial
            )
            found = [
                FoundAnomaly(
                    sighting,
                    scenario,
                    walker,
                    serial,
                    self._points_causing_anomaly(sighting, serial),
                )
                for sighting in seen
            ]
            # `Key` in an input promises one value for each key, but many authors do not mean that.
            found = [
                anomaly
                for anomaly in found
                if is_honest or (anomaly.points and anomaly.is_interference)
            ]
        search.count_walker_work(walker, walker.rows)
        return [] if found is None and any(node.failed for node in walker.space.nodes) else found

    def _keeps_client_promises(self, inserts: Sequence[Insert]) -> bool:
        return drop_duplicate_keys(self._cluster, inserts) == [*inserts]

    def _play_script(self, walker: ScriptWalker, script: Script) -> ScriptedRun | None:
        """Return a run, unless a rule fails in it, or its rows break a promise."""
        run = walker.play_script(script)
        is_fair = (
            run
            and is_covered_by_verdicts(walker.space, run.end)
            and keeps_assumptions(walker.space, run.end)
        )
        return run if is_fair else None

    def _replicated_pairs(self, serial: ScriptedRun) -> list[tuple[NodeCollection, NodeCollection]]:
        seen = anomalies.always_equal_collection_pairs(self._view, serial)
        return [
            *self._stated_copies,
            *(key for key in seen if not self._has_stated_intent("varies", *key[0])),
        ]

    def _concurrent_anomalies(self, walker: ScriptWalker, serial: ScriptedRun) -> Iterator[Anomaly]:
        """Yield what goes wrong if two requests are under way at once."""
        view = self._view
        copies = self._replicated_pairs(serial)
        reverse = self._play_script(walker, Script("reversed"))
        yield from anomalies.broken_invariants(serial)
        if serial.violated or reverse is None or reverse.violated:
            return
        if any(anomalies.differing_copies(view, serial, copies)):
            copies = copies[len(self._stated_copies) :]
        is_mixed = (
            len(
                {
                    delivery.message.collection
                    for delivery in serial.deliveries
                    if not delivery.depth
                }
            )
            > 1
        )
        may_stall = is_mixed and any(delivery.depth >= ANSWER for delivery in serial.deliveries)
        scripts = (*AT_ONCE, *[Script("stalled")] * may_stall)
        for run in filter(None, (self._play_script(walker, script) for script in scripts)):
            seen = [
                *anomalies.broken_invariants(run),
                *anomalies.differing_copies(view, run, copies),
            ]
            yield from seen
            if not seen and not has_key_conflict(run.end):
                yield from anomalies.find_interfering_runs(
                    view, run, (serial, reverse), self._tables
                )

    def _single_request_anomalies(
        self, walker: ScriptWalker, serial: ScriptedRun
    ) -> Iterator[Anomaly]:
        """Yield what goes wrong with one request, also if a message of it is repeated or lost."""
        view = self._view
        yield from anomalies.broken_invariants(serial)
        yield from anomalies.differing_copies(view, serial, self._stated_copies)
        yield from self._torn_requests(walker, serial)
        parts = self._request_parts(serial)
        arrived = {
            delivery.message.collection: self._delivery_target(delivery)
            for delivery in serial.deliveries
        }
        before, after = (view.compared_rows(content) for content in serial.quiescent_states[-2:])
        changed = frozenset(
            place[1] for place in view.compared if before.get(place) != after.get(place)
        )
        # Faults are tried once for each way that a request can take.
        way = frozenset(arrived), changed, bool(serial.quiescent_states[2:])
        if serial.violated or way in self._ways:
            return
        self._ways.add(way)
        for name, place in arrived.items():
            if self._declared[place].kind != "channel" or self._declared[place].durable:
                continue
            if run := self._play_script(walker, Script(twice=name)):
                yield from anomalies.repeated_effects(view, run, serial, self._tables)
            is_part = len(parts) > 1 and name in _collection_names(parts)
            if (is_part or self._points_sending_once(name)) and (
                run := self._play_script(walker, Script(lost=name))
            ):
                yield from self._torn_requests(walker, run)
                if self._points_sending_once(name):
                    copies = anomalies.always_equal_collection_pairs(view, serial)
                    yield from anomalies.differing_copies(view, run, copies)

    # ------------------------------------------------------------- torn requests

    def _request_parts(self, run: ScriptedRun) -> list[ScriptedDelivery]:
        """Return the messages of a request that change tables, each for one receiver.

        These are the messages that it sends at once, and all that pass an amount on.  A reply is
        no part: it says what has become of the request, which may be a refusal.
        """
        parts: dict[object, ScriptedDelivery] = {}
        for delivery in run.deliveries:
            node, name = self._delivery_target(delivery)
            declared = self._declared[node, name]
            program = self._program(node)
            columns = range(len(declared.columns))
            has_amount = any(
                self._cluster.value_names.is_summed_column(program, declared, column)
                for column in columns
            )
            is_onward = delivery.depth == 1 or (has_amount and not delivery.is_reply)
            is_part = is_onward and self._points_writing_table(node, name)
            if is_part or self._has_stated_intent("together", node, name):
                parts.setdefault((name, order_key(delivery.message.row[1:])), delivery)
        return [
            delivery
            for delivery in parts.values()
            if not self._has_stated_intent("apart", *self._delivery_target(delivery))
        ]

    def _torn_requests(self, walker: ScriptWalker, run: ScriptedRun) -> Iterator[Anomaly]:
        """Yield each pair of parts of which only one takes effect."""
        parts = self._request_parts(run)
        changes = (
            [self._first_table_change(walker, delivery) for delivery in parts] if parts[1:] else []
        )
        done = [
            (delivery, change) for delivery, change in zip(parts, changes, strict=False) if change
        ]
        request = run.deliveries[0].message.collection if run.deliveries else ""
        self._finished |= {
            (request, _collection_names([a, b])) for (a, _), (b, _) in combinations(done, 2)
        }
        for failed, change in zip(parts, changes, strict=False):
            # A copy that misses a message is another kind of anomaly.
            copies = (
                delivery
                for delivery in run.deliveries
                if _is_same_but_for_receiver(delivery, failed) and not delivery.is_lost
            )
            if change or any(self._first_table_change(walker, delivery) for delivery in copies):
                continue
            if failed.is_lost or self._may_refuse(*self._delivery_target(failed)):
                for delivery, before in done:
                    ranked = (*dict.fromkeys((failed, delivery, *parts)),)
                    yield anomalies.torn_request(
                        self._view, run, ranked, self._cluster.nodes, before
                    )

    def _first_table_change(
        self, walker: ScriptWalker, part: ScriptedDelivery
    ) -> dict[NodeCollection, frozenset[str]]:
        """Return the first table that a message changes, with its rows before that."""
        states = (part.before, part.after)
        before, after = (
            self._view.compared_rows(state_contents(walker.space, state)) for state in states
        )
        tables = (place for place in self._view.compared if place in self._tables)
        changed = [place for place in tables if before.get(place) != after.get(place)]
        return {place: before.get(place, frozenset()) for place in changed[:1]}

    def _points_writing_table(self, node: str, name: str) -> list[Point]:
        """Return the points of order that write a table of a node when a collection gets a row."""
        points = self._readers(node, name)
        return [point for point in points if (node, self._rule(node, point).head) in self._tables]

    def _may_refuse(self, node: str, name: str) -> bool:
        """Return whether a message must pass a test before it changes a table."""
        views = {
            collection.name
            for collection in self._program(node).collections
            if collection.kind == "scratch"
        }
        for point in self._points_writing_table(node, name):
            read = feeding_collections(self._program(node), point.rule) & views
            rules = (rule for rule in self._program(node).rules if rule.head in read)
            if any(rule.body[1:] for rule in (self._rule(node, point), *rules)):
                return True
        return False

    # ------------------------------------------------------------- blame

    def _points_triggered_by_row(self, node: str, name: str) -> list[Point]:
        """Return the points of order that run at a node in the tick in which a row arrives."""
        program = self._program(node)
        own = (
            point
            for point in self._points
            if node in dict(point_nodes_and_heads(point, self._cluster))
        )
        ordered = (point for point in own if point.kind not in DELIVERY)
        return [
            point
            for point in ordered
            if name in feeding_collections(program, point.rule, through_tables=False)
        ]

    def _points_sending_once(self, name: str) -> list[Point]:
        """Return the points of order that send on a channel only once."""
        once = (point for point in self._points if point.kind == PointKind.SENT_ONCE.value)
        return [
            point
            for point in once
            if any(
                collection.name == name
                for _, collection in point_nodes_and_heads(point, self._cluster)
            )
        ]

    def _points_causing_anomaly(self, sighting: Anomaly, serial: ScriptedRun) -> tuple[Point, ...]:
        """Return the points of order that have led to an anomaly, the likeliest first."""
        run = sighting.runs[0]
        if sighting.parts:
            return tuple(self._points_writing_table(*self._delivery_target(sighting.parts[0])))
        if run.script.lost:
            return tuple(self._points_sending_once(run.script.lost))
        arrived = dict.fromkeys(map(self._delivery_target, run.deliveries))
        twice = run.script.twice
        reading = {
            (node, point): None
            for node, name in arrived
            for point in self._readers(node, name)
            if name == (twice or name)
        }
        differing = {
            place
            for other in (serial, *sighting.runs[1:])
            for place in self._view.differing_collections(run, other)
        }

        upstream = self._dependencies.transitive_dependencies(sighting.places)

        def distance(node: str, point: Point) -> tuple[int, bool, bool]:
            rule = self._rule(node, point)
            head = node, rule.head
            far = 0 if head in sighting.places else 1 if head in differing else 2
            far = far if head in upstream or rule.op == "<~" else 3
            # No timeout expires in these runs, so a clock is the last to blame.
            return far, point.kind != PointKind.OVERWRITE.value, point.kind == PointKind.CLOCK.value

        if run is serial and sighting.kind == "broken invariant":
            return ()
        ranked = sorted(reading, key=lambda reader: distance(*reader))
        if not ranked:  # the rule that is to blame reads the messages from a table
            later = (
                (node, point)
                for point in self._points
                for node, _ in point_nodes_and_heads(point, self._cluster)
                if point.kind not in DELIVERY
                and self._can_arrivals_reach_rule(node, point.rule, arrived)
            )
            ranked = sorted(
                (reader for reader in later if distance(*reader)[0] < 2),
                key=lambda reader: distance(*reader),
            )
        return tuple(point for _, point in ranked[:1])

    def _can_arrivals_reach_rule(
        self, node: str, rule: str, arrived: Iterable[NodeCollection]
    ) -> bool:
        """Return whether rows that have arrived can reach a rule of a node."""
        read = feeding_collections(self._program(node), rule)
        return any(name in read for own, name in arrived if own == node)

    # ------------------------------------------------------------- the evidence

    def _shrink_scenario(self, found: FoundAnomaly) -> FoundAnomaly:
        """Return the same anomaly, without the requests that it does not need."""
        for place in reversed(range(len(found.scenario.setup))):
            setup = found.scenario.setup
            self._ways.clear()
            smaller = found.scenario._replace(setup=(*setup[:place], *setup[place + 1 :]))
            for anomaly in self._search_scenario(smaller) or ():
                if (anomaly.key, anomaly.weakness) == (
                    found.key,
                    found.weakness,
                ) and self._is_new_anomaly(anomaly, {}):
                    found = anomaly
                    break
        return found

    def _confirm_anomaly(self, found: FoundAnomaly) -> Harm | None:
        """Return an anomaly with its shortest run, if a replay on the whole program confirms it."""
        sighting = found.sighting
        search = self._search
        space = found.walker.space
        rows = found.walker.rows
        states = [run.end.state for run in sighting.runs]
        states[0] = states[0] if sighting.until is None else sighting.until
        nodes = {node for node, _ in sighting.places}
        schedules = [
            schedule_of(space, space.moves_to_state(state)).causal_past(nodes, rows)
            for state in states
        ]
        full = replay_schedules(search.nodes, rows, schedules)
        if full is None or not (end := sighting.describe(full)):
            return None
        # Copies differ for good only if no message to them is still on its way.
        copies = sighting.places if sighting.kind in OF_COPIES else ()
        read = {
            (self._cluster.nodes.index(node), name)
            for node, copy in copies
            for rule in self._program(node).rules
            if rule.head == copy
            for name in feeding_collections(self._program(node), rule.name)
        }
        messages = space.registry.messages
        due = {
            number
            for number in full[0].heard
            if (messages[number].receiver, messages[number].collection) in read
        }
        is_lossy = sighting.kind == "lost message"

        def holds(runs: Sequence[ReplayedRun]) -> bool:
            sent = set[int]().union(*runs[0].sent.values())
            is_whole = sent & due <= runs[0].heard and (runs[0].lost or not is_lossy)
            return bool(is_whole) and sighting.describe(runs) == end

        schedules = shrink_schedules(search.nodes, rows, schedules, holds, sighting.unit)
        runs = replay_schedules(search.reference_nodes, rows, schedules)
        if runs is None or sighting.describe(runs) != end:
            return None
        runs[0].hurried.clear()  # only rules that do not matter here keep a node busy
        shown = runs[0].brief_schedule(schedules[0], keeps_idle=False, timed=())
        evidence = Counterexample(
            (Schedule(shown.arrival_texts, end),), inputs=shown.input_texts(rows)
        )
        if found.is_interference and len(evidence.inputs) < 2:
            return None  # one request alone ends so, as when a timer repeats its message
        reading = self._diagnose_anomaly(found, runs[0], shown)
        evidence = replace(
            evidence, shares_an_id=not self._keeps_client_promises(rows), reading=reading
        )
        ids = tuple(point.id for point in found.points[:1])
        return Harm(
            sighting.kind,
            sighting.subject,
            self._blamed_span(found),
            evidence,
            ids,
            self._suggested_fix(found),
        )

    def _diagnose_anomaly(
        self, found: FoundAnomaly, run: ReplayedRun, shown: TickSchedule
    ) -> RunDescription:
        """Return what the run of an anomaly says about its point of order."""
        if not found.points:
            return RunDescription()
        point = found.points[0]
        heads = [*point_nodes_and_heads(found.points[0], self._search.full_cluster)]
        if found.sighting.kind == "lost message":
            return RunDescription(point.why)
        if found.sighting.kind == "copies differ":
            own = [head for head in heads if head[0] in dict(found.sighting.places)]
            is_of_order = own and PointKind(point.kind) not in (PointKind.CLOCK, *CHOOSING)
            return RunDescription(confirmed_warning(point, own, [run]) if is_of_order else "")
        is_of_two = found.sighting.kind in ("broken invariant", "interference")
        # A queue only keeps rows from sharing a tick.
        if is_of_two and all(len(tick.taken) < 2 for tick in shown.ticks):
            return RunDescription(leaves="a mere queue at each node still allows this run")
        return RunDescription()

    def _blamed_span(self, found: FoundAnomaly) -> ir.Span:
        """Return the rule that is to blame, or else the rule of the collection that is wrong."""
        run = found.sighting.runs[0]
        places = found.sighting.places
        if found.sighting.kind != "broken invariant":
            places = (*self._view.differing_collections(run, found.serial), *places)
        arrived = [*map(self._delivery_target, run.deliveries)]
        rules = [
            (node, rule)
            for node, name in places
            for rule in self._program(node).rules
            if rule.head == name
        ]
        fed = (
            rule.span
            for node, rule in rules
            if self._can_arrivals_reach_rule(node, rule.name, arrived)
        )
        spans = (*(point.span for point in found.points), *fed, *(rule.span for _, rule in rules))
        return spans[0] if spans else self._declared[places[0]].span

    def _suggested_fix(self, found: FoundAnomaly) -> Fix | None:
        """Return the fix that belongs to a kind of anomaly, and not to its point of order."""
        sighting = found.sighting
        if sighting.kind == "repeated effect":
            return self._fix_of_repeats(sighting.subject)
        if sighting.kind == "broken invariant" and not found.weakness and not found.points:
            return self._fix_by_order(f"updates that can break {sighting.subject}")
        if sighting.kind in ("copies differ", "interference") and not found.points:
            return self._fix_by_order("competing requests")
        if found.is_interference and (node := self._node_visited_twice(found)):
            text = (
                f"a request reads at {node}, and writes there later, so an order of the writes "
                "leaves this race: make the read and the write one message"
            )
            return Fix("rewrite", text)
        places = [
            self._delivery_target(delivery)
            for delivery in sorted(sighting.parts, key=lambda delivery: delivery.before)
        ]
        if places and all(self._has_stated_intent("together", *place) for place in places):
            return Fix("atomic commit", "add `--coordinate`: only then does `together` take effect")
        if places and all(self._declared[place].kind == "channel" for place in places):
            return self._fix_by_transaction(places)
        return Fix("atomic commit", "make the parts one transaction") if places else None

    def _fix_by_transaction(self, channels: Sequence[NodeCollection]) -> Fix:
        """Return the line that makes a transaction of some channels."""
        names = (
            source_name_of(self._program(node), self._declared[node, name])
            for node, name in channels
        )
        line = assume_line_text("together", [*dict.fromkeys(names)])
        text = f"make the parts one transaction: write `{line}`, and add `--coordinate`"
        return Fix("atomic commit", text)

    def _node_visited_twice(self, found: FoundAnomaly) -> str:
        """Return a node that answers a message without a write, and gets the blamed write later."""
        arrivals = [
            (delivery.depth, *self._delivery_target(delivery))
            for delivery in found.serial.deliveries
            if delivery.depth
        ]
        reads = [
            (depth, node)
            for depth, node, name in arrivals
            if not self._points_writing_table(node, name)
        ]
        for depth, node, name in arrivals:
            if (
                found.points[0] in self._points_writing_table(node, name)
                and (depth - ANSWER, node) in reads
            ):
                return node
        return ""

    def _fix_by_order(self, rows: str) -> Fix:
        """Return the fix for an anomaly that no point of order is to blame for."""
        text = f"let one node test and apply the {rows}, one per tick"
        rest = "" if self._points else "; `coordinate` finds no point of order, so it adds nothing"
        return Fix("consensus", text + rest)

    def _fix_of_repeats(self, channel: str) -> Fix:
        """Return the fix for a channel whose rows take effect each time that they arrive."""
        for member in self._cluster.members:
            program = member.program
            timers = {
                collection.name
                for collection in program.collections
                if collection.kind == "periodic"
            }
            for rule in program.rules:
                if rule.head != channel:
                    continue
                if timers & feeding_collections(program, rule.name) or not is_ephemeral(
                    program, rule
                ):
                    text = (
                        f"the sender repeats {channel}, so let the receiver store the rows that it "
                        "has handled, and ignore these with `notin`"
                    )
                    return Fix("rewrite", text)
        text = (
            f"declare {channel} with `durable=True`: each row then arrives once, but the order of "
            "the rows may still matter"
        )
        return Fix("delivery", text)

    def _program(self, node: str) -> ir.Program:
        return self._cluster.member(node).program

    def _rule(self, node: str, point: Point) -> ir.Rule:
        return next(rule for rule in self._program(node).rules if rule.name == point.rule)

    def _delivery_target(self, delivery: ScriptedDelivery) -> NodeCollection:
        return self._cluster.members[delivery.message.receiver].node, delivery.message.collection

    def _has_stated_intent(self, kind: str, node: str, name: str) -> bool:
        """Return whether the author says "copies", "together" or the like of a collection."""
        is_sent = kind in ("together", "apart")
        programs = (
            [member.program for member in self._cluster.members]
            if is_sent
            else [self._program(node)]
        )
        lines = (line for program in programs for line in program.intents)
        return any(line.kind == kind and name in line.collections for line in lines)


def _severity_rank(found: FoundAnomaly) -> tuple[int, int]:
    return HARMS.index(found.sighting.kind), found.weakness


def _collection_names(parts: Sequence[ScriptedDelivery]) -> frozenset[str]:
    return frozenset(delivery.message.collection for delivery in parts)


def _is_same_but_for_receiver(delivery: ScriptedDelivery, other: ScriptedDelivery) -> bool:
    """Return whether two messages differ at most in their receiver."""
    mine, theirs = delivery.message, other.message
    return (mine.collection, mine.row[1:]) == (theirs.collection, theirs.row[1:])
