"""Makes up scripts.  A step of a script is one insert, or one firing of a timer."""

import random
from collections import defaultdict
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from inspect import isfunction, unwrap
from typing import cast

from bloomish import ir
from bloomish.checks.watermark_lookup import declared_watermarks
from bloomish.ir.text import row_text
from bloomish.ir.walk import atoms_of
from bloomish.runtime.evaluate.evaluator import Row
from bloomish.runtime.input.end_of_input import end_inputs
from bloomish.runtime.network.node_directory import role_name
from bloomish.runtime.simulation.rehearsal.declarations import Declarations
from bloomish.runtime.simulation.world import workload
from bloomish.runtime.simulation.world.fault_schedule import SECOND
from bloomish.runtime.simulation.world.simulated_cluster import SimulatedCluster
from bloomish.runtime.simulation.world.value_generation import (
    STRINGS,
    PlainValues,
    values_near_constants,
)

STEPS = 12
MOST_STEPS = 48
"""A script gets `STEPS` random steps for each component, but at most this many."""
MOST_MEMBERS = 3
"""A made-up set has at most this many members."""
NUMBERS = ((1, 2), (1, 2, 5, 60), (0, 1, 2, 3, 100))
"""The scripts take these in turn.  Few values let rows meet, and large ones exceed limits."""
JUMPS = (0, 0, 7, 100_000)
"""The seconds that may pass before a firing, so that time limits end."""


@dataclass(frozen=True, slots=True)
class Insert:
    """A client inserts a row.  If the row is a request, `ids` has the values that identify it."""

    node: str
    collection: str
    row: Row
    ids: tuple[object, ...] = ()

    def __str__(self) -> str:
        return f"{self.node} receives {row_text(self.collection, self.row)}"


@dataclass(frozen=True, slots=True)
class Firing:
    """All clocks advance by `jump` seconds, and a timer fires at each node of a role."""

    role: str
    timer: str
    jump: int = 0

    def __str__(self) -> str:
        return f"{self.timer} fires at {self.role}" + f", {self.jump:,} s later" * bool(self.jump)


@dataclass(frozen=True, slots=True)
class Pause:
    """Enough time passes for all lost messages to be sent again."""

    def __str__(self) -> str:
        return "a few seconds pass"


Step = Insert | Firing | Pause
Members = frozenset[object]


def make_script(
    cluster: SimulatedCluster, declared: Declarations, seed: int, texts: Sequence[str] = ()
) -> list[Step]:
    """Return steps that use the inputs and timers of a cluster, but end no input.

    The rows have `texts` as often as the constants of the rules.
    """
    rng = random.Random(f"rehearsal/{seed}")
    if any(declared_watermarks(member.program) for member in cluster.members):
        return [*_stream_rows(cluster, seed, rng), *all_firings(declared)]
    makers: defaultdict[tuple[str, str], list[workload.RowMaker]] = defaultdict(list)
    for member, collection in workload.external_collections(cluster):
        read = (atom.collection for rule in member.program.rules for atom in atoms_of(rule))
        if collection.name in read:  # a base class may declare more than a role uses
            place = role_name(member.node), collection.name
            makers[place].append(workload.RowMaker(cluster, member, collection))
    timers = [(firing.role, firing.timer) for firing in all_firings(declared)]
    if not (kinds := [*makers, *timers]):
        return []
    count = min(STEPS * len(declared.components), MOST_STEPS)
    # Authors tend to declare what comes first before what follows, so some scripts begin that way.
    order = kinds * (seed % 2 == 0) + rng.choices(kinds, k=count)
    steps: list[Step] = []
    keys = set()
    for kind in order[: max(count, 2 * len(kinds))] + timers:
        if kind in timers:  # a jump of the clocks would hold up a log
            steps.append(Firing(*kind, 0 if declared.replicas else rng.choice(JUMPS)))
            continue
        maker = rng.choice(makers[kind])
        # A node that has only other components would ignore what is addressed to it.
        partners = declared.partners(kind)
        nodes = [node for node in cluster.nodes if role_name(node) in partners]
        columns = [
            values_near_constants(nodes, [*known.values, *texts], rng, NUMBERS[seed % 3], noun)
            for known, noun in zip(maker.constants, maker.nouns, strict=True)
        ]
        if (row := _row_with_larger_sets(maker, columns)) is None:
            continue
        row = maker.with_id(row, len(steps) + 1)
        key = [row[place] for place in workload.unique_key_columns(maker.collection)]
        if not key or (kind, *key) not in keys:  # a key of an input is the client's promise
            keys.add((kind, *key))
            ids = tuple(row[place] for place in maker.ids)
            steps.append(Insert(maker.member.node, maker.collection.name, row, ids))
    return steps


def _row_with_larger_sets(maker: workload.RowMaker, columns: Sequence[PlainValues]) -> Row | None:
    """Return a row whose sets may have several members, so that one row causes several others."""
    row = maker.make_row(columns)
    types = (column.type for column in maker.collection.columns)
    are_sets = [isinstance(kind, ir.Lattice) and kind.name == "SetUnion" for kind in types]
    for _ in range(MOST_MEMBERS - 1 if any(are_sets) else 0):
        if row and (more := maker.make_row(columns)):
            row = tuple(
                cast(Members, old) | cast(Members, new) if is_set else old
                for old, new, is_set in zip(row, more, are_sets, strict=True)
            )
    return row


def texts_for_functions(cluster: SimulatedCluster) -> list[str]:
    """Return texts that begin and end with a constant of a function, so may pass its tests."""
    functions = [one for member in cluster.members for one in member.externals.functions.values()]
    constants = {
        constant
        for function in map(unwrap, functions)
        if isfunction(function)
        for constant in function.__code__.co_consts
        if isinstance(constant, str) and constant != function.__doc__
    }
    return [f"{constant}{text}{constant}" for constant in sorted(constants) for text in STRINGS]


def all_firings(declared: Declarations) -> list[Firing]:
    return [Firing(role, timer) for role, timers in declared.timers.items() for timer in timers]


def ends_of(cluster: SimulatedCluster, steps: Sequence[Step]) -> list[Insert]:
    """Return the inserts that tell a cluster that no rows follow those of the steps."""
    inserted = [
        workload.Insert(0, step.node, step.collection, (step.row,))
        for step in steps
        if isinstance(step, Insert)
    ]
    ends = workload.end_of_input_inserts(cluster, inserted, 0)
    return [Insert(end.node, end.collection, row) for end in ends for row in end.rows]


def _stream_rows(cluster: SimulatedCluster, seed: int, rng: random.Random) -> Iterator[Insert]:
    """Yield rows in several windows, without watermarks, so that none of them is late."""
    ends = {end.collection.name for member in cluster.members for end in end_inputs(member.program)}
    made = workload.random_inserts(cluster, seed, 2, SECOND)
    made = [insert for insert in made if insert.collection not in ends]
    for place in sorted(rng.sample(range(len(made)), min(STEPS, len(made)))):
        yield Insert(made[place].node, made[place].collection, made[place].rows[0])
