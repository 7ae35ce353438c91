"""In a coordinated program, a crash looks like a pause, unless a line asks for less."""

import pytest

from bloomish.runtime.simulation.world.fault_schedule import SECOND, NodeFault
from tests.analysis.subtraction.test_ledger import ADDING, entries, planned, played

pytestmark = pytest.mark.slow


def restart(node, start=2.0, end=3.0):
    return NodeFault("restart", node, round(start * SECOND), round(end * SECOND))


@pytest.mark.parametrize(("line", "left"), [("pass", 2), ('assume("forgets", kept)', 0)])
def test_a_restart_empties_a_table_only_by_its_line(line, left):
    made = planned(f"""  relay:
    kept = table(k=int, v=int); kept(k, v) <+ put(k, v); {line}
    a(x, 0, 1) <~ put(_, _) & servers(x)
    assume("apart", put, a)
  server:
    {ADDING}
""")
    inserts = [(0, "relay-0", "put", (0, 1)), (0, "relay-0", "put", (0, 2))]
    world = played(made, inserts, [restart("relay-0")])
    assert made.status == 0 and world.rows("server-0", "value") == [(0, 2)]
    assert len(world.rows("relay-0", "kept")) == left


def test_a_row_that_waits_in_a_buffer_outlasts_a_restart():
    made = planned("""  relay:
    buffer = table(k=int, v=int); buffer(k, v) <+ put(k, v)
    a(x, k, v) <~ beat(_) & buffer(k, v) & servers(x); buffer(k, v) <- beat(_) & buffer(k, v)
  server:
    seen(k, v) <+ a(_, k, v)
""")
    world = played(made, [(0, "relay-0", "put", (0, 1))], [restart("relay-0", 0.4, 0.5)])
    assert made.status == 0 and world.rows("server-0", "seen") == [(0, 1)]


STARTS = """  server:
    started = table(yes=bool{}); started(True) <+ beat(_); {}
    value <= [(0, 0)]; value(0, n + 1) <+- beat(_) & notin(started(_)) & value(0, n)
    value(0, v) <+- put(_, v)
"""


@pytest.mark.parametrize(
    ("option", "line", "starts"),
    [("", 'assume("forgets", started)', 2), (", durable=True", "pass", 1)],
)
def test_the_author_says_whether_a_rule_notices_a_start(option, line, starts):
    (question,) = planned(STARTS.format("", "pass")).plan.questions
    assert [one.line for one in question.answers] == ["durable=True", 'assume("forgets", started)']
    made = planned(STARTS.format(option, line))
    assert made.status == 0
    world = played(made, [(1.5, "server-0", "put", (0, 1))], [restart("server-0")])
    assert world.rows("server-0", "value") == [(0, starts)]


COPIES = """  server * 3:
    names = table(k=Key(int), v=int); names(k, v) <+- a(_, k, v); assume("copies", names); {}
  client:
    a(x, k, v) <~ put(k, v) & servers(x)
"""


def test_a_table_behind_a_log_cannot_forget():
    made = planned(COPIES.format('assume("forgets", names)'))
    assert made.status == 1 and "must keep its rows" in made.plan.questions[0].text


@pytest.mark.parametrize(("line", "rows"), [("pass", [(0, 1)]), ('assume("forgets", a)', [])])
def test_a_client_keeps_its_command_until_the_log_has_it(line, rows):
    faults = [restart(f"server-{number}", 0.01, 2) for number in range(3)]
    faults.append(restart("client-0", 1, 1.5))
    world = played(planned(COPIES.format(line)), [(0.5, "client-0", "put", (0, 1))], faults)
    assert world.rows("server-1", "names") == rows


SHOWN = """  server:
    done(k, v) <= a(_, k, v); {}
  client:
    a(x, k, v) <~ put(k, v) & servers(x)
"""


def test_a_row_that_is_only_shown_waits_for_its_receiver():
    faults = [restart("server-0", 0.01, 2), restart("client-0", 1, 1.5)]
    world = played(planned(SHOWN.format("pass")), [(0.5, "client-0", "put", (0, 1))], faults)
    assert world.outputs("server-0", "done") == [(0, 1)]


def test_only_a_line_bounds_a_backlog():
    def losses(made):
        roles = made.deployed.deployment.roles
        return {one.loss for role in roles for one in role.program.collections} - {""}

    bounded = planned(SHOWN.format('assume("bounded", a)'))
    assert bounded.status == 0 and entries(bounded, "Wire.a") == [("FIFO", "stated")]
    assert losses(bounded) == {"bounded"} and not losses(planned(SHOWN.format("pass")))
