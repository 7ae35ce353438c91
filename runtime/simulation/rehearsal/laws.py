"""The laws that a coordinated program must keep, if its user takes one step at a time.

A law compares only what many runs of the original agree on.  Where the original has a race, the
plan may decide it in any way.
"""

import random
from collections import defaultdict
from collections.abc import Collection, Iterable, Iterator, Sequence
from dataclasses import dataclass, replace
from typing import Any
from typing import Literal as OneOf

from bloomish.runtime.evaluate.evaluator import Row
from bloomish.runtime.network.node_directory import role_name
from bloomish.runtime.simulation.rehearsal.declarations import Declarations
from bloomish.runtime.simulation.rehearsal.deviations import (
    deviates_in,
    explaining_abort,
    explaining_turns,
    has_a_reason,
)
from bloomish.runtime.simulation.rehearsal.original_world import Deviation, OriginalWorld
from bloomish.runtime.simulation.rehearsal.scripts import (
    Firing,
    Insert,
    Pause,
    Step,
    all_firings,
    ends_of,
)
from bloomish.runtime.simulation.rehearsal.stepped_world import (
    Link,
    Place,
    Sight,
    SteppedWorld,
)
from bloomish.runtime.simulation.world.simulated_cluster import SimulatedCluster

RUNS = 24
"""So many runs of the original must agree on a collection before a difference counts."""

LawName = OneOf["calm", "abort", "answered", "ended", "cut off", "lost once"]


@dataclass(frozen=True, slots=True)
class Difference:
    """After a script, a collection has other rows than a law allows."""

    law: LawName
    script: tuple[Step, ...]
    place: Place
    expected: frozenset[Row]
    found: frozenset[Row]


class Laws:
    """Each method takes a script, and returns the first difference that breaks its law."""

    def __init__(
        self,
        original: SimulatedCluster,
        as_one_node: SimulatedCluster | None,
        coordinated: SimulatedCluster,
        declared: Declarations,
    ) -> None:
        self._original = original
        self._as_one_node = as_one_node
        """The original, with one node in each role whose nodes the plan lets act as one."""
        self._coordinated = coordinated
        self._declared = declared
        self.compared_steps = 0
        """In how many steps a law has found rows, and the same ones in both programs."""

    # ------------------------------------------------------- calm, abort, cut off

    def calm(self, steps: Sequence[Step], cut: Collection[Link] = ()) -> Difference | None:
        """After each step, tables and outputs equal those of the original.

        Replicas may act as one node.  If a key is at only some of them, no single node can stand
        for all.  Then they act as one by sending each row once.
        """
        found = SteppedWorld(self._coordinated, self._declared, cut=cut).play(steps)
        differences = []
        originals = [(self._original, False)]
        if self._as_one_node:
            originals = [(self._as_one_node, False), *originals, (self._original, True)]
        for original, is_deduplicated in originals:
            difference = self._first_difference(original, is_deduplicated, steps, found, cut)
            if difference is None:
                return None
            differences.append(difference)
        return max(differences, key=lambda difference: len(difference.script))

    def cut_off(self, steps: Sequence[Step]) -> Difference | None:
        """Test the first law while no node can reach the other nodes of its role."""
        cut = {link for link in self._links() if role_name(link[0]) == role_name(link[1])}
        difference = self.calm(steps, cut) if cut else None
        return difference and replace(difference, law="cut off")

    def _first_difference(
        self,
        original: SimulatedCluster,
        is_deduplicated: bool,
        steps: Sequence[Step],
        sights: Sequence[Sight],
        cut: Collection[Link],
    ) -> Difference | None:
        found = [*map(self._merged, sights)] if original is self._as_one_node else sights
        deviations: dict[int, Deviation] = {}

        def run(seed: int, count: int, last: Deviation | None = None) -> OriginalWorld:
            tried = deviations | ({count - 1: last} if last else {})
            world = OriginalWorld(original, self._declared, seed, cut, tried, is_deduplicated)
            world.play(steps[:count])
            return world

        world = run(0, len(steps))
        for at in range(len(steps)):
            expected = world.sights[at]
            if expected == found[at]:
                self.compared_steps += any(expected.values())
                continue
            script, parts, seed = tuple(steps[: at + 1]), [*world.parts[at]], world.seed

            def trial(deviation: Deviation, seed: int = seed, count: int = at + 1) -> Sight:
                return run(seed, count, deviation).sights[-1]

            if abort := explaining_abort(trial, parts, found[at]):
                taken = self._declared.never_refused
                if not has_a_reason(trial, parts, abort, taken, self._is_a_part(script[-1])):
                    return _difference("abort", script, expected, found[at])
                deviations[at] = abort
            elif turns := explaining_turns(trial, world.longest_message[at], found[at]):
                deviations[at] = turns
            else:
                agreed = {*expected}
                for seed in range(1, RUNS):
                    if (other := run(seed, at + 1).sights) == found[: at + 1]:
                        break
                    agreed = {place for place in agreed if other[at][place] == expected[place]}
                else:  # if only races differ, no run tells what the later steps should give
                    rows = world.longest_message[at]
                    if agreed != {*expected} and deviates_in(agreed, trial, parts, rows, found[at]):
                        return None
                    return _difference("calm", script, expected, found[at], agreed)
            world = run(seed, len(steps))
        return None

    def _is_a_part(self, step: Step) -> bool:
        inputs = self._declared.input_parts
        return isinstance(step, Insert) and (role_name(step.node), step.collection) in inputs

    def _merged(self, sight: Sight) -> Sight:
        """Return what the replicas of each role show together, as if they were its first node."""
        first = {
            node: f"{role_name(node)}-0"
            for node in self._original.nodes
            if role_name(node) in self._declared.replicas
        }

        def renamed(value: Any) -> Any:
            if type(value) in (tuple, frozenset):
                return type(value)(map(renamed, value))
            return first.get(value, value) if type(value) is str else value

        merged: defaultdict[Place, frozenset[Row]] = defaultdict(frozenset)
        for (node, name), rows in sight.items():
            merged[Place(renamed(node), name)] |= renamed(rows)
        return dict(merged)

    # ---------------------------------------------------------------------- ended

    def ended(self, steps: Sequence[Step]) -> Difference | None:
        """Expect answers after the declared ends, and complete results after all ends."""
        declared = self._declared
        script = (*steps, *ends_of(self._original, steps), Pause())
        world = SteppedWorld(self._coordinated, declared)
        world.play(script)
        original = OriginalWorld(self._original, declared)
        original.play(script)
        shown = world.all_shown()
        if not (declared.waits_on_purpose or declared.parts):
            missing = {*self._missing_answers(script, original.sights, shown)}
            for other in self._more_runs(script) if missing else ():
                missing &= {*self._missing_answers(script, other.sights, shown)}
            if declared.roles_with_ends:
                missing = {one for one in missing if self._is_answered_last(steps, *one)}
            if missing:
                at, place = min(missing)
                return Difference(
                    "answered", script, place, original.sights[at][place], frozenset()
                )
        inserted_ends = [
            end
            for end in ends_of(self._coordinated, steps)
            if role_name(end.node) not in declared.roles_with_end_lines and end not in script
        ]
        if inserted_ends:
            script += (*inserted_ends, Pause())
            world.play(script[len(world.sights) :])
            shown = world.all_shown()
        expected = original.results()
        wrong = {*self._incomplete_results(expected, shown)}
        if wrong and original.parts:  # what a transaction gives is missing if it aborts
            aborts = {at: Deviation(parts) for at, parts in original.parts.items()}
            aborted = OriginalWorld(self._original, declared, deviations=aborts)
            aborted.play(script[: len(original.sights)])
            results = aborted.results()
            wrong = {place for place in wrong if results[place] == expected[place]}
        for results in self._results_in_other_orders(steps) if wrong else ():
            wrong &= {*self._incomplete_results(results, shown)}
            wrong -= {
                place for place in wrong if shown[place] and results[place] != expected[place]
            }
        self.compared_steps += len(steps) * (any(shown.values()) and not wrong)
        return _difference("ended", script, expected, shown, wrong)

    def _is_answered_last(self, steps: Sequence[Step], at: int, place: Place) -> bool:
        """Return whether the original also answers a request that comes after all other steps.

        A request that waits for a declared end sees these steps, such as a ban of its user.
        """
        if at >= len(steps):
            return True
        world = OriginalWorld(self._original, self._declared)
        return bool(world.play([*steps[:at], *steps[at + 1 :], steps[at]])[-1][place])

    def _results_in_other_orders(self, steps: Sequence[Step]) -> Iterator[Sight]:
        """Yield the original's results if all rows come at once, input by input, or shuffled.

        A plan that waits takes the rows as one batch, so only what all these agree on is promised.
        """
        inserts = [step for step in steps if isinstance(step, Insert)]
        orders = [random.Random(seed).sample(steps, len(steps)) for seed in range(RUNS)]
        for name in dict.fromkeys(step.collection for step in inserts):
            first = [step for step in inserts if step.collection == name]
            orders.append([*first, *(step for step in steps if step not in first)])
        for seed, order in enumerate(orders):
            world = OriginalWorld(self._original, self._declared, seed)
            for step in order:
                if isinstance(step, Insert) and not seed:
                    world.insert(step.node, step.collection, [step.row])
                else:
                    world.play([step])
            world.play((Pause(), *ends_of(self._original, steps), Pause()))
            yield world.results()

    def _missing_answers(
        self, script: Sequence[Step], sights: Sequence[Sight], shown: Sight
    ) -> Iterator[tuple[int, Place]]:
        """Yield each request that a run of the original answers and `shown` does not, and where.

        A request has an id that its answer repeats, or it is a read: it changes no table.
        """
        for at, step in enumerate(script):
            if not isinstance(step, Insert):
                continue
            before = sights[at - 1] if at else dict.fromkeys(sights[0], frozenset[Row]())
            changed = [place for place in before if before[place] != sights[at][place]]
            is_read = all(self._declared.is_output(*place) for place in changed)
            for place in changed:
                if not self._declared.is_output(*place):
                    continue
                if not (new := sights[at][place] - before[place]):
                    continue
                at_role = _rows_at_role(shown, place)
                if _repeats(new, step.ids) and not _repeats(at_role, step.ids):
                    yield at, place
                elif is_read and not at_role:
                    yield at, place

    def _incomplete_results(self, expected: Sight, shown: Sight) -> Iterator[Place]:
        for place in shown:
            role = role_name(place.node)
            if not expected[place]:
                continue
            if (role, place.name) in self._declared.final and role not in self._declared.replicas:
                if shown[place] != expected[place]:
                    yield place
            elif not _rows_at_role(shown, place):
                yield place

    # ------------------------------------------------------------------ lost once

    def lost_once(self, steps: Sequence[Step]) -> Difference | None:
        """If each link drops its first message of the last step, the result is the same.

        A firing may count as skipped, since the timer fires again.
        """
        declared = self._declared
        ends = ends_of(self._coordinated, steps)
        rest: list[Step] = [*ends, *[Pause()] * bool(ends), *all_firings(declared) * 3]

        def result(last: Sequence[Step], dropping: Iterable[Link] = ()) -> Sight:
            world = SteppedWorld(self._coordinated, declared)
            world.play(steps[:-1])
            world.drop_next = {*dropping}
            world.play([*last, Pause()])
            world.drop_next.clear()
            world.play(rest)
            return world.all_shown()

        found, expected = result(steps[-1:], self._links()), result(steps[-1:])
        wrong = {place for place in expected if expected[place] != found[place]}
        if wrong and isinstance(steps[-1], Firing):
            skipped = result([Pause()])
            wrong = {place for place in wrong if skipped[place] != found[place]}
        script = (*steps, Pause(), *all_firings(declared) * 3)
        runs = self._more_runs(script) if wrong else ()
        results = [world.all_shown() for world in runs]
        wrong = {place for place in wrong if len({one[place] for one in results}) == 1}
        return _difference("lost once", tuple(steps), expected, found, wrong)

    def _links(self) -> list[Link]:
        nodes = self._original.nodes
        return [(sender, receiver) for sender in nodes for receiver in nodes if sender != receiver]

    def _more_runs(self, script: Sequence[Step]) -> Iterator[OriginalWorld]:
        for seed in range(1, RUNS):
            world = OriginalWorld(self._original, self._declared, seed)
            world.play(script)
            yield world


def _difference(
    law: LawName,
    script: tuple[Step, ...],
    expected: Sight,
    found: Sight,
    among: Iterable[Place] | None = None,
) -> Difference | None:
    """Return the first of some places in which two sights differ, or None."""
    places = expected if among is None else among
    place = min((one for one in places if expected[one] != found[one]), default=None)
    return place and Difference(law, script, place, expected[place], found[place])


def _rows_at_role(shown: Sight, place: Place) -> list[Row]:
    role = role_name(place.node)
    places = (one for one in shown if one.name == place.name and role_name(one.node) == role)
    return [row for one in places for row in shown[one]]


def _repeats(rows: Iterable[Row], ids: Sequence[object]) -> bool:
    return bool(ids) and any(all(id in row for id in ids) for row in rows)
