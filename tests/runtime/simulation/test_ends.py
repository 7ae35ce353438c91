"""Clients say when they have no more input: with made-up rows, with files, when explored."""

import asyncio
import subprocess
import sys
from collections.abc import Sequence
from pathlib import Path

import pytest

from bloomish import Address, Any, Cluster, Program, assume, input, launch, output, table, variables
from bloomish.notation.elaborate import Compiled, compiled
from bloomish.runtime.evaluate.evaluator import Row
from bloomish.runtime.input.end_of_input import EndOfInput, end_inputs
from bloomish.runtime.simulation.explore.explorer import explore
from bloomish.runtime.simulation.explore.final_states import outcomes
from bloomish.runtime.simulation.explore.state_space import ExplorationLimits
from bloomish.runtime.simulation.world.simulated_cluster import SimulatedCluster, cluster_of_target
from bloomish.runtime.simulation.world.workload import (
    Insert,
    inserts_from_feeds,
    overlapping_inserts,
    random_inserts,
)
from bloomish.targets.program_loading import Target
from bloomish.targets.target_spec import TargetSpec

ROOT = Path(__file__).parents[3]
WORD_COUNT = str(ROOT / "programs" / "word_count.py")
MICRO = str(ROOT / "tests" / "programs" / "micro" / "asking.py")

k, n, why = variables("k n why")


class Shop(Program):
    """Ends its input by session, with a reason; later rows are too late."""

    do = input(session=str, number=int)
    look = input(number=int)
    finished = input(session=str, reason=str, urgent=bool, level=int, weight=float)
    assume("ends", finished, key="session")

    over = table(session=str)
    done = table(session=str, number=int)
    late = output(session=str, number=int)

    over(k) <= finished(session=k)
    done(k, n) <= do(k, n)
    late(k, n) <= do(k, n) & over(k)


class Closing(Program):
    """Ends its input as a whole, at an address that cannot be made up."""

    do = input(number=int)
    closed = input(by=Address)
    given = input(value=Any)
    assume("ends", closed)

    kept = table(number=int)
    kept(n) <= do(n)


cluster = Cluster(shop=Shop * 2, closing=Closing)


def simulated() -> SimulatedCluster:
    return cluster_of_target(Target(TargetSpec("made"), _programs(), cluster.compile()))


def _programs() -> tuple[Compiled, ...]:
    return tuple(compiled(role.program) for role in cluster.roles.values())


def lasts(inserts: Sequence[Insert]) -> list[tuple[str, str, Row]]:
    """Return the rows that say that there is no more input."""
    names = ("finished", "closed")
    found = [(one.node, one.collection, one.rows[0]) for one in inserts if one.collection in names]
    assert [one.collection in names for one in inserts] == sorted(
        one.collection in names for one in inserts
    )
    latest = max(one.time for one in inserts)
    assert all(one.time == latest for one in inserts if one.collection in names)
    return found


def test_the_inputs_that_end() -> None:
    (ending,) = end_inputs(Shop.ir)
    assert ending.collection.name == "finished"
    assert ending.end_row(("a",)) == ("a", "", True, 0, 0.0)
    (ending,) = end_inputs(Closing.ir)
    assert ending.end_row(()) is None


def test_every_partition_ends_at_every_node() -> None:
    made = overlapping_inserts(simulated(), 2)
    assert [one.collection for one in made].count("do") == 6
    assert lasts(made) == [
        (node, "finished", ("session 1", "", True, 0, 0.0)) for node in ("shop-0", "shop-1")
    ]
    drawn = random_inserts(simulated(), 3, 4, 1_000)
    sessions = sorted({one.rows[0][0] for one in drawn if one.node[:4] == "shop" and
                       one.collection == "do"})  # fmt: skip
    assert lasts(drawn) == [
        (node, "finished", (session, "", True, 0, 0.0))
        for node in ("shop-0", "shop-1")
        for session in sessions
    ]


def test_who_ends_by_himself_is_not_ended() -> None:
    ends = EndOfInput({"shop-0": Shop.ir, "shop-1": Shop.ir})
    ends.record_inserted_rows("shop-0", "do", [("a", 1), ("b", 1), ("a", 2)])
    ends.record_inserted_rows("shop-0", "look", [(7,)])
    ends.record_inserted_rows("shop-1", "finished", [("c", "tired", True, 0, 0.0)])
    rows = tuple((session, "", True, 0, 0.0) for session in "abc")  # "c" waits for all
    assert ends.rows(["shop-0", "shop-1"]) == [("shop-0", "finished", rows)]


@pytest.mark.slow
def test_an_exploration_takes_the_end_last() -> None:
    space = explore(simulated(), overlapping_inserts(simulated(), 2), ExplorationLimits())
    assert not space.bounded
    (outcome,) = outcomes(space)
    assert outcome.rows("shop-0", "over") and not outcome.rows("shop-0", "late")


def test_a_file_ends_what_it_feeds(tmp_path: Path) -> None:
    path = tmp_path / "lines.csv"
    path.write_text("job,number,text\na,1,x y\na,2,x\nb,1,z\n")
    from bloomish.analysis.load_with_coordination import load_target

    sealed = cluster_of_target(
        load_target(TargetSpec(WORD_COUNT, coordinate=True, mechanism="seal"))
    )
    inserts = inserts_from_feeds([f"line={path}"], 1_000, sealed)
    assert [one.time for one in inserts if one.collection == "line"] == [250, 500, 750]
    assert [(one.node, one.rows) for one in inserts if one.collection == "seal.end"] == [
        (node, ((job,),)) for node in ("mapper-0", "mapper-1") for job in "ab"
    ]


def bloomish(*arguments: str, stdin: str = "") -> subprocess.CompletedProcess[str]:
    return subprocess.run(
        [sys.executable, "-m", "bloomish", *arguments],
        input=stdin,
        capture_output=True,
        text=True,
        cwd=ROOT,
        timeout=180,
    )


LINES = "job,number,text\na,1,the cat and the dog\na,2,a dog\na,3,the end\nb,1,cat\n"
TOTALS = {
    ("a", "the", 3), ("a", "cat", 1), ("a", "and", 1), ("a", "dog", 2), ("a", "a", 1),
    ("a", "end", 1), ("b", "cat", 1),
}  # fmt: skip


@pytest.mark.campaign
def test_word_count_on_processes_says_exact_totals_once(tmp_path: Path) -> None:
    path = tmp_path / "lines.csv"
    path.write_text(LINES)
    done = bloomish(
        "run", WORD_COUNT, "--coordinate", "--with", "seal", "--feed", f"line={path}",
        "--until-quiet", "--data", str(tmp_path / "data"),
    )  # fmt: skip
    assert done.returncode == 0, done.stderr
    lines = sorted(line.split("  ")[1] for line in done.stdout.splitlines())
    assert lines == sorted(f'total("{job}", "{word}", {n})' for job, word, n in TOTALS)


@pytest.mark.campaign
def test_word_count_on_processes_that_are_killed(tmp_path: Path) -> None:
    """A mapper and a reducer die before the end of the input, and come back from their disks."""

    async def session() -> list[Row]:
        launching = launch(WORD_COUNT, coordinate=True, mechanism="seal", data=tmp_path / "data")
        async with launching as cluster:
            for n in range(2):
                async with cluster.connect(f"mapper-{n}") as mapper:
                    await mapper.insert("line", [("a", 10 * n + i, "x y x") for i in range(5)])
            fallen = ("mapper-1", "reducer-0", "reducer-1")
            for name in fallen:
                cluster.kill(name)
            await cluster.wait_for("dead", *fallen)
            for name in fallen:
                await cluster.restart(name)
            await cluster.wait_for("running", *fallen)
            for n in range(2):
                async with cluster.connect(f"mapper-{n}") as mapper:
                    await mapper.insert("seal.end", [("a",)])
            await cluster.quiet()
            totals: list[Row] = []
            for n in range(2):
                async with cluster.connect(f"reducer-{n}") as reducer:
                    totals += await reducer.contents("total")
            return totals

    totals = asyncio.run(asyncio.wait_for(session(), 180))
    assert sorted(totals) == [("a", "x", 20), ("a", "y", 10)]


@pytest.mark.slow
def test_the_standard_input_ends_too(tmp_path: Path) -> None:
    giver = '    """Sends what its client inserts."""\n'
    given = "    give = input(id=int)\n"
    before, _, after = Path(MICRO).read_text().partition(giver)
    answered = before + after.replace(given, f'{given}    assume("finite", give)\n', 1)
    (program := tmp_path / "finite.py").write_text(answered)
    rows = "".join(f"[{n}]\n" for n in range(7))
    done = bloomish(
        "run", f"{program}:passing", "--coordinate", "--feed", "giver:give=-", "--until-quiet",
        "--watch", "total", stdin=rows,
    )  # fmt: skip
    assert done.stdout == "taker-0  total(7)\n", done.stderr


@pytest.mark.slow
@pytest.mark.parametrize(("verb", "status"), [("sim --seeds 3", 3), ("explore", 0)])
def test_other_verbs_end_what_they_make_up(verb: str, status: int) -> None:
    """`sim` has nothing to test, because the program says nothing about what must hold."""
    done = bloomish(*verb.split(), f"{MICRO}:single", "--coordinate")
    assert done.returncode == status, done.stdout + done.stderr
    if verb == "explore":
        assert "inserted: giver-0: seal.end(True)" in done.stdout
        assert "1 outcome" in done.stdout
