"""A new comment costs no new plan, and messages still name the right lines."""

import linecache

import pytest
from click.testing import CliRunner

from bloomish import ir, simulate
from bloomish.analysis import coordinate as planning
from bloomish.analysis import result_cache
from bloomish.analysis.load_with_coordination import load_target
from bloomish.analysis.moved_lines import LineMoves, movable_lines, with_ranks
from bloomish.cli.coordinate import coordinate
from bloomish.ir.json import to_json
from bloomish.runtime.simulation.rehearsal import rehearse
from bloomish.targets.target_spec import TargetSpec

DESKS = """
from bloomish import *

to, seat, guest = variables("to seat guest")

@function
def title(guest: str) -> str:
    return "Dr " + guest

class Desk(Program):
    desks = roster("desk")
    book = input(seat=str, guest=str)
    booked = channel(to=Address, seat=str, guest=str)
    seats = table(seat=Key(str), guest=str)
    holder = output(seat=str, guest=str)
    assume("copies", seats)

    booked(to, seat, title(guest)) <~ book(seat, guest) & desks(to)

    seats(seat, guest) <+ booked(_, seat, guest) & notin(seats(seat, _)) & notin(seats(_, guest))
    holder <= seats

cluster = Cluster(desk=Desk * 3)
"""
COMMENTED = "# Three desks.\n" + DESKS.replace("\n\n    ", "\n\n    # A remark.\n\n    ")


@pytest.fixture
def use_cache(monkeypatch, tmp_path):
    def use(name):
        monkeypatch.setattr(result_cache, "cache_folder", lambda: tmp_path / name)

    use("cache")
    return use


def written(folder, text):
    (file := folder / "moved_desks.py").write_text(text)
    linecache.clearcache()
    return str(file)


def all_results(file):
    """Return the reports of `coordinate`, and the rules and warnings that a node gets."""
    options = (["--details", "--shards=2"], ["--format=json", "--shards=2"])
    reports = [CliRunner().invoke(coordinate, [file, *one]) for one in options]
    assert [report.exit_code for report in reports] == [0, 0]
    target = load_target(TargetSpec(file, True, "", 2))
    return (
        *(report.output for report in reports),
        to_json(target.cluster.deployment),
        target.warnings,
    )


@pytest.mark.slow
def test_after_a_comment_all_results_are_those_of_a_new_plan(use_cache, monkeypatch, tmp_path):
    before = all_results(written(tmp_path, DESKS))
    with monkeypatch.context() as patch:
        patch.setattr(planning, "coordinate_deployment", None)
        patch.setattr(rehearse, "_connected_roles", None)
        cached = all_results(written(tmp_path, COMMENTED))
    use_cache("empty")
    assert cached == all_results(written(tmp_path, COMMENTED))
    assert [old != new for old, new in zip(before, cached, strict=True)] == [True] * 4


@pytest.mark.slow
def test_an_edit_of_a_function_is_rehearsed_again(use_cache, monkeypatch, tmp_path):
    rehearsals = []
    monkeypatch.setattr(
        rehearse, "rehearse", lambda *_: rehearsals.append(1) or rehearse.Rehearsal(1)
    )
    for text in (DESKS, DESKS, DESKS.replace("Dr ", "Prof ")):
        assert CliRunner().invoke(coordinate, [written(tmp_path, text), "--plan"]).exit_code == 0
    assert len(rehearsals) == 2


@pytest.mark.slow
def test_a_cluster_object_is_planned_once_and_keeps_its_own_functions(use_cache, monkeypatch):
    def holders(text):
        exec(text, scope := {"__name__": "no_such_module"})
        seen = []

        @simulate(scope["cluster"], coordinate=True, seeds=1, faults="none")
        def book(run):
            run.insert("desk-1", "book", ("a1", "Ada"))
            run.quiet()
            seen.extend(run.rows("desk-0", "seats"))

        book()
        return seen

    assert holders(DESKS) == [("a1", "Dr Ada")]
    monkeypatch.setattr(planning, "coordinate_deployment", None)
    assert holders(COMMENTED.replace("Dr ", "Prof ")) == [("a1", "Prof Ada")]


def spans(*places):
    return to_json(tuple(ir.Span(file, line) for file, line in places))


def test_a_key_has_the_order_of_lines_but_not_their_numbers():
    key = with_ranks(spans(("a.py", 3), ("a.py", 7)))
    assert key == with_ranks(spans(("a.py", 5), ("a.py", 40)))
    assert key != with_ranks(spans(("a.py", 7), ("a.py", 3)))
    assert key != with_ranks(spans(("a.py", 3), ("a.py", 3)))


def test_the_lines_of_two_files_with_one_name_stay_in_the_key():
    text = spans(("x/a.py", 3), ("y/a.py", 7))
    assert movable_lines(text) == {} and with_ranks(text) == text


def test_only_the_locations_in_a_moved_file_change():
    moves = LineMoves([[3, 7], [3]], {"app/shop.py": [7, 9], "till.py": [3]})
    text = "app/shop.py:3, 7 or shop.py:7; till.py:3; workshop.py:3; 3 rules"
    assert (
        moves.in_message(text) == "app/shop.py:7, 9 or shop.py:9; till.py:3; workshop.py:3; 3 rules"
    )
