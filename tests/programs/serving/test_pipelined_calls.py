"""Calls that reach a replica in one tick take effect in the order of their requests."""

from functools import cache

import pytest

from bloomish import Key, Service, _, function, operation, query, table, variables
from tests.programs.serving.test_transcripts import stock
from tests.services.simulated import cluster_of
from tests.services.transcripts import transcript

pytestmark = pytest.mark.slow
number, text = variables("number text")
SENT = [7, 3, 9, 1, 8, 2, 6, 0, 5, 4, 9, 3]
"""More than ten, so that the names of the requests get longer."""


@function
def digit(number: int) -> str:
    return str(number)


class Journal(Service):
    written = table(one=Key(int), text=str)
    last = table(one=Key(int), number=int)

    append = operation(text=str, ordered=True)
    append_slowly = operation(number=int, ordered=True)  # a function needs a trial
    overwrite = operation(number=int, late=True)
    read = query().returns(text=str)
    read_last = query().returns(number=int)

    written <= [(0, "")]
    written(0, text + number) < +-append(number) & written(0, text)
    written(0, text + digit(number)) < +-append_slowly(number) & written(0, text)
    last(0, number) < +-overwrite(number)
    read.answer(text) <= read() & written(_, text)
    read_last.answer(number) <= read_last() & last(_, number)


@cache
def journal():
    return cluster_of(Journal, {"overwrite"})


@pytest.mark.parametrize("has_keys", [False, True])
def test_ordered_calls_keep_their_order_whatever_their_ids_are(has_keys):
    cluster, run = transcript(journal(), "", "")
    for place, value in enumerate(SENT):
        options = {"idempotency_key": f"key {place}"} if has_keys else {}
        if place % 3:
            run.call("c", "append", str(value), **options)
        else:
            run.call("c", "append_slowly", value, **options)
    cluster.skip(1.0)
    assert run.ask("a", "read").rows == [("".join(map(str, SENT)),)]
    cluster.ends_well()


def test_the_last_of_several_free_calls_wins():
    cluster, run = transcript(journal(), "", "")
    for place, value in enumerate([*SENT, 11]):
        run.call("c", "overwrite", value, idempotency_key=f"key {place}")
    cluster.skip(1.0)
    assert run.ask("a", "read_last").rows == [(11,)]
    cluster.ends_well()


def test_an_ordered_call_does_not_overtake_a_free_call_of_its_tick():
    cluster, run = transcript(stock(), "", "")
    run.call("c", "restock", 1, 10)
    run.call("c", "write_off", 1, 4).result()
    cluster.skip(1.0)
    assert run.ask("a", "left", 1).rows == [(6,)]
    cluster.ends_well()
