"""Only the rule with `first`, `min_` or `max_` stops early, and that changes no answer."""

import json
from dataclasses import replace

import pytest

from bloomish import compile
from bloomish.analysis.services.compiler.service_compiler import compile_service
from bloomish.ir.errors import BloomishError
from bloomish.ir.json import from_json, to_json
from bloomish.runtime.evaluate.plan.planner import plan_program
from tests.runtime.operate.edits.sites import site_of
from tests.services.programs import box_office


@pytest.fixture(scope="module")
def office():
    return compile_service(compile(box_office.Office), frozenset())


def seats(node, query):
    """Return the first column of all pages of a query."""
    found, page = [], node.ask(query, "x", latest=True)
    while True:
        found += [row.seat for row in page.rows]
        if not getattr(page, "cursor", None):
            return found
        page = node.ask(query, "x", cursor=page.cursor)


@pytest.mark.slow
def test_a_rule_that_stops_sees_all_rows_of_a_scratch(tmp_path):
    with site_of(tmp_path, box_office.__file__, "office-0") as site:
        node = site.nodes["office-0"]
        buyers = ["eve", "eve", "ada", "eve", "ada", "eve", "ada"]
        assert [node.ask("buy", "x", who).rows for who in buyers] == [[(n,)] for n in range(7)]
        node.ask("ban", "eve")
        node.ask("note", "x")
        assert (site.rows("last_void"), site.rows("tally")) == ([("x", 5)], [(5,)])
        assert seats(node, "free") == [7, 8, 9, 10, 11]
        assert seats(node, "sold") == [6, 5, 4, 3, 2, 1, 0]
        assert seats(node, "void") == seats(node, "counted") == [5, 3, 1, 0]
        assert seats(node, "second") == seats(node, "best") == [7]


HISTOGRAM = """
from bloomish import *
from bloomish import _

day, since = variables("day since")

class Orders(Service):
    orders = table(id=Key(int), day=int)
    order = operation(id=int, day=int)
    bars = query(since=int).returns(day=int, orders=int).first(2, by="day")

    orders <+ order
    bars.answer(day, count()) <= bars(since) & orders(_, day) & (day >= since)

cluster = Cluster(shop=Orders)
"""


@pytest.mark.slow
def test_the_first_groups_of_a_range_are_counted(tmp_path):
    (tmp_path / "histogram.py").write_text(HISTOGRAM)
    with site_of(tmp_path, str(tmp_path / "histogram.py"), "shop-0") as site:
        node = site.nodes["shop-0"]
        for number, day in enumerate([5, 1, 3, 3, 7, 5, 3]):
            node.ask("order", number, day)
        page = node.ask("bars", 2, latest=True)
        assert page.rows == [(3, 3), (5, 2)]
        assert node.ask("bars", 2, cursor=page.cursor).rows == [(7, 1)]


def test_no_helper_stops_and_a_scratch_without_a_join_needs_none(office):
    rules = office.program.rules
    stopping = {rule.head for rule in rules if rule.stop_after}
    helpers = {rule.head for rule in rules if ".wanted" in rule.head}
    assert "serving.ordered.buy.pick" in stopping and stopping.isdisjoint(helpers)
    assert any(".lapsed." in one for one in helpers)
    assert not any(".taken." in one for one in helpers if ".best." not in one)


@pytest.mark.slow
@pytest.mark.parametrize("change", ["head", "body"])
def test_a_stop_is_an_error_in_another_rule(office, change):
    rules = office.program.rules
    rule = next(one for one in rules if one.head == "serving.viewed.free.free.found")
    if change == "head":
        copy = replace(rule, head="serving.viewed.sold.sold.found")
    else:
        body = (replace(one, order=None) if hasattr(one, "order") else one for one in rule.body)
        copy = replace(rule, body=tuple(body))
    program = replace(office.program, rules=(*rules, replace(copy, name="copy")))
    with pytest.raises(BloomishError, match="would stop after the first rows"):
        plan_program(program, office.externals, {"office": ["office-0"]})
    with pytest.raises(BloomishError, match="would stop after the first rows"):
        to_json(program)


def test_a_stop_is_stored_with_its_atom_and_tells_two_rules_apart(office):
    rule = next(one for one in office.program.rules if one.stop_after and one.stop_after.start)
    text = to_json(rule, spans=False)
    (order,) = (one["order"] for one in json.loads(text)["body"] if "order" in one)
    assert [*order][-2:] == ["first", "start"] and "stop_after" not in text
    assert from_json(text) == rule != replace(rule, stop_after=None)
