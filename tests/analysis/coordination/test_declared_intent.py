"""The author's two questions, what is inferred, and what each channel then gets."""

import json

import pytest
from click.testing import CliRunner

from bloomish import BloomishError, coordinate
from bloomish.analysis.check_pipeline import as_deployment
from bloomish.analysis.coordination.intent.channel_guarantees import ChannelGuarantees
from bloomish.analysis.coordination.intent.transaction_detection import TransactionAnalysis
from bloomish.analysis.dependency_graph_queries import AnalysisGraph
from bloomish.analysis.report.plan_report import render
from bloomish.cli.coordinate import coordinate as command
from bloomish.cli.show import as_source_text
from bloomish.runtime.node.replica.program_versions import program_version
from bloomish.targets.program_loading import load
from tests.analysis.coordination.case_files import Case

RANKED = "    at = scratch(n=Key(int), x=Address); at(index(x), x) <= servers(x)\n"
STORE = "  server * 3:\n    value(k, v) <+- a(_, k, v)\n"
TO_ALL = "  client * 2:\n    a(x, k, v) <~ put(k, v) & servers(x)\n"
BANK = """  server * 3:
    value(k, n - v) <+- a(_, k, v) & value(k, n) & (n >= v)
    value(k, n + v) <+- b(_, k, v) & value(k, n)
    assume("decides", value)
"""


def cluster(text):
    return Case("", text, {}).cluster()


def client(*rules):
    return "  client * 2:\n" + RANKED + "".join(f"    {rule}\n" for rule in rules)


def guarantees(text):
    return ChannelGuarantees(AnalysisGraph(as_deployment(cluster(text)).deployment))


def plan(text, **options):
    made = coordinate(cluster(text), log="contract", **options)
    steps = {
        (one.mechanism, one.role, *sorted(entry.rpartition(".")[2] for entry in one.entries))
        for one in made.plan.insertions
    }
    return made, steps


def fifo_channels(made):
    roles = made.deployed.deployment.roles
    return {one.name for role in roles for one in role.program.collections if one.fifo}


SPREAD = {
    "by key": (False, "a(x, k, v) <~ put(k, v) & at(k % 3, x)"),
    "by a test": (False, "a(x, k, v) <~ put(k, v) & at(n, x) & (n == k % 3)"),
    "by two ranges": (
        False,
        "a(x, k, v) <~ put(k, v) & at(0, x) & (k < 10)",
        "a(x, k, v) <~ put(k, v) & at(1, x) & (k >= 10)",
    ),
    "by two kinds": (
        False,
        "a(x, k, 1) <~ put(k, 1) & at(0, x)",
        "a(x, k, 2) <~ put(k, 2) & at(1, x)",
    ),
    "each item to its node": (False, "a(x, n, v) <~ put(k, v) & each(n, (k, v)) & at(n % 3, x)"),
    "by the greatest hash": (False, "a(argmax(x, by=(n + k) % 3), k, v) <~ put(k, v) & at(n, x)"),
    "by ranges that overlap": (
        True,
        "a(x, k, v) <~ put(k, v) & at(0, x) & (k < 20)",
        "a(x, k, v) <~ put(k, v) & at(1, x) & (k >= 10)",
    ),
    "by two tests": (
        True,
        "a(x, k, v) <~ put(k, v) & at(n, x) & (n == k % 3)",
        "a(x, k, v) <~ put(k, v) & at(n, x) & (n == (k + 1) % 3)",
    ),
    "by a view of two routes": (
        True,
        "way = scratch(x=Address, k=int, v=int); a(x, k, v) <~ way(x, k, v)",
        "way(x, k, v) <= put(k, v) & at(k % 3, x)",
        "way(x, k, v) <= put(k, v) & at((k + 1) % 3, x)",
    ),
    "to the next two": (True, "a(x, k, v) <~ put(k, v) & each(n, (0, 1)) & at((k + n) % 3, x)"),
}


@pytest.mark.parametrize("name", SPREAD)
def test_a_table_may_have_copies_if_one_row_writes_a_key_at_two_nodes(name):
    has_copies, *rules = SPREAD[name]
    found = guarantees(STORE + client(*rules))
    assert found.replication_analysis({}).tables["server.value"].is_open == has_copies
    assert bool(TransactionAnalysis(found).missing_lines) == (name == "each item to its node")


TRANSFER = (
    "a(x, k, 1) <~ put(k, v) & at(k % 3, x)",
    "b(x, v, 1) <~ put(k, v) & at(v % 3, x)",
)
PARTS = {
    "two rules": ({"a", "b"}, *TRANSFER),
    "one is sent from a view": (
        {"a", "b"},
        TRANSFER[0],
        "view(k, v) <= put(k, v); b(x, v, 1) <~ view(k, v) & at(v % 3, x)",
    ),
    "a list": ({"a"}, "a(x, n, 1) <~ put(k, v) & each(n, (k, v)) & at(n % 3, x)"),
    "one node, spelled in two ways": (
        set(),
        TRANSFER[0],
        "b(x, k, 1) <~ put(k, v) & at(n, x) & (n == k % 3)",
    ),
    "either of two": (
        set(),
        "a(x, k, 1) <~ put(k, v) & at(k % 3, x) & (v > 0)",
        "b(x, v, 1) <~ put(k, v) & at(v % 3, x) & (v <= 0)",
    ),
    "stated apart": (set(), *TRANSFER, 'assume("apart", a, b)'),
}


@pytest.mark.parametrize("name", PARTS)
def test_messages_are_a_transaction_only_if_one_row_reaches_two_nodes(name):
    channels, *rules = PARTS[name]
    claim = TransactionAnalysis(guarantees(BANK + client(*rules))).transaction_channels
    assert claim.channels == {f"Wire.{one}" for one in channels}


@pytest.mark.slow
@pytest.mark.parametrize("name", ["one is sent from a view", "a list"])
def test_the_parts_of_one_row_become_one_transaction(name):
    made, _ = plan(BANK + client(*PARTS[name][1:]))
    program = made.deployed.deployment.roles[1].program
    assert [one.kind for one in made.plan.questions] == ["transaction"] and not made.open_needs
    assert [rule.head for rule in program.rules].count("commit.submit") == 1


@pytest.mark.slow
def test_a_reply_and_an_audit_row_stay_outside_a_stated_transaction():
    reply = "    answer(y, k, v) <~ a(_, k, v) & value(k, n) & (n >= v) & clients(y)\n"
    audit = "c(x, k, v) <~ put(k, v) & clerks(x)"
    text = BANK + reply + client(*TRANSFER, audit, 'assume("together", a, b)')
    made, steps = plan(text + "  clerk:\n    noted(k, v) <= c(_, k, v)\n")
    assert steps == {("atomic commit", "server", "a", "b"), ("delivery", "client", "c")}
    assert made.status == 0
    unstated = BANK + client(*TRANSFER, audit) + "  clerk:\n    noted(k, v) <= c(_, k, v)\n"
    (question,) = plan(unstated)[0].plan.questions
    assert question.lines == ('assume("together", a, b, c)', 'assume("apart", a, b, c)')


@pytest.mark.slow
def test_a_forced_log_leaves_no_transaction_open():
    made, _ = plan(BANK + client(*TRANSFER), mechanism="paxos")
    assert not made.runs and made.status == 1
    assert 'or write `assume("apart", a, b)`' in made.plan.refusals[0].why
    assert plan(BANK + client(*TRANSFER, 'assume("apart", a, b)'), mechanism="paxos")[0].runs


@pytest.mark.slow
def test_a_line_overrides_what_is_inferred():
    inferred, steps = plan(STORE + TO_ALL)
    assert 'If the nodes may differ, write `assume("varies", value)`' in " ".join(
        render(inferred).split()
    )
    _, same_steps = plan(f'{STORE}    assume("copies", value)\n{TO_ALL}')
    _, other_steps = plan(f'{STORE}    assume("varies", value)\n{TO_ALL}')
    assert steps == same_steps == {("consensus", "server", "a")}
    assert other_steps == {("local order", "server", "a"), ("delivery", "client", "a")}


@pytest.mark.slow
def test_a_line_that_changes_no_plan_changes_no_version():
    def version(text):
        deployed = coordinate(cluster(text)).deployed
        return program_version(
            deployed.deployment.roles[0].program, deployed.externals["server"]
        ).name

    assert version(STORE + TO_ALL) == version(STORE + '    assume("copies", value)\n' + TO_ALL)


def test_the_lines_survive_printing(tmp_path):
    text = BANK + '    assume("varies", value)\n' + client(*TRANSFER, 'assume("together", a, b)')
    before = as_deployment(cluster(text)).deployment
    (tmp_path / "printed_lines.py").write_text(as_source_text(before))
    after = load(str(tmp_path / "printed_lines.py")).cluster.deployment
    assert [one.program.intents for one in after.roles] == [r.program.intents for r in before.roles]
    assert after.roles[1].program.intents[0].collections == ("a", "b")


@pytest.mark.parametrize(
    ("lines", "words"),
    [
        ('assume("copies", a)', "takes tables, but `a` is no table"),
        ('assume("together", value, a)', "takes channels, but `value` is no channel"),
        ('assume("copies", "value")', "is not a collection"),
        ('assume("copies", value); assume("varies", value)', 'both "copies" and "varies"'),
    ],
)
def test_a_wrong_line_is_an_error(lines, words):
    with pytest.raises(BloomishError, match=words):
        guarantees(f"{STORE}    {lines}\n{TO_ALL}")


@pytest.mark.slow
def test_a_table_that_varies_must_not_decide_for_copies():
    rules = """  server * 3:
    assume("copies", value); assume("varies", other)
    other(k, v) <+- put(k, v)
    value(k, v + n) <+- a(_, k, v) & other(k, n)
"""
    made, _ = plan(rules + TO_ALL)
    assert not made.runs and "server.other is stated to vary" in made.plan.refusals[-1].why


@pytest.mark.slow
def test_a_table_that_varies_gets_a_queue_beside_the_log():
    rules = STORE + '    assume("varies", other)\n    other(k, v) <+- drop(k, v)\n'
    made, steps = plan(rules + TO_ALL)
    assert steps == {("consensus", "server", "a"), ("local order", "server", "drop")}
    assert made.status == 0


@pytest.mark.slow
def test_a_row_comes_once_through_a_relay_but_a_heartbeat_stays_plain():
    made, _ = plan("""  server:
    value(k, n + v) <+- b(_, k, v) & value(k, n)
    other(k, 0) <+- c(_, k, _)
  gateway * 2:
    b(x, k, v) <~ a(_, k, v) & servers(x)
  client:
    at = scratch(n=Key(int), x=Address); at(index(x), x) <= gateways(x)
    a(x, k, v) <~ put(k, v) & at(k % 2, x)
    c(x, 0, 0) <~ beat(_) & servers(x)
""")
    assert fifo_channels(made) == {"a", "b"} and made.status == 0


@pytest.mark.slow
def test_a_total_that_a_timer_sends_and_resets_is_no_repetition():
    made, _ = plan("""  server:
    value(k, n + v) <+- a(_, k, v) & value(k, n)
  client:
    other(k, v) <+- put(k, v)
    a(x, k, v) <~ beat(_) & other(k, v) & servers(x)
    other(k, v) <- beat(_) & other(k, v)
""")
    assert fifo_channels(made) == {"a"}


@pytest.mark.slow
def test_an_order_that_would_go_on_by_several_ways_is_a_question():
    made, _ = plan("""  server:
    other(k, v) <+- b(_, k, v)
  gateway * 2:
    b(x, k, v) <~ a(_, k, v) & servers(x)
  client:
    at = scratch(n=Key(int), x=Address); at(index(x), x) <= gateways(x)
    value(k, v) <+- put(k, v)
    a(x, k, v) <~ put(k, v) & at(v % 2, x)
""")
    assert "through different nodes of gateway" in made.plan.questions[0].text


@pytest.mark.slow
def test_a_question_is_in_json_with_both_answers():
    target = "tests.programs.micro.asking:single"
    (question,) = json.loads(CliRunner().invoke(command, [target, "--format", "json"]).stdout)[
        "questions"
    ]
    lines = [answer["line"] for answer in question["answers"]]
    assert lines == ['assume("finite", give)', 'assume("endless", give)']


@pytest.mark.slow
def test_stated_copies_that_get_no_rows_are_named():
    text = """  server * 2:
    assume("copies", value)
    value(k, v) <= a(_, k, _) & fixed(k, v)
  client:
    a(x, k, v) <~ move(x, _, k, v)
"""
    (warning,) = plan(text)[0].plan.warnings
    assert warning.startswith("server.value is stated to have copies, but a row of Wire.a changes")
