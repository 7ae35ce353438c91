"""Runs every set of faults within the bounds: slow, but simple enough to check the search with."""

from collections.abc import Iterator
from itertools import combinations, product
from math import comb

from bloomish.ir.errors import BloomishError
from bloomish.runtime.simulation.ldfi.fault_model import (
    Crash,
    FaultBounds,
    FaultSet,
    Omission,
)
from bloomish.runtime.simulation.ldfi.fault_search import FaultSearch, FaultSearchResult

MOST_SETS = 1_000_000


def count_fault_sets(bounds: FaultBounds) -> int:
    """Return the number of fault sets: the choices of crashes times the subsets of losses."""
    crashes = sum(
        comb(len(bounds.nodes), count) * bounds.eot**count
        for count in range(min(bounds.crashes, len(bounds.nodes)) + 1)
    )
    return int(crashes << len(_possible_losses(bounds)))


def _possible_losses(bounds: FaultBounds) -> list[Omission]:
    return [
        Omission(sender, receiver, time)
        for time in range(1, min(bounds.eff, bounds.eot + 1))
        for sender in bounds.nodes
        for receiver in bounds.nodes
        if sender != receiver
    ]


def _crash_sets(bounds: FaultBounds) -> Iterator[frozenset[Crash]]:
    for count in range(min(bounds.crashes, len(bounds.nodes)) + 1):
        for nodes in combinations(bounds.nodes, count):
            for times in product(range(1, bounds.eot + 1), repeat=count):
                yield frozenset(map(Crash, nodes, times))


def _fault_sets(bounds: FaultBounds) -> Iterator[FaultSet]:
    """Yield all sets of faults, beginning with the sets that have few losses and few crashes."""
    losses = _possible_losses(bounds)
    for count in range(len(losses) + 1):
        for lost in combinations(losses, count):
            for crashed in _crash_sets(bounds):
                yield crashed.union(lost)


def _drop_redundant_losses(faults: FaultSet, bounds: FaultBounds) -> FaultSet:
    """Leave out the losses of messages that a crash stops anyway."""
    silent = {
        (fault.node, tick)
        for fault in faults
        if isinstance(fault, Crash)
        for tick in _ticks_after_crash(fault, bounds)
    }
    deaf = silent if bounds.mode == "frozen" else set()
    return frozenset(
        fault
        for fault in faults
        if isinstance(fault, Crash)
        or (
            (fault.sender, fault.time) not in silent
            and (fault.receiver, fault.time + 1) not in deaf
        )
    )


def _ticks_after_crash(crash: Crash, bounds: FaultBounds) -> range:
    """Return the ticks at which a crashed node is down."""
    return range(crash.time, bounds.eot + 2)


def try_all_fault_sets(attack: FaultSearch) -> FaultSearchResult:
    """Run every fault set until one breaks the program; refuse if there are too many."""
    count = count_fault_sets(attack.bounds)
    if count > MOST_SETS:
        raise BloomishError(
            f"{count:,} fault sets are too many to try one by one; the limit is {MOST_SETS:,}. "
            "Use smaller bounds, or leave out --exhaustive"
        )
    tried: set[FaultSet] = set()
    for faults in _fault_sets(attack.bounds):
        faults = _drop_redundant_losses(faults, attack.bounds)
        if faults not in tried:
            tried.add(faults)
            attack.progress(f"{len(tried):,} of {count:,} sets of faults")
            if attack.try_faults(faults):
                break
    return attack.result
