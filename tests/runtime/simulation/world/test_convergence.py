"""`converged(collection)`: at rest, all replicas hold the same rows."""

import json
from pathlib import Path

import pytest

from bloomish import Program, assume, simulate, table
from bloomish.cli.main import run
from bloomish.ir.errors import BloomishError
from bloomish.notation.printer import program_text
from bloomish.runtime.simulation.random.simulate_decorator import SimulatedRun
from bloomish.runtime.simulation.world.convergence_check import (
    ConvergedCollection,
    converged_collections,
    find_disagreement,
    with_converged,
)
from bloomish.runtime.simulation.world.simulated_cluster import load_cluster
from tests.runtime.simulation.agreeing import Items, Merged
from tests.runtime.simulation.small import roles

AGREEING = Path(__file__).parents[1] / "agreeing.py"


def reported(capsys: pytest.CaptureFixture[str], *arguments: str) -> dict[str, object]:
    command, name, *options = arguments
    status = run([command, f"{AGREEING}:{name}", *options, "--format", "json"])
    report = json.loads(capsys.readouterr().out)
    assert report["status"] == status
    return dict(report)


@pytest.mark.slow
def test_several_outcomes_are_fine_if_replicas_agree(capsys: pytest.CaptureFixture[str]) -> None:
    report = reported(capsys, "explore", "merged", "--duplicates", "0")
    assert report["outcomes"] == 4
    assert report["status"] == 0 and not report["violations"] and "differ" not in report


@pytest.mark.parametrize(
    ("options", "nodes"),
    [
        ((), ["secret-0", "secret-1"]),
        (("--nodes", "3"), ["secret-0", "secret-1", "secret-2"]),
        (("--nodes", "a,b"), ["a", "b"]),
    ],
)
def test_a_program_with_a_roster_runs_on_several_nodes(
    capsys: pytest.CaptureFixture[str], options: tuple[str, ...], nodes: list[str]
) -> None:
    feeding = ("--duplicates", "0", "--states", "500")
    report = reported(capsys, "explore", "Secret", *options, *feeding)
    inserts = report["inserts"]
    assert isinstance(inserts, list)
    assert sorted({text.partition(":")[0] for text in inserts}) == nodes


def test_a_cluster_has_a_node() -> None:
    assert run(["explore", f"{AGREEING}:Secret", "--nodes", "0"]) == 2


@pytest.mark.slow
@pytest.mark.parametrize("options", [["secret"], ["unstated", "--converged", "gone"]])
def test_the_explorer_shows_how_replicas_come_to_differ(
    capsys: pytest.CaptureFixture[str], options: list[str]
) -> None:
    report = reported(capsys, "explore", *options, "--duplicates", "0")
    assert report["status"] == 1
    (violation,) = report["violations"]  # type: ignore[misc, attr-defined]
    assert violation["what"].startswith("replicas differ: only node-")
    assert violation["schedule"]


@pytest.mark.slow
@pytest.mark.parametrize(
    ("name", "losses", "status"), [("once", 0, 0), ("once", 1, 1), ("sure", 1, 0)]
)
def test_a_row_that_is_sent_once_can_be_lost(
    capsys: pytest.CaptureFixture[str], name: str, losses: int, status: int
) -> None:
    report = reported(capsys, "explore", name, "--duplicates", "0", "--losses", str(losses))
    assert report["status"] == status
    assert (") never reaches node-" in str(report["violations"])) == bool(status)


@pytest.mark.parametrize(("name", "status"), [("merged", 0), ("secret", 1), ("gossip", 0)])
def test_the_simulator_compares_replicas_at_rest(
    capsys: pytest.CaptureFixture[str], name: str, status: int
) -> None:
    report = reported(capsys, "sim", name, "--no-coordinate", "--seeds", "10")
    assert report["status"] == status
    assert ("replicas differ: gone" in str(report["violations"])) == bool(status)


def test_one_node_agrees_with_nobody(capsys: pytest.CaptureFixture[str]) -> None:
    report = reported(capsys, "sim", "alone", "--no-coordinate", "--seeds", "2")
    assert report["status"] == 3
    untested = report["untested"]
    assert [one["property"] for one in untested] == [  # type: ignore[attr-defined]
        "converged(have)",
        "converged(gone)",
    ]


def test_the_decorator_tests_it_too() -> None:
    def put_and_take(run: SimulatedRun) -> None:
        run.insert("node-0", "put", (1,))
        run.quiet()
        run.insert("node-0", "take", (1,))
        run.quiet()

    simulate(f"{AGREEING}:merged", coordinate=False, seeds=2)(put_and_take)()
    with pytest.raises(AssertionError, match="replicas differ: gone of node-0"):
        simulate(f"{AGREEING}:unstated", coordinate=False, seeds=2, converged=["gone"])(
            put_and_take
        )()


def test_a_subclass_states_what_it_inherits() -> None:
    (have, gone) = converged_collections(load_cluster(f"{AGREEING}:merged"))
    assert (have.collection, gone.collection) == ("have", "gone")
    assert have.nodes == ("node-0", "node-1")
    assert "converged(have)" in program_text(Merged.ir)


def test_events_are_not_compared_at_rest() -> None:
    cluster = with_converged(load_cluster(f"{AGREEING}:merged"), ["added"])
    with pytest.raises(BloomishError, match="`added` holds events"):
        converged_collections(cluster)


def test_a_mistyped_collection_is_an_error() -> None:
    with pytest.raises(BloomishError, match="there is no such collection"):
        with_converged(load_cluster(f"{AGREEING}:merged"), ["hvae"])


class Keeper(Program):
    kept = table(key=int, value=int)
    assume("fd", kept, key="key", value="value")


def test_only_the_roles_that_have_a_collection_must_agree_on_it() -> None:
    cluster = with_converged(roles(node=Items, keeper=Keeper), ["gone"])
    assert converged_collections(cluster) == (
        ConvergedCollection("have", ("node-0",)),
        ConvergedCollection("gone", ("node-0",)),
    )


def test_a_difference_names_only_the_replicas_that_have_more() -> None:
    found = find_disagreement(
        ConvergedCollection("have", ("a", "b", "c")), {"a": [], "b": [], "c": [(1,)]}
    )
    assert str(found) == "only c has have(1)"
