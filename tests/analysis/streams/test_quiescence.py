"""A final output waits until the cluster is quiescent, and then has the rows of a batch."""

from collections import Counter
from random import Random

import networkx as nx
import pytest

from bloomish import check, coordinate, simulate
from bloomish.cli.main import run
from bloomish.cli.show import as_source_text
from tests.analysis.streams.test_windows import FAULTS

HEAD = """
from bloomish import *
from bloomish import _
a, b, c, n, to = variables("a b c n to")
class Wire(Program):
    placed = channel(to=Address, a=int, b=int)
    offer = channel(to=Address, a=int, n=int)
    found = channel(to=Address, a=int, n=int)
    shards = roster("shard")
    home = scratch(number=Key(int), node=Address)
    home(index(to), to) <= shards(to)
class Loader(Wire):
    pair = input(a=int, b=int)
    done = input(yes=bool)
    assume("ends", done)
    Wire.placed(to, a, b) <~ pair(a, b) & Wire.home(a % 2, to)
    Wire.placed(to, b, a) <~ pair(a, b) & Wire.home(b % 2, to)
class Shard(Wire):
    masters = roster("master")
    pairs = table(a=int, b=int)
    pairs(a, b) <= Wire.placed(_, a, b)
    {shard}
class Master(Wire):
    result = output(a=int, n=int, final=True)
    {master}
cluster = Cluster(loader=Loader * 2, shard=Shard * 2, master=Master)
"""


def components(pairs):
    return {(min(part), len(part)) for part in nx.connected_components(nx.Graph(pairs))}


def busiest(pairs):
    degrees = Counter(a for a, _ in {*pairs, *(pair[::-1] for pair in pairs)})
    return {*sorted(degrees.items(), key=lambda item: (-item[1], item[0]))[:3]}


def reached(pairs):
    graph = nx.Graph([*pairs, (0, 0)])
    return {(0, len(nx.node_connected_component(graph, 0)))}


def distances(pairs):
    return {*nx.single_source_shortest_path_length(nx.Graph([*pairs, (0, 0)]), 0).items()}


PROGRAMS = {
    distances: (
        "best = table(a=Key(int), n=Min(int)); best <= [(0, 0)]; "
        "best(a, n) <= Wire.offer(_, a, n); "
        "Wire.offer(to, b, n + 1) <~ best(a, n) & pairs(a, b) & Wire.home(b % 2, to); "
        "Wire.found(to, a, n) <~ best(a, n) & masters(to)",
        "got = table(a=int, n=int); got(a, n) <= Wire.found(_, a, n); result <= got",
    ),
    components: (
        "labels = table(a=Key(int), n=Min(int)); labels(a, a) <= pairs(a, _); "
        "labels(a, n) <= Wire.offer(_, a, n); "
        "Wire.offer(to, b, n) <~ labels(a, n) & pairs(a, b) & Wire.home(b % 2, to); "
        "Wire.found(to, a, n) <~ labels(a, n) & masters(to)",
        "members = table(a=Key(int), n=Min(int)); members(a, n) <= Wire.found(_, a, n); "
        "result(n, count()) <= members(_, n)",
    ),
    busiest: (
        "Wire.found(to, a, count()) <~ pairs(a, _) & masters(to)",
        "totals = table(a=Key(int), n=int); totals(a, n) <+- Wire.found(_, a, n); "
        "ranked = scratch(place=int, entry=(int, int)); "
        "ranked(index((-n, a)), (-n, a)) <= totals(a, n); "
        "result(a, -n) <= ranked(c, (n, a)) & (c < 3)",
    ),
    reached: (
        "seen = table(a=int); seen <= [(0,)]; seen(a) <+ Wire.offer(_, a, _); "
        "seen(b) <+ seen(a) & pairs(a, b) & Wire.home(b % 2, here); "
        "Wire.offer(to, b, 0) <~ seen(a) & pairs(a, b) & Wire.home(b % 2, to); "
        "Wire.found(to, a, 0) <~ seen(a) & masters(to)",
        "best = table(a=Key(int), n=Max(int)); best(a, n) <= Wire.found(_, a, n); "
        "result(n, count()) <= best(_, n)",
    ),
}


def program(folder, shard, master):
    path = folder / "resting.py"
    path.write_text(HEAD.format(shard=shard, master=master))
    return str(path)


def insert_all(run, pairs):
    for number, pair in enumerate(pairs):
        run.insert(f"loader-{number % 2}", "pair", pair)
        run.go(0.005)
    for loader in ("loader-0", "loader-1"):
        assert not run.rows("master-0", "result")
        run.insert(loader, "done", (True,))


@pytest.mark.slow
@pytest.mark.sample("distances", "busiest")
@pytest.mark.parametrize("batch", PROGRAMS, ids=lambda one: one.__name__)
def test_a_final_output_shows_only_the_rows_of_a_batch(batch, tmp_path):
    path, seeds = program(tmp_path, *PROGRAMS[batch]), iter(range(100))
    made = coordinate(path)
    assert made.after.status == 0 and made.plan.insertions[0].mechanism == "rest"
    (tmp_path / "same.py").write_text(as_source_text(made.deployed.deployment))
    assert check(str(tmp_path / "same.py")).status == 0

    def attempt(run):
        chance = Random(next(seeds))
        pairs = [tuple(chance.sample(range(24), 2)) for _ in range(20)]
        insert_all(run, pairs)
        run.quiet()
        assert {*run.outputs("master-0", "result")} == batch(pairs)
        ticks = run.world.ticks
        run.go(2.0)
        assert run.world.ticks == ticks

    restarts = "restart shard-0 0.11-0.3; restart master-0 0.33-0.5; restart shard-1 0.52-0.6"
    simulate(path, coordinate=True, seeds=4, faults=FAULTS)(attempt)()
    simulate(path, coordinate=True, seeds=2, schedule=restarts)(attempt)()


@pytest.mark.slow
@pytest.mark.parametrize(
    "send",
    ["count()) <~ pairs(a, b) & (6 // a > 0)", "6 // a) <~ pairs(a, _)"],
    ids=["waiting", "monotone"],
)
def test_a_suspended_rule_holds_back_the_result(send, tmp_path):
    shard = f"{PROGRAMS[components][0]}; Wire.found(to, a, {send} & masters(to)"

    @simulate(
        program(tmp_path, shard, PROGRAMS[components][1]), coordinate=True, seeds=1, faults="none"
    )
    def attempt(run):
        insert_all(run, [(0, 1), (1, 3)])
        run.go(3.0)
        assert run.world.nodes["shard-0"].core.recovery.suspended.views
        assert not run.outputs("master-0", "result")

    attempt()


@pytest.mark.slow
def test_a_timer_before_the_output_is_named(tmp_path):
    shard = "beat = periodic(1); Wire.found(to, a, count()) <~ pairs(a, _) & masters(to) & beat(_)"
    made = coordinate(program(tmp_path, shard, PROGRAMS[busiest][1]))
    assert any("It cannot wait for quiescence" in one.why for one in made.plan.refusals)


@pytest.mark.slow
def test_a_feed_ends_an_input_that_declares_no_end(tmp_path, capsys):
    path = tmp_path / "endless.py"
    text = HEAD.format(shard=PROGRAMS[components][0], master=PROGRAMS[components][1])
    path.write_text(text.replace('assume("ends", done)', "").replace("done = input(yes=bool)", ""))
    (tmp_path / "pairs.csv").write_text("a,b\n1,2\n3,2\n7,8\n")
    feed = f"pair={tmp_path / 'pairs.csv'}"
    assert run(["run", str(path), "--coordinate", "--feed", feed, "--until-quiet"]) == 0
    shown = [line.split(maxsplit=1)[1] for line in capsys.readouterr().out.splitlines()]
    assert sorted(shown) == ["result(1, 3)", "result(7, 2)"]
