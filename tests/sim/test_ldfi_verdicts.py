"""Small Python programs whose faults are known.  The search and the sweep must both find them."""

from __future__ import annotations

from pathlib import Path

import pytest

from bloomish.runtime.simulation.ldfi.faults import CrashMode, FaultBounds, FaultSet
from bloomish.runtime.simulation.ldfi.global_program import global_program
from bloomish.runtime.simulation.ldfi.search import Attack
from bloomish.runtime.simulation.ldfi.sweep import sweep
from bloomish.runtime.simulation.world.simulated_cluster import SimulatedCluster, load_cluster
from bloomish.runtime.simulation.world.workload import overlapping_inserts

TWO_ROLES = """
from bloomish import *

n, node, x = variables("n node x")


class Wire(Program):
    tell = channel(to=Address, x=int)


class Giver(Wire):
    takers = roster("taker")
    {giver}


class Taker(Wire):
    owed = const(x=int)
    owed <= [(7,)]
    {taker}


cluster = Cluster(giver=Giver, taker=Taker)
"""
TELLS = "Wire.tell(node, 7) <~ takers(node)"
PROMISE = "pre = scratch(x=int); post = scratch(x=int); pre(x) <= owed(x)"
HEARS = f"{PROMISE}; post(x) <= Wire.tell(_, x)"
KEEPS = f"{PROMISE}; got = table(x=int); got(x) <= Wire.tell(_, x); post(x) <= got(x)"


def two_roles(folder: Path, giver: str, taker: str) -> SimulatedCluster:
    path = folder / f"{folder.name}.py"
    path.write_text(TWO_ROLES.format(giver=giver, taker=taker))
    return load_cluster(f"{path}:cluster")


def named(faults: FaultSet | None) -> str | None:
    return None if faults is None else "; ".join(sorted(map(str, faults))).replace("-0", "")


CASES = {
    "a timer counts its firings": (
        f"beat = periodic(1); {TELLS} & beat(n) & (n == 2)", KEEPS,
        (4, 3, 0, "zombie"), "loss from giver to taker at 2",
    ),
    "a table of one role does not keep the rows of another": (
        f"post = table(x=int); {TELLS}", HEARS,
        (3, 3, 0, "zombie"), "loss from giver to taker at 2",
    ),
}  # fmt: skip


@pytest.mark.parametrize(("giver", "taker", "limits", "faults"), CASES.values(), ids=CASES)
def test_both_ways_find_the_same_faults(
    giver: str,
    taker: str,
    limits: tuple[int, int, int, CrashMode],
    faults: str | None,
    tmp_path: Path,
) -> None:
    cluster = two_roles(tmp_path, giver, taker)
    bounds, inserts = FaultBounds(cluster.nodes, *limits), overlapping_inserts(cluster, 1)
    searched = Attack(global_program(cluster, inserts, bounds.eot), bounds).search()
    assert searched.goals and not searched.untested
    assert named(searched.counterexample and searched.counterexample.faults) == faults
    swept = sweep(cluster, inserts, bounds)
    assert swept.tried.complete
    assert named(swept.faults) == faults
