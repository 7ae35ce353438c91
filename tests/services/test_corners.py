"""The right values of calls in which two features meet."""

import json
from pathlib import Path

import pytest

from bloomish import Cluster, Failed, Refused, compile, simulate
from bloomish.analysis.services import plan_lock_file
from bloomish.analysis.services.operation_classes import plan_service
from bloomish.cli.main import run as main
from bloomish.targets.program_loading import load
from tests.services.programs import corners

in_corners = simulate(Cluster(shop=corners.Corners * 1), seeds=1, faults="none")


@pytest.mark.slow
@in_corners
def test_calls_that_share_a_tick_are_ranked_apart_and_lists_name_their_keys(run):
    start = run.ask("shop-0", "buy", ["first"]).token.position
    bought = [run.call("shop-0", "buy", [f"item {n}"]) for n in range(8)]
    assert max(call.result().token.position for call in bought) <= start + 2
    placed = [run.call("shop-0", "place", [one]) for one in ("jam", "tea")]
    assert [call.result().rows for call in placed] == [[(0, "jam")], [(0, "tea")]]
    assert run.ask("shop-0", "letters", ["a", "b"]).rows == [(0, frozenset("ab"))]


@in_corners
def test_a_drop_takes_narrower_and_wider_values_than_its_columns(run):
    for drop in (("withdraw", "basic", 5), ("lift", "basic")):
        run.ask("shop-0", "offer", "basic", 5)
        run.ask("shop-0", "withdraw", "basic", 6)
        run.ask("shop-0", "lift", "no such plan")
        run.go(0.5)
        assert len(run.rows("shop-0", "quota")) == 1
        run.ask("shop-0", *drop)
        run.go(0.5)
        assert not run.rows("shop-0", "quota")


@in_corners
def test_why_knows_the_limit_of_a_counter(run):
    run.ask("shop-0", "add", "tea", 2**62)
    with pytest.raises(Failed, match="beyond"):
        run.ask("shop-0", "add", "tea", 1)
    assert "would go beyond 2**62" in run.why("shop-0", 'add("tea", 1)')


@pytest.mark.slow
@simulate(Cluster(bank=corners.SplitBank * 1), seeds=1, faults="none")
def test_no_other_rule_of_an_invariant_excuses_a_commit(run):
    for account in "de":
        run.ask("bank0-0", "open_account", account)
    for pair in ("ed", "de"):
        with pytest.raises(Refused, match="broken"):
            run.ask("bank0-0", "transfer", *pair, 100)


@pytest.mark.slow
@simulate(Cluster(notes=corners.Untyped * 1), seeds=1, faults="none")
def test_pages_sort_a_set_in_a_column_of_any_as_the_tuple_that_a_client_gets(run):
    for call in (("tag", {1}), ("tag", {7, 2}), ("note", (5,)), ("note", 3)):
        run.ask("notes0-0", call[0], 0, call[1])
    run.quiet()
    whole = [3, (1,), (2, 7), (5,)]
    for node in ("notes0-0", "notes1-0"):  # one of them passes the call on to the other
        for query, expected in (("up", whole), ("down", whole[::-1])):
            found = (page := run.ask(node, query, 0)).rows[:]
            while page.cursor:
                found += (page := run.ask(node, query, 0, cursor=page.cursor)).rows
            assert [row.note for row in found] == expected


@pytest.mark.slow
def test_the_judge_accepts_a_set_that_reaches_a_client_as_a_tuple(capsys):
    assert main(["sim", f"{corners.__file__}:Untyped", "--seeds", "2"]) == 0
    assert "no property was violated" in capsys.readouterr().out


@pytest.mark.slow
@simulate(Cluster(shop=corners.Shares * 1), seeds=1, faults="none")
def test_a_call_can_delete_or_correct_a_row_on_which_an_invariant_fails(run):
    run.ask("shop-0", "drop", "tea")
    run.ask("shop-0", "put", "jam", 4)
    with pytest.raises(Refused, match="too_large"):
        run.ask("shop-0", "put", "jam", 1)
    with pytest.raises(Failed, match="division by zero"):
        run.ask("shop-0", "put", "jam", 0)
    assert [*run.rows("shop-0", "parts")] == [("jam", 4)]


def test_no_class_rests_on_a_call_that_cannot_succeed():
    assert (
        plan_service(compile(corners.Marking)).decisions["transfer"].reason.startswith("not proved")
    )
    hopeless = plan_service(compile(corners.Hopeless)).decisions["see"]
    assert hopeless.word == "ordered" and "can succeed" in hopeless.reason


@pytest.mark.parametrize(("name", "is_kept"), [("Marking", 0), ("Corners", 0), ("Hopeless", 1)])
def test_a_lock_file_does_not_keep_a_class_that_was_wrong(tmp_path, caplog, name, is_kept):
    (source := tmp_path / "locked_corners.py").write_text(Path(corners.__file__).read_text())
    (service,) = load(f"{source}:{name}").programs
    file, _ = plan_lock_file.save_lock_file(service, plan_service(service).decisions)
    assert plan_service(service).file
    written = json.loads(file.read_text())
    del written["services"][name]["prover"]  # as in release 0.5.0
    file.write_text(json.dumps(written))
    assert bool(plan_service(service).file) == is_kept != ("is ignored" in caplog.text)
