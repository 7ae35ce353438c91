"""A column of type `Any` keeps sets and values of mixed types, on each path of a call."""

from typing import Any

import pytest

from bloomish import (
    Cluster,
    Key,
    Service,
    SetUnion,
    operation,
    query,
    simulate,
    table,
    variables,
)

i, x = variables("i x")
pytestmark = pytest.mark.slow


# fmt: off
class Mixed(Service, offline=True):
    early = table(id=Key(str), value=Any)
    late = table(value=Any)
    numbers = table(value=int)
    words = table(value=str)
    add = operation(tags=SetUnion(str))
    order = operation(tags=SetUnion(str), ordered=True)
    equal = query().returns(id=str)
    page = query().returns(value=Any).first(2, by="value")

    numbers <= [(1,), (2,), (3,)]
    words <= [("a",), ("b",), ("c",)]
    early(i, x) <+ add(x) & add.id(i)
    late(x) <+ order(x)
    equal.answer(i) <= early(i, x) & late(x)
    page.answer(x) <= numbers(x)
    page.answer(x) <= words(x)
# fmt: on


def test_a_free_call_stores_the_set_that_an_ordered_call_stores():
    @simulate(Cluster(one=Mixed * 1), seeds=1, faults="none")
    def story(run):
        for _ in range(3):
            run.ask("one-0", "order", {"a", "b"})
            run.ask("one-0", "add", {"a", "b"})
        run.ask("one-0", "order", {"a", "b"})
        assert len(run.ask("one-0", "equal").rows) == 3

    story()


def test_pages_go_on_from_numbers_to_texts():
    @simulate(Cluster(one=Mixed * 1), seeds=1, faults="none")
    def story(run):
        pages = [run.ask("one-0", "page")]
        while pages[-1].cursor:
            pages.append(run.ask("one-0", "page", cursor=pages[-1].cursor))
        assert [row.value for page in pages for row in page.rows] == [1, 2, 3, "a", "b", "c"]

    story()
