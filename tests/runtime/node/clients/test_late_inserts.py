"""An insert with late rows raises, and its other rows count."""

import pytest

from bloomish import RequestFailed, RowsRejected, launch, simulate
from bloomish.runtime.client.errors import BEHIND, without_late_rows
from tests.runtime.node.support import async_test

CLICKS = """\
from bloomish import *
from bloomish import _

number, request, time = variables("number request time")


class Counter(Program):
    click = input(request=str, time=int)
    watermark = input(time=int)
    assume("ends", watermark, below="time")
    clicks = table(request=str, time=int)
    per_minute = output(minute=int, clicks=int, final=True)
    clicks(request, time) <= click(request, time)
    per_minute(time // 60, count()) <= clicks(_, time)


cluster = Cluster(counter=Counter)
"""


@pytest.mark.slow
@async_test
async def test_a_late_row_raises_and_the_rest_of_its_batch_counts(tmp_path):
    (file := tmp_path / "clicks.py").write_text(CLICKS)
    async with (
        launch(str(file), coordinate=True, data=tmp_path / "data") as cluster,
        cluster.connect("counter-0") as node,
    ):
        minutes = await node.watch("per_minute")
        await node.insert("watermark", [(90,)])
        for name in "abcd":
            if name == "c":  # the native loop answers watchers by itself
                late = await node.watch("stream_late.click")
            with pytest.raises(RowsRejected) as raised:
                await node.insert("click", [(name, 80), (name, 100)])
            assert (raised.value.count, raised.value.rows) == (1, (((name, 80), BEHIND),))
        assert await late.take(2) == [("c", 80), ("d", 80)]
        with pytest.raises(RequestFailed, match="behind the watermark"):
            await node.ask("click", 70)
        await node.insert("click", [("e", 110)])
        await node.insert("watermark", [(200,)])
        assert await minutes.take(1) == [(1, 5)]


JOBS = """\
from bloomish import *
from bloomish import _

job, node, text = variables("job node text")


class Wire(Program):
    word = channel(to=Address, job=str, text=str)


class Mapper(Wire):
    reducers = roster("reducer")
    line = input(job=str, number=int, text=str)
    kept = {kind}(job=str, text=str)
    kept(job, text) <= line(job, _, text)
    Wire.word(node, job, text + "!") <~ kept(job, text) & reducers(node)


class Reducer(Wire):
    seen = table(job=str, text=str)
    total = output(job=str, words=int, final=True)
    seen(job, text) <= Wire.word(_, job, text)
    total(job, count()) <= seen(job, _)


cluster = Cluster(mapper=Mapper, reducer=Reducer)
"""


@pytest.mark.slow
@pytest.mark.parametrize("kind", ["scratch", "table"])
@async_test
async def test_a_row_after_the_end_of_a_seal_raises_and_the_rest_counts(tmp_path, kind):
    (file := tmp_path / f"jobs_{kind}.py").write_text(JOBS.format(kind=kind))
    async with (
        launch(str(file)) as cluster,
        cluster.connect("mapper-0") as mapper,
        cluster.connect("reducer-0") as reducer,
    ):
        totals = await reducer.watch("total")
        await mapper.insert("line", [("a", 1, "x")])
        await mapper.insert("seal.end", [("a",)])
        for number, text in enumerate("yz", 2):
            with pytest.raises(RowsRejected) as raised:
                await mapper.insert("line", [("a", number, text), ("b", number, text)])
            assert raised.value.rows == ((("a", number, text), BEHIND),)
        await mapper.insert("seal.end", [("b",)])
        assert sorted(await totals.take(2)) == [("a", 1), ("b", 2)]


@pytest.mark.slow
def test_a_simulated_row_after_the_end_of_a_seal_fails_the_test(tmp_path):
    (file := tmp_path / "simulated_jobs.py").write_text(JOBS.format(kind="table"))

    @simulate(str(file), seeds=1, faults="none")
    def play(run):
        run.insert("mapper-0", "line", ("a", 1, "x"))
        run.go(1)
        run.insert("mapper-0", "seal.end", ("a",))
        run.go(1)
        run.insert("mapper-0", "line", ("a", 2, "y"), ("b", 2, "y"))
        run.go(1)

    with pytest.raises(AssertionError) as raised:
        play()
    assert raised.value.__cause__.rows == ((("a", 2, "y"), BEHIND),)


def test_a_feed_reports_only_the_rows_that_were_not_late():
    late, failing = ((1,), BEHIND), ((2,), "division by zero")
    assert without_late_rows(RowsRejected(300, [late] * 100)) is None
    assert without_late_rows(RowsRejected(2, [failing, late])).rows == (failing,)
    assert without_late_rows(RowsRejected(300, [failing] * 100)).count == 300
