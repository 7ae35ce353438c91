"""A cycle of messages that counts its rounds gets a barrier, and ends as plain Python does."""

import math
from collections import Counter

import pytest

from bloomish import check, coordinate, simulate
from bloomish.cli.show import as_source_text
from tests.programs.worlds import streams

LINKS = streams.LINKS
FAULTS = "loss=0.1,duplicate=0.1,reorder=0.5"
RESTARTS = "restart worker-0 0.02-0.3; restart worker-1 0.4-0.5"
DONE = 'done = input(yes=bool); assume("ends", done)'
SUMS = """
from bloomish import *
from bloomish import _
k, r, to, x = variables("k r to x")
class Worker(Program):
    workers = roster("worker")
    home = scratch(number=Key(int), node=Address)
    given = input(key=int, value=int)
    {end}
    sent = channel(to=Address, round=int, key=int, value=int)
    got = table(round=int, key=int, value=int)
    seeds = table(key=int, value=int)
    state = scratch(round=int, key=int, value=int)
    home(index(to), to) <= workers(to)
    seeds <= given
    state(0, k, x) <= seeds(k, x)
    sent(to, r, k, x) <~ state(r, k, x) & home(k % 2, to)
    got(r, k, x) <= sent(_, r, k, x)
    state(r + 1, k + 1, sum_(x)) <= got(r, k, x) & (r < 3)
    shown = output(round=int, key=int, value=int)
    shown <= state
cluster = Cluster(worker=Worker * 2)
"""


def ranking():
    degree, rank = Counter(a for a, _ in LINKS), dict.fromkeys(range(4), 1.0)
    for _ in range(6):
        shares = {p: [rank[a] / degree[a] for a, b in LINKS if b == p] for p in rank}
        rank = {page: 0.15 + 0.85 * math.fsum(shares[page]) for page in rank}
    return rank


def walking():
    walks, most = Counter({0: 1}), Counter()
    for _ in range(7):
        walks = sum((Counter({b: walks[a]}) for a, b in LINKS), Counter())
        most |= walks
    return dict(most)


def learning():
    return {100: 1, 101: 4, 102: 10, 103: 22, 104: 46}


@pytest.mark.slow
@pytest.mark.sample("walking", "learning")
@pytest.mark.parametrize("batch", [ranking, walking, learning], ids=lambda one: one.__name__)
def test_rounds_end_as_a_batch_does(batch):
    cluster = getattr(streams, batch.__name__)
    made = coordinate(cluster)
    assert made.after.status == 0 and [one.mechanism for one in made.plan.insertions] == ["rounds"]

    def attempt(run):
        if batch is walking:
            run.go(0.6)
            for number, link in enumerate(LINKS):
                run.insert(f"worker-{number % 3}", "edge", link)
                run.go(0.01)
            for number in range(3):
                run.insert(f"worker-{number}", "stream_rounds.end", (True,))
        run.quiet()
        nodes = ["master-0"] if batch is learning else run.nodes
        rows = [row for node in nodes for row in run.rows(node, "result")]
        assert dict(rows) == pytest.approx(batch()) and len(rows) == len(batch())
        steps = [run.rows(node, "stream_rounds.current") for node in run.nodes]
        run.go(2.0)
        assert steps == [run.rows(node, "stream_rounds.current") for node in run.nodes]

    simulate(cluster, coordinate=True, seeds=4, faults=FAULTS)(attempt)()
    simulate(cluster, coordinate=True, seeds=2, schedule=RESTARTS)(attempt)()


@pytest.mark.slow
def test_a_key_that_cannot_be_proved_becomes_an_invariant(tmp_path):
    made = coordinate(streams.ranking)
    assert "got" in made.plan.insertions[0].checked_keys
    (tmp_path / "same.py").write_text(as_source_text(made.deployed.deployment))
    assert check(str(tmp_path / "same.py")).status == 0
    source = open(streams.__file__).read().replace("& Workers.home(a % 3, here)", "")
    source = source.replace("rank(0, a, 1.0)", "rank(0, a, 1.0 + i)").replace(
        "<= degree(a, _) ", "<= degree(a, _) & Workers.home(i, here)"
    )
    (tmp_path / "twice.py").write_text(source)
    with pytest.raises(AssertionError, match="got_key_conflict"):
        simulate(f"{tmp_path}/twice.py:ranking", coordinate=True, seeds=1)(
            lambda run: run.quiet()
        )()


@pytest.mark.slow
@pytest.mark.parametrize(("end", "mechanism"), [("", "local order"), (DONE, "rounds")])
def test_rounds_replace_an_order_if_the_program_says_when_its_input_ends(end, mechanism, tmp_path):
    (tmp_path / "sums.py").write_text(SUMS.format(end=end))
    first = coordinate(str(tmp_path / "sums.py")).plan.insertions[0]
    assert first.mechanism == mechanism and ('assume("ends", done)' in first.warning) == (not end)
