"""However many rows of one input fail, a node takes the rows that have nothing to do with that."""

import pytest

from bloomish import Key, Program, compile, input, table, variables
from bloomish.runtime.evaluate.evaluator import TickFailed
from bloomish.runtime.evaluate.reference.evaluator import ReferenceEvaluator
from bloomish.runtime.node.recovery.bisection import MOST_SEARCHES
from bloomish.runtime.node.recovery.failed_tick import TickRecovery

k, v = variables("k v")


class Site(Program):
    ask, claim, visit = input(k=int), input(k=int, v=int), input(k=int)
    owners, pages = table(k=Key(int), v=int), table(k=int)
    owners <= [(0, -1)]
    owners(k, v) <= claim(k, v)
    pages(k) <= ask(k)
    pages(k) <= visit(k)


@pytest.mark.parametrize(("key", "owners"), [(0, [(0, -1), (2, 2)]), (1, [(0, -1)])])
def test_only_the_input_to_blame_loses_rows(key, owners):
    """Rows that contradict a fact fail alone.  Rivals do not, so the rest of their input goes."""
    made = compile(Site)
    node = ReferenceEvaluator(made.program, made.externals)
    claims = [("claim", (key, n)) for n in range(MOST_SEARCHES + 5)] + [("claim", (2, 2))]
    node.set_arrivals([("ask", (1,)), *claims, ("visit", (2,))])
    with pytest.raises(TickFailed) as failed:
        node.tick()
    recovery = TickRecovery(node).recover(failed.value, 0.0, 1)
    assert (node.contents("pages"), node.contents("owners")) == ([(1,), (2,)], owners)
    assert len(recovery.rejected) == len(recovery.failures) == len(claims) + 1 - len(owners)
    assert all("key conflict" in one.reason for one in recovery.rejected)
