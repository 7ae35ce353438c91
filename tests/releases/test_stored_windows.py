"""A stream that release 0.9.0 has stored keeps its rows, until a line asks for partial results."""

import pytest

from bloomish.runtime.store.upgrade import saved_program
from tests.analysis.streams.test_windows import PROGRAM
from tests.operations.cashbook import until
from tests.releases.old_folders import recorded_cluster

RULES = (
    "total = table(key=Key(int), n=int); total <= [(0, 0)]; "
    "total(0, n + k) <+- given(_, k, _) & total(0, n); "
    "sums = table(n=int, time=int); sums(n + k, t) <= given(_, k, t) & total(0, n); "
    "result(t // 100, sum_(n)) <= sums(n, t)"
)
SOURCE = PROGRAM.format(rules=RULES, assume='assume("ends", watermark, below="time")')
NODE = "node-0"


def step(node, rows, mark, **expected):
    """Insert rows and a watermark, and wait until some collections have the expected rows."""
    node.insert("given", rows)
    node.insert("watermark", [(mark,)])
    until(lambda: {name: node.contents(name) for name in expected} == expected)


def stored_rules(site):
    rules = saved_program(site.folder / NODE / f"{NODE}.sqlite").rules
    return {(rule.head, rule.op, rule.args, rule.body) for rule in rules}


@recorded_cluster("0.9.0", SOURCE, NODE)
def open_window(old):
    with old.nodes(NODE, is_killed=True) as nodes:
        step(nodes[NODE], [(1, 1, 5), (2, 10, 8), (3, 100, 20)], 10, sums=[(1, 5), (11, 8)])


@pytest.mark.slow
def test_an_open_window_goes_on_with_its_rows_and_then_with_partial_results(tmp_path):
    with open_window.site(tmp_path) as site:
        old = stored_rules(site)
        site.start(NODE)
        step(site.nodes[NODE], [(4, 1000, 40)], 30, sums=[(1, 5), (11, 8), (111, 20)])
        site.stop(NODE)
        assert stored_rules(site) == old
        site.program.write_text(SOURCE.replace(RULES, f'{RULES}; assume("unread", sums)'))
        site.start(NODE)
        step(site.nodes[NODE], [(5, 5, 35)], 50, sums=[], result=[])
        step(site.nodes[NODE], [(6, 0, 60)], 100, result=[(0, 1 + 11 + 111 + 116 + 1116 + 1116)])
