"""Small Python programs whose faults are known.  The search and the sweep must both find them."""

from pathlib import Path

import pytest

from bloomish.runtime.simulation.ldfi.cluster_to_dedalus import LineageUnsupported, global_program
from bloomish.runtime.simulation.ldfi.fault_model import CrashMode, FaultBounds, FaultSet
from bloomish.runtime.simulation.ldfi.fault_search import FaultSearch
from bloomish.runtime.simulation.ldfi.fault_sweep import sweep_faults
from bloomish.runtime.simulation.world.simulated_cluster import SimulatedCluster, load_cluster
from bloomish.runtime.simulation.world.workload import overlapping_inserts

TWO_ROLES = """
from bloomish import *

n, node, x = variables("n node x")


@function
def alone(x: int) -> SetUnion(int):
    return frozenset((x,))


class Wire(Program):
    ask = channel(to=Address, sender=Address)
    tell = channel(to=Address, x=int)


class Giver(Wire):
    takers = roster("taker")
    {giver}


class Taker(Wire):
    givers = roster("giver")
    owed = const(x=int)
    owed <= [(7,)]
    {taker}


cluster = Cluster(giver=Giver, taker=Taker)
"""
TELLS = "Wire.tell(node, 7) <~ takers(node)"
PROMISE = "pre = scratch(x=int); post = scratch(x=int); pre(x) <= owed(x)"
HEARS = f"{PROMISE}; post(x) <= Wire.tell(_, x)"
GOT = "post = scratch(x=int); got = table(x=int); got(x) <= Wire.tell(_, x); post(x) <= got(x)"
KEEPS = f"{GOT}; pre = scratch(x=int); pre(x) <= owed(x)"
CRASH = "crash = input(node=Address, time=int)"
NO_CRASH = f"{PROMISE}; {CRASH}; post(x) <= owed(x) & notin(crash(_, _))"
ANSWERS = "Wire.tell(node, 7) <~ Wire.ask(_, node)"
ASKS = (
    f"{GOT}; {CRASH}; pre = scratch(x=int); Wire.ask(node, here) <~ givers(node); "
    "pre(x) <= owed(x) & givers(node) & notin(crash(node, _))"
)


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
    "a timer fires in every tick": (
        f"beat = periodic(1); {TELLS} & beat(_) & (node != here)", HEARS, (4, 3, 0, "zombie"), None,
    ),
    "one message is enough": (TELLS, KEEPS, (3, 2, 0, "zombie"), None),
    "a crash stops what is sent in its own tick": (
        TELLS, HEARS, (2, 1, 1, "frozen"), "crash of giver at 1",
    ),
    "nothing is owed where pre does not hold": (
        TELLS, f"{GOT}; pre = scratch(x=int); pre(x) <= got(x)", (3, 3, 1, "zombie"), None,
    ),
    "a constant pre always holds": (
        TELLS, f"{GOT}; pre = const(x=int); pre <= [(7,)]",
        (2, 2, 0, "zombie"), "loss from giver to taker at 1",
    ),
    "what a node sends to itself is never lost": (
        "", f"{KEEPS}; Wire.tell(here, x) <~ owed(x)", (2, 2, 0, "zombie"), None,
    ),
    "a message reaches only its receiver": (
        f"owed = const(x=int); owed <= [(7,)]; {HEARS}; {TELLS}", HEARS, (2, 1, 0, "zombie"), None,
    ),
    "a zombie must keep its promise": (ANSWERS, ASKS, (4, 1, 1, "zombie"), "crash of taker at 1"),
    "a frozen node promises nothing": (ANSWERS, ASKS, (4, 1, 1, "frozen"), None),
    "only faults fill the input crash": ("", NO_CRASH, (1, 1, 0, "zombie"), None),
    "faults do not fill a table that is called crash": (
        "", NO_CRASH.replace("input", "table"), (2, 1, 1, "zombie"), None,
    ),
    "an aggregate may choose the receiver": (
        "Wire.tell(max_(node), 7) <~ takers(node)", KEEPS,
        (2, 2, 0, "zombie"), "loss from giver to taker at 1",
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
    searched = FaultSearch(global_program(cluster, inserts, bounds.eot), bounds).search()
    assert searched.goals and not searched.untested
    assert named(searched.counterexample and searched.counterexample.faults) == faults
    swept = sweep_faults(cluster, inserts, bounds)
    assert swept.tried.complete
    assert named(swept.faults) == faults
    assert swept.broken == (() if faults is None else ("post(7,) at taker-0",))


BAD = "bad = invariant(x=int)"


@pytest.mark.parametrize(
    ("taker", "broken"),
    [
        (f"{BAD}; bad(x) <= Wire.tell(_, x)", "bad(7) at taker-0"),
        (f"{BAD}; go = scratch(x=int); at(1, go) <= [(1,)]; bad(x) <= go(x)", "bad(1) at taker-0"),
        (f"{BAD}; bad(1 // (x - 7)) <= owed(x)", "taker-0 cannot go on"),
    ],
    ids=["after a message", "only at the start", "the node cannot start"],
)
def test_a_sweep_names_what_breaks_without_any_fault(
    taker: str, broken: str, tmp_path: Path
) -> None:
    cluster = two_roles(tmp_path, TELLS, taker)
    swept = sweep_faults(cluster, [], FaultBounds(cluster.nodes, 3, 3, 1))
    assert swept.faults == frozenset()
    assert len(swept.broken) == 1 and swept.broken[0].startswith(broken)


def test_a_node_crashes_only_once(tmp_path: Path) -> None:
    twice = f"{BAD}; {CRASH}; bad(x) <= crash(node, n) & crash(node, x) & (n < x)"
    cluster = two_roles(tmp_path, "", twice)
    assert sweep_faults(cluster, [], FaultBounds(cluster.nodes, 3, 1, 2)).faults is None


def test_a_sweep_is_complete_only_if_the_limit_allows_every_state(tmp_path: Path) -> None:
    """There is one state before each tick, and one more after the first message is lost."""
    cluster = two_roles(tmp_path, TELLS, KEEPS)
    bounds = FaultBounds(cluster.nodes, 3, 2, 0)
    assert [sweep_faults(cluster, [], bounds, limit).complete for limit in (3, 4)] == [False, True]


@pytest.mark.parametrize(
    ("rule", "refused"),
    [
        ("post(choose(x)) <= owed(x)", "the aggregate choose"),
        ("post(size(alone(x))) <= owed(x)", "size expressions"),
        ("post(tick_number()) <= owed(x)", "ticknumber expressions"),
    ],
)
def test_what_has_no_lineage_is_left_to_the_sweep(rule: str, refused: str, tmp_path: Path) -> None:
    cluster = two_roles(tmp_path, "", f"{PROMISE}; {rule}")
    with pytest.raises(LineageUnsupported, match=refused):
        global_program(cluster, [], 1)
