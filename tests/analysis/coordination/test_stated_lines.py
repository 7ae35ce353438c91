"""A line of the author holds, or the plan is refused."""

import pytest

from bloomish import coordinate, simulate
from bloomish.analysis.check_pipeline import as_deployment
from bloomish.analysis.coordination.intent import transaction_detection
from bloomish.analysis.coordination.intent.channel_guarantees import ChannelGuarantees
from bloomish.analysis.coordination.intent.transaction_detection import TransactionAnalysis
from bloomish.analysis.dependency_graph_queries import AnalysisGraph
from tests.analysis.coordination.case_files import Case

FAULTS = "loss=0.1,duplicate=0.2,reorder=0.3"
BANK = """  server{size}:
    assume("varies", value); assume("decides", value)
    value <= [(0, 10), (1, 0)]
    value(k, n - v) <+- a(_, k, v) & value(k, n) & (n >= v)
    value(k, n + v) <+- b(_, k, v) & value(k, n)
    {more}
"""
DEBIT = "a(x, 0, v) <~ move(x, _, _, v)"
CREDIT = "b(y, 1, v) <~ move(_, y, _, v)"
AUDIT = "c(x, k, v) <~ move(_, _, k, v) & auditors(x)"
AUDITOR = "  auditor:\n    seen(k, v) <= c(_, k, v)\n"
TOGETHER = 'assume("together", a, b)'


def cluster(*rules, size=2, bank="pass", others=""):
    text = BANK.format(size=f" * {size}", more=bank) + others + "  client:\n"
    return Case("", text + "".join(f"    {rule}\n" for rule in rules), {}).cluster()


def transactions(target):
    groups = TransactionAnalysis(
        ChannelGuarantees(AnalysisGraph(as_deployment(target).deployment))
    ).groups
    names = [group.collections for group in groups]
    return [sorted(name.rpartition(".")[2] for name in group) for group in names]


@pytest.mark.slow
@pytest.mark.parametrize("size", [1, 2], ids=["one node", "one address for both"])
def test_together_holds_at_one_node(size):
    target = cluster(DEBIT, "b(x, 1, v) <~ move(x, _, _, v)", TOGETHER, size=size)

    @simulate(target, coordinate=True, seeds=2, faults=FAULTS)
    def transfers(run):
        for amount in (3, 50, 4):
            run.insert("client-0", "move", ("server-0", "server-0", 0, amount))
        run.quiet()
        assert run.rows("server-0", "value") == [(0, 3), (1, 7)]

    transfers()


@pytest.mark.slow
def test_together_holds_if_no_rule_depends_on_an_order():
    text = """  server:
    seen(k, v) <= a(_, k, v) & (v < 10)
  worker:
    noted(k, v) <= b(_, k, v)
  client:
    a(x, k, v) <~ put(k, v) & servers(x)
    b(x, k, v) <~ put(k, v) & workers(x)
    assume("together", a, b)
"""

    @simulate(Case("", text, {}).cluster(), coordinate=True, seeds=2, faults=FAULTS)
    def orders(run):
        run.insert("client-0", "put", (1, 5), (2, 50))
        run.quiet()
        assert run.rows("server-0", "seen") == run.rows("worker-0", "noted") == [(1, 5)]

    orders()


OUTBOX = "out = table(y=Address, v=int, durable=True); out(y, v) <+ move(_, y, _, v)"
GATEWAY = """  wire:
    via = channel(to=Address, x=Address, v=int)
  gateway:
    a(x, 0, v) <~ Wire.via(_, x, v)
"""
VIA = "Wire.via(y, x, v) <~ move(x, _, _, v) & gateways(y)"
COUNTER = "value <= [(9, 0)]; value(9, m + 1) <+- a(_, _, _) & value(9, m)"
REFUSED = {
    "a gateway is a part": (
        cluster(VIA, CREDIT, 'assume("together", Wire.via, b)', others=GATEWAY),
        "gateway only passes Wire.via on",
    ),
    "a gateway sends a part": (
        cluster(VIA, CREDIT, TOGETHER, others=GATEWAY),
        "do not send them in one tick",
    ),
    "a standing rule sends a part": (
        cluster(DEBIT, OUTBOX, "b(y, 1, v) <~ out(y, v)", TOGETHER),
        "do not send them in one tick",
    ),
    "a timer sends a part": (
        cluster(
            DEBIT,
            OUTBOX,
            "b(y, 1, v) <~ beat(_) & out(y, v); out(y, v) <- beat(_) & out(y, v)",
            TOGETHER,
        ),
        "do not send them in one tick",
    ),
    "a counter in the same table": (
        cluster(DEBIT, CREDIT, TOGETHER, bank=COUNTER),
        "a table of its own",
    ),
}


@pytest.mark.slow
@pytest.mark.parametrize("name", REFUSED)
def test_a_transaction_that_would_be_torn_is_refused(name):
    target, why = REFUSED[name]
    made = coordinate(target, log="contract")
    assert not made.runs and any(why in refusal.why for refusal in made.plan.refusals)


@pytest.mark.slow
def test_an_unanswered_transaction_that_would_be_torn_runs_with_a_warning():
    made = coordinate(cluster(DEBIT, CREDIT, bank=COUNTER), log="contract")
    assert made.runs and made.status == 1 and "a table of its own" in made.plan.warnings[0]


@pytest.mark.parametrize(
    ("names", "expected"),
    [
        ("a, c", [["a", "b"]]),
        ("b, c", [["a", "b"]]),
        ("c", [["a", "b"]]),
        ("a, b", [["a", "c"]]),
        ("a, b, c", []),
    ],
)
def test_apart_separates_only_what_it_names(names, expected):
    target = cluster(DEBIT, CREDIT, AUDIT, f'assume("apart", {names})', others=AUDITOR)
    assert transactions(target) == expected


@pytest.mark.slow
def test_a_table_that_varies_does_not_reach_copies_through_another_table():
    text = """  server * 3:
    assume("copies", value); assume("varies", other)
    other(k, v) <+- drop(k, v)
    seen(k, v) <= other(k, v)
    value(k, v) <+- a(_, k, v) & seen(k, _)
  client:
    a(x, k, v) <~ put(k, v) & servers(x)
"""
    made = coordinate(Case("", text, {}).cluster(), log="contract")
    assert not made.runs and "other is stated to vary" in made.plan.refusals[-1].why


@pytest.mark.slow
def test_writes_on_two_routes_are_a_question():
    text = """  store:
    value(k, v) <+- put(k, v)
    value(k, v) <- drop(k, _) & value(k, v)
    a(x, k, v) <~ put(k, v) & relays(x)
    c(x, k, 0) <~ drop(k, _) & caches(x)
  relay:
    b(x, k, v) <~ a(_, k, v) & caches(x)
  cache:
    value(k, v) <+- b(_, k, v)
    value(k, v) <- c(_, k, _) & value(k, v)
"""
    made = coordinate(Case("", text, {}).cluster(), log="contract")
    assert made.runs and made.status == 1 and "different routes" in made.plan.questions[0].text


FORGET = "c(x, k, v) <~ put(k, v) & servers(x)"
DELETE = "value(k, n) <- c(_, k, _) & value(k, n)"


@pytest.mark.slow
@pytest.mark.parametrize("line", ['assume("apart", c)', "pass"], ids=["apart", "no line"])
def test_a_node_that_refuses_a_row_for_all_nodes_aborts_only_its_own(line):
    one = "c(x, k, v) <~ move(x, _, k, v) & (v == 0)"
    parts = [f"{rule} & (v > 0)" for rule in (DEBIT, CREDIT)]
    target = cluster(*parts, one, FORGET, TOGETHER, line, bank=DELETE)

    @simulate(target, coordinate=True, seeds=2, faults=FAULTS)
    def deletions(run):
        run.insert("client-0", "move", ("server-0", "server-0", 1, 0))
        run.quiet()
        assert run.rows("server-1", "value") == [(0, 10), (1, 0)]
        run.insert("client-0", "put", (1, 0))
        run.quiet()
        assert run.rows("server-1", "value") == [(0, 10)]

    deletions()


@pytest.mark.slow
def test_the_audit_objects_if_deletions_that_are_apart_share_a_transaction(monkeypatch):
    target = cluster(DEBIT, CREDIT, FORGET, TOGETHER, 'assume("apart", c)', bank=DELETE)
    need = "Wire.c must take effect also if server refuses Wire.c"
    assert not coordinate(target).status
    monkeypatch.setattr(transaction_detection, "reaches_several_nodes", lambda *_: False)
    target = cluster(DEBIT, CREDIT, FORGET, TOGETHER, 'assume("apart", c)', bank=DELETE)
    assert need in " ".join(str(coordinate(target)).split())


@pytest.mark.slow
def test_deletions_that_a_standing_rule_sends_to_all_nodes_need_a_line():
    standing = "seen(k, v) <= drop(k, v); c(x, k, v) <~ seen(k, v) & servers(x)"
    made = coordinate(cluster(DEBIT, CREDIT, standing, TOGETHER, bank=DELETE))
    assert "Wire.c must take effect also if server refuses Wire.c" in " ".join(str(made).split())
    stated = cluster(DEBIT, CREDIT, standing, TOGETHER, 'assume("together", c)', bank=DELETE)
    assert not coordinate(stated).open_needs
