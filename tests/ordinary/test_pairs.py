"""Two ordinary programs that share roles, and nothing else, are planned as well as each alone."""

import random
import re

import pytest

from bloomish import coordinate, simulate
from tests.ordinary.composition import RunOfFeature, composed, feature, path_of
from tests.ordinary.test_batches import NAMES

MOVABLE = [name for name in NAMES if name not in ("fifth.grain", "first.meters", "first.pumps")]
"""The programs that name no node in their rules, so that their roles can be renamed."""
PAIRS = {
    "a log and a commit": ("third.library_loans", "third.shift_swap"),
    "a log and a queue": ("third.library_loans", "second.kitchen_screens"),
    "a log and a table that varies": ("first.doors", "timers.drones"),
    "replicas as clients": ("third.invoices", "first.wiki"),
    "a log with a price": ("third.library_loans", "second.floating_licences"),
    "a log with a price at another role": ("second.meeting_rooms", "fourth.fire_dispatch"),
    **{str(seed): random.Random(seed).sample(MOVABLE, 2) for seed in range(200)},
}
RUNNABLE = [pair for pair, names in PAIRS.items() if "second.gpu_grants" not in names]
"""`gpu_grants` computes the names of its nodes, so it cannot run after its roles are renamed."""
pytestmark = pytest.mark.slow


def subjects_in(text, names):
    """Return the collections of some features that a text names, each as (feature, name).

    The full name of a collection has its role or its class only if the cluster has several roles.
    """
    paths = "|".join(map(path_of, names))
    return set(re.findall(rf"\b({paths})\.(?:\w+\.)*(\w+)", text))


def terms_of(plan, names):
    """Return what a plan gives each collection: mechanisms, their prices, and guarantees."""
    terms = set()
    for one in plan.insertions:
        assert one.entries
        sharing_ticks = subjects_in(" ".join(vars(one).get("together", ())), names)
        # The order of a cluster's roles decides which of them coordinates a commit.
        place = tuple(sorted(one.gate)) if one.mechanism == "atomic commit" else one.role
        for entry in one.entries:
            (subject,) = subjects_in(entry, names)
            speed = subject in sharing_ticks, vars(one).get("waits"), vars(one).get("shards")
            terms.add((subject, one.mechanism, place, one.price, *speed))
    for entry in plan.ledger:
        (subject,) = subjects_in(entry.subject, names)
        terms.add((subject, entry.topic, entry.role, entry.mechanism, entry.basis, entry.exception))
    return terms


@pytest.mark.sample(*(name for name in PAIRS if not name.isdigit()))
@pytest.mark.parametrize("pair", PAIRS)
def test_a_pair_has_a_plan(pair):
    names = PAIRS[pair]
    made = coordinate(composed(names))
    assert (made.status, made.plan.warnings) == (0, ())
    alone = [coordinate(composed([name])).plan for name in names]
    changed = terms_of(made.plan, names) ^ set().union(*(terms_of(one, names) for one in alone))
    first, second = ({one.role for one in plan.insertions if one.has_log} for plan in alone)
    logs = (one for one in made.plan.insertions if one.has_log and one.role in first & second)
    warned = subjects_in(" ".join(one.warning for one in logs), names)
    assert not [term for term in changed if term[0] not in warned]
    assert bool(warned) == bool(changed)


@pytest.mark.sample("a log and a commit", "a log and a table that varies")
@pytest.mark.parametrize("pair", RUNNABLE)
def test_both_oracles_hold_under_faults(pair):
    @simulate(composed(PAIRS[pair]), coordinate=True, seeds=1, faults="network")
    def both(run):
        for name in PAIRS[pair]:
            feature(name).play(RunOfFeature(run, name))

    both()
