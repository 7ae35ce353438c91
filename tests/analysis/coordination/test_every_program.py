"""Every micro-program, alone and on three nodes: it is settled, or the plan says why not."""

from collections.abc import Iterator
from types import ModuleType

import pytest

from bloomish import Cluster, Program, coordinate
from bloomish.runtime.simulation.explore.explorer import explore
from bloomish.runtime.simulation.explore.final_states import group_by_decided_log, outcomes
from bloomish.runtime.simulation.explore.state_space import ExplorationLimits
from bloomish.runtime.simulation.world.fault_schedule import SECOND
from bloomish.runtime.simulation.world.simulated_cluster import cluster_of_target
from bloomish.runtime.simulation.world.workload import overlapping_inserts
from bloomish.runtime.simulation.world.world import World
from bloomish.targets.program_loading import Target
from bloomish.targets.target_spec import TargetSpec
from tests.analysis.coordination.sample import sampled, settling
from tests.programs.micro import asking, growing, racing, sealed, shapes, unsettled

WITHOUT_SENDERS = {
    "Adder", "Announcer", "Chosen", "Interested", "Last", "PairTaker", "Server",
}  # fmt: skip
"""Programs that need a seal, while no known node sends the rows that it would count."""
GIVEN_UP = WITHOUT_SENDERS | {"M10", "two_channels"}
"""Programs that remain flagged.

Of the others, the first joins two messages, which would never meet behind a log. In the second, a
question travels in a circle over two channels.
"""


def targets(module: ModuleType) -> Iterator[tuple[str, object]]:
    """Yield clusters, and programs that stand alone."""
    for name, value in vars(module).items():
        own = isinstance(value, type) and value.__module__ == module.__name__
        if isinstance(value, Cluster) or (own and issubclass(value, Program)):
            yield name, value


TARGETS = {
    name: target
    for module in (asking, growing, racing, sealed, shapes, unsettled)
    for name, target in targets(module)
}


@pytest.mark.slow
@pytest.mark.parametrize(
    "name", sampled((n for n, one in TARGETS.items() if isinstance(one, type)), 16)
)
def test_it_is_settled_or_the_plan_says_why_not(name: str) -> None:
    """`test_decisions.py` asks the same of clusters, and of programs on one node."""
    made = coordinate(TARGETS[name], nodes=3)  # type: ignore[arg-type]
    open_rules = {point.rule for point in made.after.unguarded}
    assert {refusal.rule for refusal in made.plan.refusals} == open_rules
    assert made.after.status == (name in GIVEN_UP)


@pytest.mark.slow
def test_what_no_seal_can_answer_beside_others_goes_through_one_log() -> None:
    """One rule asks for the votes of a ballot, and another one for all votes on that answer."""
    made = coordinate(asking.polls)
    (insertion,) = settling(made)
    assert insertion.mechanism == "local order"
    assert insertion.entries == ("Polls.vote",)


@pytest.mark.slow
def test_no_log_is_put_before_what_belongs_to_a_seal() -> None:
    made = coordinate(asking.polls, "seal")
    assert [one.mechanism for one in made.plan.insertions] == ["seal"]
    again = coordinate(Target(TargetSpec("sealed"), (), made.deployed))
    (refusal,) = again.plan.refusals
    assert not again.plan.insertions
    assert "and that belongs to a protocol with an order of its own" in refusal.why


@pytest.mark.slow
def test_what_came_before_the_end_counts() -> None:
    """A seal would accept bids only for what is never closed."""
    made = coordinate(asking.auction)
    (insertion,) = settling(made)
    assert insertion.mechanism == "local order"
    world = World(cluster_of_target(Target(TargetSpec("auction"), (), made.deployed)), 1)
    for node, collection, row in (
        ("bidder-0", "offer", (1, 10)),
        ("bidder-1", "offer", (1, 20)),
        ("house-0", "close", (1,)),
        ("bidder-0", "offer", (1, 30)),
    ):
        world.insert(node, collection, [row])
        world.run(world.now + SECOND)
    assert {*world.outputs("bidder-0", "price")} == {(1, 20)}


@pytest.mark.slow
def test_where_a_seal_does_not_help_there_is_a_log() -> None:
    (insertion,) = settling(coordinate(asking.dispensed))
    assert insertion.mechanism == "local order"
    assert insertion.entries == ("Items.item", "taker.ask")


EXPLORED = [
    (name, nodes)
    for name, target in TARGETS.items()
    for nodes in ((1,) if isinstance(target, Cluster) else (1, 2))
    if name not in GIVEN_UP and name != "vouched"  # invented rows break what the program promises
]


@pytest.mark.slow(quick=1)
@pytest.mark.parametrize("case", sampled(EXPLORED, 50, name=lambda case: f"{case[0]}-{case[1]}"))
def test_schedules_that_decide_alike_end_alike(case: tuple[str, int]) -> None:
    """Insert two rows into every input, and explore as many schedules as the bounds allow."""
    name, nodes = case
    made = coordinate(TARGETS[name], nodes=nodes, log="contract")  # type: ignore[arg-type]
    if not made.plan.insertions:
        assert made.before.status == 0
        return
    cluster = cluster_of_target(Target(TargetSpec(name), (), made.deployed), ())
    space = explore(
        cluster, overlapping_inserts(cluster, 2), ExplorationLimits(states=3_000, duplicates=0)
    )
    assert not space.violations
    groups = group_by_decided_log(space, outcomes(space))
    assert all(len(group) == 1 for group in groups.values())
    if all(one.mechanism == "seal" for one in made.plan.insertions):
        assert len(groups) <= 1
