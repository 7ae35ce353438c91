"""A page with a running total reads the rows of its own totals, and loses no row."""

from datetime import UTC, datetime, timedelta

import pytest

from tests.runtime.evaluate.test_agreement import needs_engine
from tests.runtime.operate.edits.sites import site_of
from tests.services.random_services import loaded
from tests.services.visits import Visits

SOURCE = """\
from datetime import datetime, timedelta
from bloomish import *

a, e, p, q = variables("a e p q")

class Payroll(Service):
    slips = table(emp=Key(int), period=Key({kind}), gross=int)
    extras = table(emp=Key(int), period=Key({kind}), gross=int)
    add_slip = operation(emp=int, period={kind}, gross=int)
    add_extra = operation(emp=int, period={kind}, gross=int)
    page = query(emp=int).returns(period={kind}, total=int).first(3, by="{by}")
    plain = query(emp=int).returns(period={kind}, total=int)

    slips <+ add_slip
    extras <+ add_extra
    page.answer(p, {total}) <= page(e) & slips(e, p, _) & {table}(e, q, a) & (q <= p) & ({test})
    plain.answer(p, {total}) <= plain(e) & slips(e, p, _) & {table}(e, q, a) & (q <= p) & ({test})

cluster = Cluster(pay=Payroll)
"""
YEAR, LAST_12, SAME_YEAR = "q >= p - p % 12", "q >= p - 11", "q // 12 == p // 12"
DAYS = "q >= p - timedelta(days=11)"


def source(test, by, table="extras", total="sum_(a)"):
    kind = "datetime" if test == DAYS else "int"
    return SOURCE.format(test=test, by=by, table=table, total=total, kind=kind)


def rows_of(test, periods):
    first = datetime(2020, 1, 1, tzinfo=UTC)
    return [(9, first + timedelta(days=n) if test == DAYS else n, n) for n in periods]


def read(visits, test, size, extras):
    node = visits.start({"slips": rows_of(test, range(size)), "extras": rows_of(test, extras)})
    node.evaluator.index_in_advance(0, True)  # as for large tables
    node.run({})
    return node.run(visits.inputs([("page", (9,))])).total()


@needs_engine
@pytest.mark.slow(quick=1)
@pytest.mark.parametrize("test", [YEAR, LAST_12, SAME_YEAR, DAYS])
@pytest.mark.parametrize(
    "shape", [("-period", "slips", "sum_(a)"), ("period", "extras", "count()")]
)
def test_a_page_of_running_totals_does_not_grow(test, shape):
    visits = Visits(loaded(source(test, *shape), "Payroll"))
    few, many = (read(visits, test, size, range(size)) for size in (240, 960))
    assert 0 < many <= few


@needs_engine
@pytest.mark.slow
@pytest.mark.parametrize("test", [LAST_12, SAME_YEAR, DAYS])
def test_few_summed_rows_narrow_the_page(test):
    visits = Visits(loaded(source(test, "-period"), "Payroll"))
    few, many = (read(visits, test, size, range(100, 120)) for size in (240, 960))
    assert 0 < many <= few


@pytest.mark.slow
@pytest.mark.parametrize("test", [LAST_12, DAYS])
@pytest.mark.parametrize("by", ["period", "-period"])
def test_the_pages_together_are_the_plain_answer(tmp_path, test, by):
    (tmp_path / "payroll.py").write_text(source(test, by))
    with site_of(tmp_path, str(tmp_path / "payroll.py"), "pay-0") as site:
        node = site.nodes["pay-0"]
        for row in rows_of(test, range(60)):
            node.ask("add_slip", *row)
        for extras in ((5, 30), range(31, 60)):  # the sizes decide how a page begins
            for row in rows_of(test, extras):
                node.ask("add_extra", *row)
            rows = [*(page := node.ask("page", 9, latest=True)).rows]
            while page.cursor:
                rows += (page := node.ask("page", 9, cursor=page.cursor)).rows
            assert rows == sorted(node.ask("plain", 9).rows, reverse=by != "period") != []
