"""If each of several nodes decides shared state by its own timer, the plan asks about copies."""

import pytest

from bloomish import coordinate, simulate
from bloomish.analysis.check_pipeline import as_deployment
from bloomish.analysis.coordination.intent.channel_guarantees import ChannelGuarantees
from bloomish.analysis.coordination.order.mechanism import Order
from bloomish.analysis.dependency_graph_queries import AnalysisGraph
from bloomish.analysis.report.plan_report import render
from bloomish.targets.program_loading import load

DISPATCHERS = """
from bloomish import *
crew, job, node, shift, time = variables("crew job node shift time")

class Wire(Program):
    ready = channel(to=Address, crew=int)
    posted = channel(to=Address, job=int, crew=int)
    signed = channel(to=Address, sender=Address, job=int, crew=int)
    question = channel(to=Address, asker=Address)

class Dispatcher(Wire):
    depots = roster("depot")
    round_ = periodic(1.0)
    crews = table(crew=int, durable=True)
    duty = table(job=Key(int), crew=int, durable=True)
    number = table(one=Key(int), job=int, durable=True)
    pick = scratch(job=int, crew=int)
    number <= [(0, 0)]
    crews(crew) <= Wire.ready(_, crew)
    pick(job, max_(crew)) <= round_(_) & crews(crew) & number(_, job) & (job < 6)
    number(0, job + 1) <+- pick(job, _)
    duty <+- pick
    Wire.posted(node, job, crew) <~ pick(job, crew) & depots(node)

class Depot(Wire):
    dispatchers = roster("dispatcher")
    arrive = input(crew=int)
    board = table(job=Key(int), crew=int, durable=True)
    Wire.ready(node, crew) <~ arrive(crew) & dispatchers(node)
    board(job, crew) <+- Wire.posted(_, job, crew)

cluster = Cluster(dispatcher=Dispatcher * 3, depot=Depot)
"""
POSTING = "Wire.posted(node, job, crew) <~ pick(job, crew) & depots(node)"
SIGNED = {
    POSTING: "Wire.signed(node, here, job, crew) <~ pick(job, crew) & depots(node)",
    "Wire.posted(_, job, crew)": "Wire.signed(_, node, job, crew)",
}
VOTES = SIGNED | {
    "board = table(": "board = table(sender=Key(Address), ",
    "board(job, crew)": "board(node, job, crew)",
}
TWO_DEPOTS = {"depot=Depot": "depot=Depot * 2"}
ONLY_ASKED = TWO_DEPOTS | {
    POSTING: "Wire.posted(node, job, crew) <~ Wire.question(_, node) & duty(job, crew)",
    "board(job, crew)": "Wire.question(node, here) <~ arrive(_) & dispatchers(node)\n"
    "    board(job, crew)",
}


def stating(line):
    return {"    number <=": f"    {line}\n    number <="}


@pytest.fixture
def written(tmp_path):
    def write(changes):
        source = DISPATCHERS
        for old, new in changes.items():
            assert old in source
            source = source.replace(old, new)
        path = tmp_path / f"{tmp_path.name}.py"
        path.write_text(source)
        return str(path)

    return write


RIVALS = {
    "a view is sent": ({}, True),
    "the table is repeated": ({"<~ pick(job, crew)": "<~ round_(_) & duty(job, crew)"}, True),
    "a standing rule sends": ({"<~ pick(job, crew)": "<~ duty(job, crew)"}, True),
    "only facts decide": ({"crews(crew) <= Wire.ready(_, crew)": "crews <= [(1,)]"}, True),
    "chance picks a shared row": ({"max_(crew)": "argmin(crew, by=random())"}, True),
    "signed": (SIGNED, True),
    "votes": (VOTES, False),
    "the node is a part of it": ({"(job < 6)": '(here != "dispatcher-0")'}, False),
    "what it reads varies": (stating('assume("varies", crews)'), False),
    "each node draws": (
        {
            "crews(crew) <= Wire.ready(_, crew)": "crews <= [(1,), (2,)]",
            "max_(crew)": "argmin(crew, by=random())",
        },
        True,
    ),
    "one node": ({"Dispatcher * 3": "Dispatcher"}, None),
    "own rows": ({"& dispatchers(node)": '& dispatchers(node) & (node == "dispatcher-0")'}, None),
    "own inputs": (
        {"crews(crew) <= Wire.ready(_, crew)": "hire = input(crew=int); crews <= hire"},
        None,
    ),
    "only replies": (ONLY_ASKED, None),
    "an unrelated heartbeat": (
        {POSTING: "Wire.posted(node, 0, 0) <~ round_(_) & depots(node)"},
        None,
    ),
}


@pytest.mark.parametrize(("changes", "is_asked"), RIVALS.values(), ids=RIVALS)
def test_which_tables_have_rivals(changes, is_asked, written):
    system = AnalysisGraph(as_deployment(load(written(changes))).deployment)
    table = ChannelGuarantees(system).replication_analysis({}).tables["dispatcher.duty"]
    assert (table.rivalry and table.rivalry.may_agree) == is_asked


def orders(made):
    return {
        (one.role, one.mechanism)
        for one in made.plan.insertions
        if isinstance(one, Order) and one.layout
    }


COPIES = stating('assume("copies", number, crews, duty)')


@pytest.mark.slow
def test_rivals_get_a_log_and_decide_as_one(written):
    asking = coordinate(written(TWO_DEPOTS))
    assert asking.status == 1 and ("dispatcher", "local order") in orders(asking)
    assert "by its own timer dispatcher.round_" in " ".join(render(asking).split())
    at_depots = {"    Wire.ready(node": '    assume("varies", board)\n    Wire.ready(node'}
    target = written(TWO_DEPOTS | COPIES | at_depots)
    made = coordinate(target)
    assert made.status == 0
    assert orders(made) == {("dispatcher", "consensus"), ("depot", "local order")}

    @simulate(target, coordinate=True, seeds=2, faults="delay=0.3,reorder=0.5", ticks=20_000)
    def decide(run):
        run.go(0.998)  # so that the rows reach some dispatchers before their timers, and some after
        for crew in range(5):
            run.insert(f"depot-{crew % 2}", "arrive", (crew,))
            run.go(1)
        run.go(6)
        tables = [run.rows(f"dispatcher-{number}", "duty") for number in range(3)]
        tables += (run.rows(f"depot-{number}", "board") for number in range(2))
        assert len(tables[0]) == 6 and all(rows == tables[0] for rows in tables)

    decide()


@pytest.mark.slow
def test_a_line_settles_the_question(written):
    made = coordinate(written(stating('assume("varies", number, crews, duty)')))
    assert made.status == 0 and ("dispatcher", "local order") in orders(made)


@pytest.mark.slow
def test_a_signed_decision_that_overwrites_gets_a_warning(written):
    made = coordinate(written(SIGNED | COPIES))
    assert made.runs and made.status == 1 and ("dispatcher", "consensus") in orders(made)
    assert "may overwrite a newer one in depot.board" in made.plan.warnings[0]


@pytest.mark.slow
def test_with_shards_the_plan_names_the_missing_voice(written):
    made = coordinate(written(COPIES), shards=2)
    assert made.runs and made.status == 1 and ("dispatcher", "consensus") in orders(made)
    assert "each replica of dispatcher sends Wire.posted" in made.plan.warnings[0]
