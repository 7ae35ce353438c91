"""Who may claim a primary term, in the simulator: a majority must miss the primary."""

import random
from itertools import count

import pytest

from bloomish import Cluster, simulate
from bloomish.programs.protocols.keeper import Keeper
from bloomish.runtime.node.group.storage_program import LogHead
from bloomish.runtime.simulation.world.fault_schedule import SECOND, LinkFault

pytestmark = pytest.mark.slow
A, B, C = (f"replica-{number}" for number in range(3))
THREE = Cluster(replica=Keeper * 3)
STEP = 0.05


class Members:
    """Does for each storage node what `GroupMember` does: it claims, and says that it hosts."""

    def __init__(self, run):
        self.run = run
        self.claims = dict.fromkeys(run.nodes, (0, ""))
        self.hosted = dict.fromkeys(run.nodes, 0)
        self.lives = count()
        self.until(lambda: self.hosted[A] == 1)
        self.go(0.5)

    def head(self, name):
        return LogHead.from_storage_node(self.run.world.nodes[name].evaluator)

    def step(self):
        self.run.go(STEP)
        for name in self.run.nodes:
            head = self.head(name)
            term = head.term if (head.term, head.life) == self.claims[name] else 0
            if term != self.hosted[name]:
                self.hosted[name] = term
                self.run.insert(name, "hosting", (term,))
            if self.claims[name][0] <= head.term and self.run.rows(name, "vacancy"):
                self.claims[name] = (head.term + 1, str(next(self.lives)))
                self.run.insert(name, "claim", (*self.claims[name], 0))

    def go(self, seconds):
        for _ in range(round(seconds / STEP)):
            self.step()

    def until(self, is_true, seconds=10):
        for steps in range(round(seconds / STEP)):
            if is_true():
                return steps * STEP
            self.step()
        pytest.fail("it has not happened")

    def cut(self, left, right=None, kind="partition"):
        right = right or tuple(name for name in self.run.nodes if name not in left)
        self.run.world.network.partitions.append(LinkFault(kind, left, right, 0, 1000 * SECOND))

    def heal(self):
        self.run.world.network.partitions.clear()

    def primaries(self):
        return {self.head(name)[:2] for name in self.run.nodes}


@simulate(THREE, coordinate=False, seeds=1, faults="none")
def test_a_member_that_was_cut_off_deposes_nobody(run):
    members = Members(run)
    for left, right in (((B,), None), ((A,), (B,))):  # from all others, and from the primary alone
        members.cut(left, right)
        members.go(3.5)
        members.heal()
        members.go(1)
        assert members.primaries() == {(1, A)} and members.claims[B] == (0, "")
    members.cut((A,))
    members.until(lambda: members.hosted[B] or members.hosted[C], 3)  # the timeouts have grown
    members.heal()
    members.go(1)
    primary = members.head(A).holder
    members.cut((A,))  # this one leads the log again when it is back
    members.go(1)
    members.heal()
    members.go(1)
    assert members.primaries() == {(2, primary)}


@simulate(THREE, coordinate=False, seeds=3, faults="none")
def test_a_failover_does_not_wait_for_the_reports(run):
    members = Members(run)
    members.cut((A,))
    members.until(lambda: (A,) in run.rows(B, "order.log.detector.suspect"))
    assert run.rows(B, "vacancy") == [(2,)]
    assert members.until(lambda: members.hosted[B] == 2) <= 0.2


@simulate(THREE, coordinate=False, seeds=1, faults="none")
def test_a_late_claim_is_void_and_is_made_again_when_the_primary_fails(run):
    members = Members(run)
    members.cut((A,))
    while not run.rows(B, "vacancy"):
        run.go(0.01)
    members.heal()
    members.cut((B,))
    members.go(1)
    assert members.claims[B][0] == 2 and run.rows(B, "order.outstanding")
    next_slot = run.rows(B, "order.log.current")[0][0]
    assert run.rows(A, "order.log.floor")[0][0] > next_slot  # a snapshot must bring the retraction
    members.heal()
    members.until(lambda: not run.rows(B, "order.outstanding"))
    members.go(1)
    assert members.primaries() == {(1, A)}
    members.cut((A,))
    members.until(lambda: members.hosted[B] == 2)


@simulate(THREE, coordinate=False, seeds=1, faults="none")
def test_a_claim_of_the_last_release_that_is_still_on_its_way_is_ignored(run):
    members = Members(run)
    old = ("claim", 2, B, "old", 0)
    run.insert(A, "order.submission", (A, "replica-1", 10**6, 0, old))
    members.go(0.5)
    assert (10**6,) in [row[1:] for row in run.rows(C, "order.seen")]
    assert members.primaries() == {(1, A)}


@pytest.mark.sample(1)
@pytest.mark.parametrize("seed", range(20))
def test_no_minority_of_five_deposes_the_primary(seed):
    @simulate(Cluster(replica=Keeper * 5), coordinate=False, seeds=[seed], faults="none")
    def story(run):
        members = Members(run)
        chance = random.Random(seed)
        for _ in range(3):
            minority = tuple(chance.sample(run.nodes[1:], 2))
            members.cut(minority, chance.choice([None, (A,)]))
            members.go(chance.uniform(0.2, 2))
            members.heal()
            members.go(chance.uniform(0.3, 1))
        members.go(1)
        assert members.primaries() == {(1, A)}

    story()
