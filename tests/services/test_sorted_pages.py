"""Pages that are sorted by several columns, and pages that the caller makes smaller."""

import random
from typing import Literal

import pytest

from bloomish import (
    Cluster,
    Key,
    ProgramError,
    RequestFailed,
    Service,
    _,
    count,
    operation,
    query,
    simulate,
    table,
    variables,
)
from bloomish.ir.json import from_json, to_json
from bloomish.lattices.values import order_key
from bloomish.runtime.client.service import page_cursors
from bloomish.runtime.simulation.random.seeded_run import run_seed
from bloomish.runtime.simulation.services.reference_machine import MachineCall
from tests.runtime.operate.edits.sites import site_of
from tests.services.simulated import cluster_of, under_all_faults
from tests.services.visits import Visits, notes_of

at, board, id_, pinned, rank, state, title = variables("at board id_ pinned rank state title")
State = Literal["open", "done"]
Title = str | None
COLUMNS = {"id": int, "pinned": bool, "state": State, "rank": int, "title": Title, "at": int}
ORDERS = {
    "by_rank": ("-rank", "at"),
    "by_ties": ("-rank",),
    "by_pin": ("-pinned", "-at"),
    "by_three": ("state", "title", "-at"),
    "by_title": ("rank", "-title", "pinned"),
}


# fmt: off
class Board(Service):
    cards = table(id=Key(int), board=str, pinned=bool, state=State, rank=int, title=Title, at=int)
    put = operation(**COLUMNS, late=True)
    drop = operation(id=int, late=True)
    by_rank = query(board=str).returns(**COLUMNS).first(4, by=ORDERS["by_rank"])
    by_ties = query(board=str).returns(**COLUMNS).first(4, by=ORDERS["by_ties"])
    by_pin = query(board=str).returns(**COLUMNS).first(4, by=ORDERS["by_pin"])
    by_three = query(board=str).returns(**COLUMNS).first(4, by=ORDERS["by_three"])
    by_title = query(board=str).returns(**COLUMNS).first(4, by=ORDERS["by_title"])
    counted = query(limit=str).returns(rank=int, at=int, n=int).first(4, by=["rank", "-at"])

    cards(id_, "b", pinned, state, rank, title, at) <+- put(id_, pinned, state, rank, title, at)
    cards(id_) <- drop(id_)
    for page in (by_rank, by_ties, by_pin, by_three, by_title):
        page.answer(id_, pinned, state, rank, title, at) <= (
            page(board) & cards(id_, board, pinned, state, rank, title, at)
        )
    counted.answer(rank, at, count()) <= counted(board) & cards(_, board, _, _, rank, _, at)
# fmt: on


def cards(number, times=6):
    pick = random.Random(number).choice
    titles = (None, "a", "a long title, the first", "a long title, the second")
    for n in range(number):
        state = pick(("open", "done"))
        yield n, pick((False, True)), state, pick(range(3)), pick(titles), pick(range(times))


def in_order(rows, order):
    rows = sorted(rows)
    for name in reversed(order):
        place = [*COLUMNS].index(name.strip("-"))
        rows.sort(key=lambda row, place=place: order_key(row[place]), reverse=name[0] == "-")
    return rows


def pages(run, name, **options):
    found = [run.ask("board-0", name, "b", **options)]
    while found[-1].cursor:
        found.append(run.ask("board-0", name, "b", cursor=found[-1].cursor, **options))
    return [one.rows for one in found]


on_one = simulate(Cluster(board=Board * 1), seeds=1, faults="none")


@pytest.mark.slow
@on_one
def test_pages_of_any_size_have_each_row_once_and_in_order(run):
    rows = [*cards(40)]
    for row in rows:
        run.ask("board-0", "put", *row)
    for name, order in ORDERS.items():
        for limit, size in ((None, 4), (3, 3), (9, 4)):
            found = pages(run, name, limit=limit)
            assert {*map(len, found[:-1])} == {size}
            assert sum(found, []) == in_order(rows, order)
    groups = sorted({(row[3], -row[5]) for row in rows})
    assert [(one.rank, -one.at) for one in sum(pages(run, "counted", limit_=1), [])] == groups
    for wrong in (0, True, "3"):
        with pytest.raises(RequestFailed, match="at least one row"):
            run.ask("board-0", "by_rank", "b", limit=wrong)


@pytest.mark.slow
def test_a_client_that_knows_only_one_sort_column_pages_by_whole_rows(tmp_path, monkeypatch):
    monkeypatch.setattr(page_cursors, "sorted_input", lambda query: "unknown")
    (tmp_path / "one_board.py").write_text(
        f"from {__name__} import Board, Cluster\ncluster = Cluster(b=Board * 1)"
    )
    with site_of(tmp_path, str(tmp_path / "one_board.py"), "b-0") as site:
        node, rows = site.nodes["b-0"], [*cards(12)]
        for row in rows:
            node.ask("put", *row, timeout=60)
        found = (page := node.ask("by_three", "b")).rows[:]
        while page.cursor:
            found += (page := node.ask("by_three", "b", cursor=page.cursor)).rows
    assert found == in_order(rows, ORDERS["by_three"])


@pytest.mark.slow
def test_a_page_reads_few_rows_although_many_tie_in_the_first_column():
    visits = Visits(Board)
    rows = {"cards": [(n, "b", *rest) for n, *rest in cards(3000, times=10**6)]}
    for name in ("by_rank", "by_ties", "by_pin", "by_three", "counted"):
        work = visits.of(rows, MachineCall(name, ("b",)))
        assert 0 < sum(rows for rule, rows in work.items() if visits.rules[rule].span.line) < 150
    assert not [one for one in notes_of(Board) if one.is_likely]


@pytest.mark.slow
def test_the_pages_of_replicas_under_faults_are_those_of_one_machine():
    cluster = cluster_of(Board)
    program = cluster.member("a").program
    assert to_json(from_json(to_json(program))) == to_json(program)
    assert not run_seed(under_all_faults(cluster), 0).violations


@pytest.mark.parametrize("by", [(), ("a", "a"), ("a", "-a"), ("a", "c"), ("a", 1), "a,b"])
def test_an_order_names_different_columns_of_the_answer(by):
    with pytest.raises(ProgramError, match="a plain column of the answer"):

        class Wrong(Service):
            page = query().returns(a=int, b=int).first(2, by=by)
