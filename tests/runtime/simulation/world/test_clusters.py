"""Which nodes a simulated cluster has, and how their channels find each other."""
# fmt: off

from collections.abc import Callable
from dataclasses import replace
from pathlib import Path

import pytest

from bloomish import Address, Program, _, channel, input, table, variables
from bloomish.ir.errors import BloomishError
from bloomish.notation.elaborate import compiled
from bloomish.runtime.simulation.explore.final_states import outcomes
from bloomish.runtime.simulation.explore.verdict_based_pruning import trusted_collections
from bloomish.runtime.simulation.world.program_slicing import Dependencies, slice_cluster
from bloomish.runtime.simulation.world.simulated_cluster import (
    SimulatedCluster,
    cluster_of_target,
    load_cluster,
)
from bloomish.runtime.simulation.world.workload import inserts_from_feeds, overlapping_inserts
from bloomish.targets.program_loading import Target, load
from bloomish.targets.target_spec import TargetSpec
from tests.runtime.simulation.small import explored, nodes, roles

SHARED = Path(__file__).parents[1]
x = variables("x")


def test_only_a_program_with_a_roster_has_several_nodes_by_default() -> None:
    alone, relays = (load(f"{SHARED / 'micro.py'}:{name}") for name in ("Grow", "Relay"))
    assert cluster_of_target(alone, several=2).nodes == ("grow-0",)
    assert cluster_of_target(relays, several=2).rosters == {"relay": ("relay-0", "relay-1")}
    assert cluster_of_target(relays, ["a"]).nodes == ("a",)


class Wire(Program):
    sent = channel(to=Address, x=int)


class Sender(Wire):
    put = input(x=int)
    unrelated = channel(to=Address, x=int)

    Wire.sent("receiver-0", x) <~ put(x)


class Receiver(Wire):
    got = table(x=int)

    got(x) <= Wire.sent(_, x) & (x == 7)


def test_what_a_simulation_does_not_take() -> None:
    with pytest.raises(BloomishError, match="names its nodes itself"):
        load_cluster(f"{SHARED / 'planted.py'}:hasty", ("a", "b"))
    with pytest.raises(BloomishError):
        cluster_of_target(Target(TargetSpec("two"), (compiled(Sender), compiled(Receiver))))
    with pytest.raises(BloomishError, match="--feed needs a cluster"):
        inserts_from_feeds(["put=rows.csv"], 1, nodes(Sender, "a", "b"))


def without_wires(cluster: SimulatedCluster) -> SimulatedCluster:
    """Return the cluster as data that names no wires: the name of a channel stands for its wire."""
    members = []
    for member in cluster.members:
        collections = tuple(replace(one, wire="") for one in member.program.collections)
        members.append(replace(member, program=replace(member.program, collections=collections)))
    return replace(cluster, members=tuple(members))


def with_another_name(cluster: SimulatedCluster) -> SimulatedCluster:
    """Return the cluster with a receiver that calls the channel differently."""
    sender, receiver = cluster.members
    (channel_, table_), (rule,) = receiver.program.collections, receiver.program.rules
    atom, test = rule.body
    program = replace(
        receiver.program,
        collections=(replace(channel_, name="heard"), table_),
        rules=(replace(rule, body=(replace(atom, collection="heard"), test)),),  # type: ignore[call-arg]
    )
    return replace(cluster, members=(sender, replace(receiver, program=program)))


@pytest.mark.parametrize("change", [without_wires, with_another_name])
def test_the_two_ends_of_a_channel_belong_together(
    change: Callable[[SimulatedCluster], SimulatedCluster],
) -> None:
    cluster = change(roles(sender=Sender, receiver=Receiver))
    made = {one.collection: one.rows for one in overlapping_inserts(cluster, 1)}
    assert made == {"put": ((7,),), "unrelated": (("sender-0", 1),)}

    assert Dependencies(cluster).transitive_dependencies([("sender-0", "unrelated")]) == {
        ("sender-0", "unrelated")
    }
    part = slice_cluster(
        cluster, Dependencies(cluster).transitive_dependencies([("receiver-0", "got")])
    )
    assert [one.name for one in part.members[0].program.collections] == ["sent", "put"]
    (end,) = outcomes(explored(part, ("sender-0", "put", 7)))
    assert end.rows("receiver-0", "got") == ((7,),)

    modes = dict.fromkeys(("sent", "Wire.sent", "sender.put"), "Event")
    for mode in ("Grow", "Nondet"):
        trusted = trusted_collections(part, {**modes, "receiver.got": mode}, alone=False)
        assert (("sender-0", "put") in trusted) == (mode == "Grow")
