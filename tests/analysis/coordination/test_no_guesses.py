"""A plan infers or asks what a program means, and keeps each line."""

import asyncio

import pytest

from bloomish import BloomishError, coordinate, launch, simulate
from bloomish.analysis.check_pipeline import as_deployment
from bloomish.runtime.simulation.rehearsal.rehearse import rehearse
from tests.analysis.audit.programs import cluster

pytestmark = pytest.mark.slow


def planned(text):
    return coordinate(cluster(text))


def asked(made):
    return {(one.kind, line) for one in made.plan.questions for line in one.lines}


def logged(made):
    return {entry for one in made.plan.insertions if one.has_log for entry in one.entries}


WRITES = """  server * 3:
    value(k, v) <+- a(_, k, v)
  client * 2:
    a(x, k, v) <~ put(k, v) & servers(x)
"""


def test_rows_that_go_to_all_nodes_get_a_log_without_a_line():
    made = planned(WRITES)
    assert made.status == 0 and logged(made) == {"Wire.a"}
    assert [one.line for one in made.plan.ledger if one.basis == "inferred"] == [
        'assume("copies", value)'
    ]


@pytest.mark.parametrize(
    ("old", "new"),
    [
        ("put(k, v) & servers(x)", "beat(v) & fixed(k, _) & servers(x)"),
        ("value(k, v) <+-", "value(k, v + (now() > 0)) <+-"),
        ("value(k, v) <+- a(_, k, v)", "value(k, v) <+- a(_, k, v) & (here != 'server-0')"),
        ("& servers(x)", "& servers(x) & (x != 'server-1')"),
        ("a(_, k, v)\n", "a(_, k, v)\n    value(k, v) <+- put(k, v)\n"),
    ],
    ids=["a timer", "the clock", "here", "some nodes", "an input of its own"],
)
def test_any_other_table_at_several_nodes_gets_a_question_and_no_log(old, new):
    made = planned(WRITES.replace(old, new.replace("(now() > 0)", "when(now() > 0, 1, 0)")))
    both = {("copies", f'assume("{kind}", value)') for kind in ("copies", "varies")}
    assert made.status == 1 and both <= asked(made) and not logged(made)


def test_all_questions_come_at_once_and_their_answers_settle_the_plan():
    text = """  server * 3:
    value(k, v) <+- a(_, k, v)
  client:
    a(x, 0, v) <~ beat(v) & servers(x)
"""
    questions = planned(text).plan.questions
    assert sorted(one.kind for one in questions) == ["copies", "idempotent"]
    for one in questions:
        heading = "  server * 3:\n" if one.role == "server" else "  client:\n"
        text = text.replace(heading, f"{heading}    {one.lines[0]}\n")
    assert planned(text).status == 0


def test_a_new_cluster_does_not_start_with_an_open_choice(tmp_path):
    (path := tmp_path / "own.py").write_text(
        "from bloomish import *\n"
        "class Own(Program):\n"
        "    put = input(k=int, v=int)\n"
        "    value = table(k=Key(int), v=int, durable=True)\n"
        "    tell = channel(to=Address, k=int, v=int)\n"
        "    peers = roster('own')\n"
        "    k, v, x = variables('k v x')\n"
        "    tell(x, k, v) <~ put(k, v) & peers(x) & (x != 'own-1')\n"
        "    value(k, v) <+- tell(_, k, v)\n"
        "cluster = Cluster(own=Own * 3)\n"
    )

    async def start():
        async with launch(path, coordinate=True, data=tmp_path / "data"):
            pass

    with pytest.raises(BloomishError, match=r'(?s)assume\("varies", value\).*assume\("copies"'):
        asyncio.run(start())
    assert not list(tmp_path.glob("data/*.sqlite"))


def test_a_durable_channel_keeps_its_order_unless_a_line_gives_that_up():
    text = """  wire:
    kept = channel(to=Address, k=int, v=int, durable=True)
  server:
    seen(k, v) <= kept(_, k, v)
    done(k, count()) <= seen(k, _)
  client:
    kept(x, k, v) <~ put(k, v) & servers(x)
"""
    for line, mechanism in (("", "FIFO"), ('    assume("unordered", kept)\n', "durable")):
        ledger = planned(text + line).plan.ledger
        assert [one.mechanism for one in ledger if one.topic == "channel"] == [mechanism]


def test_a_lossy_channel_stays_lossy_before_a_durable_table():
    made = planned(
        """  server * 2:
    seen(k, v) <= a(_, k, v)
  client:
    noted(k, v) <= put(k, v)
    a(x, k, v) <~ put(k, v) & servers(x)
    assume("lossy", a)
"""
    )
    assert made.status == 0
    assert [one.mechanism for one in made.plan.ledger if one.topic == "channel"] == ["lossy"]


COUNTER = """  wire:
    get = channel(to=Address, client=Address, k=int)
  server:
    value <= [(0, 0)]
    answer(x, k, n) <~ get(_, x, k) & value(0, n)
    value(0, v) <+- a(_, _, v)
  client * 2:
    get(x, here, k) <~ ask(k, _) & servers(x)
    a(x, k, n + 1) <~ answer(_, k, n) & servers(x)
"""


@pytest.mark.parametrize(
    ("old", "new", "is_asked"),
    [
        ("", "", True),
        ("a(_, _, v)", "a(_, _, v) & value(0, v - 1)", False),
        ("a(x, k, n + 1)", "a(x, k, 1)", False),
        ("  client", '    assume("accepted", value, reason="a lock guards it")\n  client', False),
    ],
    ids=["read and write", "compare and set", "another value", "accepted"],
)
def test_a_value_that_comes_back_to_overwrite_its_source_is_a_race(old, new, is_asked):
    made = planned(COUNTER.replace(old, new))
    assert any(one.kind == "lost update" for one in made.plan.questions) == is_asked


def test_a_total_that_cannot_wait_for_its_declared_end_breaks_the_plan():
    made = planned(
        """  shop:
    seen(k, v) <= a(_, k, v)
    view(k, sum_(v)) <= ask(k, _) & seen(k, v)
    noted(k, v) <+ view(k, v) & notin(noted(k, _))
  client:
    finished = input(k=int)
    assume("ends", finished, key="k")
    a(x, k, v) <~ put(k, v) & shops(x)
"""
    )
    assert made.status == 1 and "does not wait for the declared end" in made.plan.warnings[0]


def test_the_rehearsal_does_not_demand_what_a_seal_is_there_to_prevent():
    program = cluster(
        """  ledger:
    seen(k, 0) <= a(_, k, _)
    gone(k, 0) <= b(_, k, _)
    c(x, k, 0) <~ seen(k, _) & notin(gone(k, _)) & screens(x)
  screen:
    noted(k, v) <= c(_, k, v)
  till * 2:
    a(x, k, 0) <~ put(k, _) & ledgers(x)
    b(x, k, 0) <~ drop(k, _) & ledgers(x)
    assume("finite", drop)
"""
    )
    made = coordinate(program)
    assert made.status == 0
    assert not rehearse(as_deployment(program), made.deployed, made.plan.unwritten_lines).difference


LISTS = """  server:
    seen(k, v) <- b(_, k, _) & seen(k, v)
    seen(k, v) <+ b(_, k, v)
  relay:
    value(0, k) <+- a(_, k, _)
    b(x, k, v) <~ a(_, k, v) & servers(x)
  client:
    choose = input(k=int, members=SetUnion(int))
    a(x, k, v) <~ choose(k, n) & each(v, n) & relays(x)
"""


def test_a_list_stays_whole_through_a_relay():
    @simulate(cluster(LISTS), coordinate=True, seeds=2, faults="network")
    def replace_twice(run):
        run.insert("client-0", "choose", (0, frozenset({1, 2})))
        run.go(0.01)
        run.insert("client-0", "choose", (0, frozenset({3, 4, 5})))
        run.quiet()
        assert run.rows("server-0", "seen") == [(0, 3), (0, 4), (0, 5)]

    assert planned(LISTS).status == 0
    replace_twice()


SOFT = """  wire:
    request = channel(to=Address, client=Address, k=int)
  server * 3:
    assume("copies", value)
    assume("varies", other)
    other(0, v) <+- b(_, _, v)
    value(k, 1) <+ request(_, _, k) & notin(value(k, _))
    answer(x, k, v) <~ request(_, x, k) & notin(value(k, _)) & other(0, v)
  client:
    request(x, here, k) <~ ask(k, _) & servers(x)
    done(k, v) <= answer(_, k, v)
  worker:
    b(x, k, v) <~ move(x, _, k, v)
"""


def test_a_reply_that_reads_soft_state_is_that_of_one_replica():
    @simulate(cluster(SOFT), coordinate=True, seeds=3)
    def ask(run):
        for number in range(3):
            run.insert("worker-0", "move", (f"server-{number}", "server-0", 0, number))
        run.quiet()
        for number in range(5):
            run.insert("client-0", "ask", (number, 0))
        run.quiet()
        assert [row.k for row in run.outputs("client-0", "done")] == [*range(5)]

    made = planned(SOFT)
    assert made.status == 0 and logged(made) == {"Wire.request"}
    ask()


def test_soft_state_must_not_decide_what_copies_hold():
    made = planned(SOFT.replace("value(k, 1) <+", "value(k, v) <+ other(0, v) &"))
    assert not made.runs
    assert any("let the message bring that value" in one.why for one in made.plan.refusals)
