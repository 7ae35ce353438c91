"""Equal items of a list can all match.  A total or a page that would lose rows gets a warning."""

import re
import warnings
from typing import NamedTuple

import pytest

from bloomish import (
    Cluster,
    Key,
    Program,
    Refused,
    Service,
    _,
    counter,
    each,
    either,
    input,
    operation,
    partition,
    query,
    scratch,
    simulate,
    sum_,
    table,
    variables,
)
from bloomish.analysis.services.compiler.pagination_warnings import skipped_tie_warnings
from bloomish.ir.service_structure import Written
from bloomish.notation.printer import program_text

a, i, n, x, xs = variables("a i n x xs")


class Line(NamedTuple):
    account: str
    amount: int


# fmt: off
class Ledger(Service):
    balance = counter(account=str)
    post = operation(lines=list[Line]).returns(position=int, amount=int)
    look = query(account=str).returns(amount=int)
    total = scratch(amount=int)

    total(sum_(x.amount)) <= post(xs) & each(x, xs, position=_)
    post.refuse("unbalanced") <= total(n) & (n != 0)
    balance.add(a, n) <+ post(xs) & each(Line(a, n), xs, position=_)
    post.answer(i, x.amount) <= post(xs) & each(x, xs, position=i)
    look.answer(n) <= look(a) & balance(a, n)


class SplitLedger(Ledger):
    partition(by="account", groups=2)
# fmt: on


@pytest.mark.parametrize("service", [Ledger, pytest.param(SplitLedger, marks=pytest.mark.slow)])
def test_equal_lines_all_count(service):
    @simulate(Cluster(ledger=service * 1), seeds=1, faults="none")
    def story(run):
        node = run.nodes[0]
        with pytest.raises(Refused, match="unbalanced"):
            run.ask(node, "post", [("a", 5), ("a", 5), ("b", -5)])
        answer = run.ask(node, "post", [("a", 5), ("b", -10), ("a", 5)])
        assert answer.rows == [(0, 5), (1, -10), (2, 5)]
        assert [run.ask(node, "look", name).rows for name in "ab"] == [[(10,)], [(-10,)]]

    story()


def test_positions_are_printed_as_they_were_written():
    class Numbered(Program):
        given = input(items=list[str])
        rows = scratch(position=int, item=str)
        rows(i, x) <= given(xs) & each(x, xs, position=i)
        rows(0, x) <= given(xs) & each(x, ("a", "a"), position=_)

    exec(text := program_text(Numbered.ir), loaded := {"__name__": __name__})
    assert "each(x, xs, position=i)" in text
    assert loaded["Numbered"].ir == Numbered.ir


def warnings_of(rules):
    text = f"""
from bloomish import *
i, n, x, xs = variables("i n x xs")
class One(Service):
    c = counter()
    f = operation(items=list[int], maybe=list[int] | None, some=SetUnion(int)).returns(n=float)
    rows = scratch(n=int)
    {rules}
class Heir(One):
    pass
"""
    with warnings.catch_warnings(record=True, action="always") as caught:
        exec(text, {"__name__": "lists"})
    return [str(one.message) for one in caught]


@pytest.mark.parametrize(
    "rules",
    [
        "f.answer(sum_(x)) <= f(items=xs) & each(x, xs)",
        "f.answer(avg(x)) <= f(maybe=xs) & each(x, xs)",
        "f.answer(count()) <= f(items=xs) & each(x, xs)",
        "c.add(x) <+ f(items=xs) & each(x, xs)",
        "rows(x) <= f(items=xs) & each(x, xs); c.add(n) <+ rows(n)",
    ],
)
def test_a_total_over_a_list_gets_one_warning_whose_help_ends_it(rules):
    (warning,) = warnings_of(rules)
    fix = re.search(r"help: .*?`(each\(.*?\))`", warning)[1]
    assert not warnings_of(rules.replace("each(x, xs)", fix))


@pytest.mark.parametrize(
    "rules",
    [
        "f.answer(count(x)) <= f(items=xs) & each(x, xs)",
        "f.answer(max_(x)) <= f(items=xs) & each(x, xs)",
        "f.answer(sum_(x)) <= f(some=xs) & each(x, xs)",
        "rows(max_(x)) <= f(items=xs) & each(x, xs); c.add(n) <+ rows(n)",
    ],
)
def test_no_warning_if_equal_items_do_not_matter(rules):
    assert not warnings_of(rules)


def test_check_warns_of_pages_that_skip_ties():
    class Pages(Service):
        notes = table(owner=Key(str), number=Key(int), at=int)
        tied, unique, whole, since = (
            query(owner=str, bound=int, number=int).returns(by=int, other=int).first(2, by="-by")
            for _ in range(4)
        )
        tied.answer(x, n) <= tied(a, i, _) & notes(a, n, x) & (i > x)
        unique.answer(n, x) <= unique(a, i, _) & notes(a, n, x) & (n < i)
        since.answer(x, n) <= since(a, i, _) & notes(a, n, x) & (x > i)
        whole.answer(x, n) <= whole(a, i, xs) & notes(a, n, x) & either(x < i, (x == i) & (n > xs))

    service = Written(Pages.ir)
    notes = {
        name: [*skipped_tie_warnings(service, one)] for name, one in service.operations.items()
    }
    assert [name for name, some in notes.items() if some] == ["tied"]
    assert "`i > x`" in notes["tied"][0]
