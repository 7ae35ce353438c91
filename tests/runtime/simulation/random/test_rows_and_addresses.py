"""A simulated test reads rows by the names of their columns, and hears of lost messages."""

import pickle
import warnings
from datetime import date
from decimal import Decimal
from typing import Any

import pytest

from bloomish import (
    Address,
    Cluster,
    Json,
    Key,
    Program,
    ProgramWarning,
    _,
    channel,
    here,
    input,
    output,
    simulate,
    table,
    variables,
)

n, to, who = variables("n to who")


class Shelf(Program):
    put = input(name=str, count=int, details=Json)
    items = table(name=Key(str), count=int, details=Json)
    shown = output(name=str, count=int, details=Json)
    nest = input(row=Any)
    nested = table(row=Any)
    pair = input(left=int, right=int)
    pairs = table(left=int, right=int)

    items <= put
    shown <= put
    nested <= nest
    pairs <= pair


@pytest.mark.parametrize("evaluator", ["auto", "reference"])
def test_rows_have_names_and_still_act_as_tuples(evaluator):
    @simulate(Shelf, coordinate=False, seeds=1, faults="none", evaluator=evaluator)
    def read(run):
        run.insert("shelf-0", "put", ("tea", 2, {"green": True}))
        run.insert("shelf-0", "pair", (1, 2))
        run.quiet()
        for rows in (run.rows("shelf-0", "items"), run.outputs("shelf-0", "shown")):
            assert (rows[0].name, rows[0].count, rows[0].details) == ("tea", 2, {"green": True})
            assert rows == pickle.loads(pickle.dumps(rows)) == [("tea", 2, {"green": True})]
        (pair,) = run.rows("shelf-0", "pairs")
        assert repr(pair) == "(1, 2)" and pair in {(1, 2)}
        run.insert("shelf-0", "pair", pair)
        run.insert("shelf-0", "nest", (pair,))
        run.quiet()
        assert run.rows("shelf-0", "pairs") == [(1, 2)]
        assert run.rows("shelf-0", "nested") == [((1, 2),)]

    read()


def echo(**kind):
    class Wire(Program):
        ping = channel(to=Address, who=Address, n=int, **kind)
        pong = channel(to=Address, n=int)

    class Server(Wire):
        Wire.pong(who, n) < ~Wire.ping(_, who, n)

    class Client(Wire):
        send = input(to=Address, n=int)
        answers = table(n=int)

        Wire.ping(to, here, n) < ~send(to, n)
        answers(n) <= Wire.pong(_, n)

    return Cluster(server=Server, client=Client)


def warnings_of(cluster, *inserted, **options):
    @simulate(cluster, coordinate=False, seeds=3, **options)
    def send(run):
        run.insert(*inserted)
        run.quiet()

    with warnings.catch_warnings(record=True) as found:
        warnings.simplefilter("always")
        send()
    return [one for one in found if not issubclass(one.category, ProgramWarning)]


@pytest.mark.parametrize("kind", [{}, {"durable": True}], ids=["plain", "durable"])
@pytest.mark.parametrize(
    ("address", "fix"),
    [("server", 'from `roster("server")`'), ("server-1", "one of server-0, client-0")],
)
def test_a_message_to_no_node_is_one_warning(kind, address, fix):
    (warning,) = warnings_of(echo(**kind), "client-0", "send", (address, 7), faults="none")
    assert (warning.category, warning.filename) == (RuntimeWarning, __file__)
    text = str(warning.message)
    assert f'client-0 sends ping("{address}", "client-0", 7), which is lost' in text
    assert text.endswith(fix)


def test_the_warning_can_show_any_value():
    class Sender(Program):
        send = input(n=Any)
        note = channel(to=Address, n=Any)
        note("nobody", n) < ~send(n)

    value = (Decimal("1.5"), date(2030, 1, 2), b"\xff", frozenset({1}), None, "x" * 10_000)
    (warning,) = warnings_of(Sender, "sender-0", "send", (value,), faults="none")
    assert "date(2030, 1, 2)" in str(warning.message) and len(str(warning.message)) < 500


def test_a_failed_test_names_the_lost_message():
    @simulate(echo(), coordinate=False, seeds=1, faults="none")
    def is_answered(run):
        run.insert("client-0", "send", ("server", 7))
        run.quiet()
        assert run.rows("client-0", "answers")

    with pytest.raises(AssertionError) as caught:
        is_answered()
    assert "the cluster has no node 'server'" in caught.value.__notes__[0]


def test_faults_and_replies_to_the_test_itself_give_no_warning():
    assert not warnings_of(echo(), "client-0", "send", ("server-0", 7), faults="loss=0.5,crash=1")
    assert not warnings_of(echo(), "server-0", "ping", ("server-0", "me", 7), faults="none")


@pytest.mark.parametrize("coordinate", [False, True])
def test_a_failed_test_names_the_rejected_row(coordinate):
    @simulate(Shelf, seeds=1, faults="none", coordinate=coordinate)
    def is_replaced(run):
        for count in (1, 2):
            run.insert("shelf-0", "put", ("tea", count, None))
            run.quiet()
        assert [row.count for row in run.rows("shelf-0", "items")] == [2]

    with pytest.raises(AssertionError) as caught:
        is_replaced()
    (note,) = caught.value.__notes__
    begins = "has skipped a command" if coordinate else "has not taken put('tea', 2,"
    assert note.startswith(f"shelf-0 {begins}") and "key conflict" in note
