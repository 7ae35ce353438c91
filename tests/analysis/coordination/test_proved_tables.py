"""A table that `check` has proved needs no log, and no line."""

import pytest

from bloomish import coordinate, simulate
from tests.runtime.simulation.coordinated.trials import cluster_in

pytestmark = pytest.mark.slow

MAP = """
from bloomish import *
from bloomish import _
node, key, value, cell = variables("node key value cell")

class Replica(Program):
    peers = roster("replica")
    put = input(key=int, value=int)
    gossip = channel(to=Address, key=int, cell=LWWRegister(int))
    cells = table(key=Key(int), cell=LWWRegister(int), durable=True)
    beat = periodic(1.0)
    saved = output(key=int)

    cells(key, ((now(), here), value)) <= put(key, value)
    gossip(node, key, cell) <~ put(key, _) & cells(key, cell) & peers(node) & (node != here)
    gossip(node, key, cell) <~ beat(_) & cells(key, cell) & peers(node) & (node != here)
    cells(key, cell) <= gossip(_, key, cell)
    saved(key) <= put(key, _)
    {more}

cluster = Cluster(replica=Replica * 3)
"""


def has_log(made):
    return any(insertion.mechanism == "consensus" for insertion in made.plan.insertions)


def test_a_replica_of_a_convergent_map_takes_a_write_alone():
    cluster = cluster_in(MAP.format(more=""))
    made = coordinate(cluster)
    assert made.status == 0 and not has_log(made)

    @simulate(
        cluster,
        coordinate=True,
        seeds=1,
        schedule="partition replica-0|replica-1,replica-2 0.0-3.0",
    )
    def play(run):
        run.insert("replica-0", "put", (1, 5))
        run.go(1)
        assert run.outputs("replica-0", "saved") == [(1,)] and not run.rows("replica-2", "cells")
        run.go(5)
        assert run.rows("replica-2", "cells") == run.rows("replica-0", "cells") != []

    play()


@pytest.mark.parametrize(
    "more",
    [
        'assume("copies", cells)',
        "negative = invariant(key=int); negative(key) <= cells(key, _) & (key < 0)",
        "first = table(key=int, durable=True); claim = input(key=int); "
        "first(key) <+ claim(key) & notin(cells(key, _))",
    ],
    ids=["a line", "an invariant", "a flagged table behind it"],
)
def test_the_map_gets_a_log_or_a_question_if_more_depends_on_it(more):
    made = coordinate(cluster_in(MAP.format(more=more)), log="contract")
    is_asked = any(one.kind == "copies" for one in made.plan.questions)
    assert (has_log(made), is_asked) == ("assume" in more, "assume" not in more)
