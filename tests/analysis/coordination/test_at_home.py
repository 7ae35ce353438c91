"""Replicas that write locally and tell the others: with `--with 2pc`, one transaction or none."""
# fmt: off

import pytest

from bloomish import (
    Address,
    Cluster,
    Key,
    Program,
    _,
    channel,
    coordinate,
    here,
    input,
    max_,
    min_,
    notin,
    roster,
    scratch,
    table,
    variables,
)
from bloomish.runtime.simulation.explore.explorer import explore
from bloomish.runtime.simulation.explore.final_states import group_by_decided_log, outcomes
from bloomish.runtime.simulation.explore.state_space import ExplorationLimits
from bloomish.runtime.simulation.world.simulated_cluster import cluster_of_target
from bloomish.runtime.simulation.world.workload import Insert
from bloomish.targets.program_loading import Target
from bloomish.targets.target_spec import TargetSpec

item, other, owner = variables("item other owner")


class Gossip(Program):
    heard = channel(to=Address, item=str, owner=str)


class Blind(Gossip):
    peers = roster("store")
    put = input(item=str, owner=str)
    held = table(item=Key(str), owner=str, durable=True)

    held(item, max_(owner)) <+- put(item, owner)
    held(item, max_(owner)) <+- Gossip.heard(_, item, owner)
    Gossip.heard(other, item, owner) <~ put(item, owner) & peers(other) & (other != here)


class First(Gossip):
    """Keeps its rows, and also tells the others."""

    peers = roster("store")
    put = input(item=str, owner=str)
    held = table(item=Key(str), owner=str, durable=True)

    held(item, min_(owner)) <+ (put(item, owner) & notin(held(item, _)))
    held(item, min_(owner)) <+ (Gossip.heard(_, item, owner) & notin(held(item, _)))
    Gossip.heard(other, item, owner) <~ put(item, owner) & peers(other) & (other != here)


class Posting(Program):
    put = channel(to=Address, item=str, owner=str)


class Forwarding(Gossip, Posting):
    """Hears of a change from a client."""

    peers = roster("store")
    held = table(item=Key(str), owner=str, durable=True)

    held(item, max_(owner)) <+- Posting.put(_, item, owner)
    held(item, max_(owner)) <+- Gossip.heard(_, item, owner)
    Gossip.heard(other, item, owner) <~ (
        Posting.put(_, item, owner) & peers(other) & (other != here)
    )


class Client(Posting):
    say = input(to=Address, item=str, owner=str)

    Posting.put(other, item, owner) <~ say(other, item, owner)


WRITES = [
    Insert(0, "store-0", "put", (("x", "a"),)),
    Insert(0, "store-1", "put", (("x", "b"),)),
]
SAID = [
    Insert(0, "client-0", "say", (("store-0", "x", "a"),)),
    Insert(0, "client-0", "say", (("store-1", "x", "b"),)),
]


@pytest.mark.slow
@pytest.mark.parametrize(
    ("cluster", "inserts"),
    [
        (Cluster(store=Blind * 2), WRITES),
        (Cluster(store=First * 2), WRITES),
        (Cluster(store=Forwarding * 2, client=Client), SAID),
    ],
)
def test_what_a_node_does_and_passes_on_is_one_transaction(
    cluster: Cluster, inserts: list[Insert]
) -> None:
    made = coordinate(cluster, mechanism="2pc", log="contract")
    assert made.after.status == 0
    space = explore(
        cluster_of_target(Target(TargetSpec("stores"), (), made.deployed), ()),
        inserts,
        ExplorationLimits(states=3_000, duplicates=0),
    )
    groups = group_by_decided_log(space, outcomes(space)).values()
    assert groups and all(len(group) == 1 for group in groups)
    for (end,) in groups:
        one, two = (rows for _, name, rows in end.content if name == "held")
        assert one == two and len(one) == 1


class Checking(Gossip):
    """Tells the others which rows it keeps."""

    peers = roster("store")
    put = input(item=str, owner=str)
    held = table(item=Key(str), owner=str, durable=True)

    held(item, min_(owner)) <+ (put(item, owner) & notin(held(item, _)))
    held(item, min_(owner)) <+ (Gossip.heard(_, item, owner) & notin(held(item, _)))
    Gossip.heard(other, item, owner) <~ (
        put(item, owner) & notin(held(item, _)) & peers(other) & (other != here)
    )


class Choosing(Gossip):
    """Tells the others what it has computed from the rows of one tick."""

    peers = roster("store")
    put = input(item=str, owner=str)
    held = table(item=Key(str), owner=str, durable=True)
    most = scratch(item=Key(str), owner=str)

    most(item, max_(owner)) <= put(item, owner)
    held(item, owner) <+- most(item, owner)
    held(item, max_(owner)) <+- Gossip.heard(_, item, owner)
    Gossip.heard(other, item, owner) <~ most(item, owner) & peers(other) & (other != here)


class Standing(Gossip):
    """Tells the others which rows it has, until they have received them."""

    peers = roster("store")
    put = input(item=str, owner=str)
    held = table(item=Key(str), owner=str, durable=True)

    held(item, min_(owner)) <+ (put(item, owner) & notin(held(item, _)))
    held(item, min_(owner)) <+ (Gossip.heard(_, item, owner) & notin(held(item, _)))
    Gossip.heard(other, item, owner) <~ held(item, owner) & peers(other) & (other != here)


@pytest.mark.slow(quick=1)
@pytest.mark.parametrize("store", [Checking, Choosing, Standing])
def test_what_a_node_makes_of_it_first_is_refused(store: type[Program]) -> None:
    made = coordinate(Cluster(store=store * 2), mechanism="2pc")
    assert {insertion.mechanism for insertion in made.plan.insertions} <= {"delivery"}
    assert made.plan.refusals
    assert all("makes two transactions" in refusal.why for refusal in made.plan.refusals)
