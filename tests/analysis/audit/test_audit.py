"""The audit objects to a plan that lacks a mechanism, and to no other."""

import ast
import json
from dataclasses import replace
from functools import cache
from pathlib import Path
from types import SimpleNamespace

import pytest

from bloomish import coordinate, ir
from bloomish.analysis import audit as package
from bloomish.analysis.audit import message_trees
from bloomish.analysis.audit.mechanisms import Claim
from bloomish.analysis.audit.plan_audit import audit
from bloomish.analysis.check_pipeline import as_deployment
from bloomish.analysis.coordination.plan.stored_plan import StoredPlan
from bloomish.analysis.load_with_coordination import (
    load_target,
    load_with_stored_plan,
    missing_coordination_warning,
)
from bloomish.analysis.report.plan_report import as_data
from bloomish.cli.main import run
from bloomish.runtime.node.replica.stored_plan import plan_like_stored
from bloomish.targets.target_spec import TargetSpec
from tests.analysis.audit import programs
from tests.analysis.audit.deletions import open_needs, planned, survivors, unplanned, with_channel
from tests.analysis.audit.programs import CURED, OPEN, REPAIRED, TWO_ROUTES, bank, cluster
from tests.ordinary.test_batches import NAMES, program


@cache
def plan_of(text):
    return planned(cluster(text), log="contract")


def objections(plan):
    return "\n".join(need.what for need in open_needs(plan))


def without(plan, mechanism):
    claims = tuple(claim for claim in plan.claims if claim.mechanism != mechanism)
    assert claims != plan.claims
    return replace(plan, claims=claims)


def with_server_rules(plan, change):
    """Return a plan in which the coordinated program of the first role has other rules."""
    server, *others = plan.coordinated.roles
    server = replace(server, program=replace(server.program, rules=change(server.program.rules)))
    return replace(plan, coordinated=replace(plan.coordinated, roles=(server, *others)))


def test_the_audit_shares_no_code_with_the_planner():
    imported = set()
    for file in Path(package.__file__).parent.glob("*.py"):
        for node in ast.walk(ast.parse(file.read_text())):
            if isinstance(node, ast.ImportFrom):
                is_package = node.module == "bloomish.analysis.coordination.plan"
                imported.update(
                    f"{node.module}.{alias.name}" if is_package else node.module
                    for alias in node.names
                )
            elif isinstance(node, ast.Import):
                imported.update(alias.name for alias in node.names)
    analysis = {name for name in imported if name.startswith("bloomish.analysis")}
    foreign = {name for name in analysis if not name.startswith("bloomish.analysis.audit")}
    assert foreign == {
        "bloomish.analysis.proofs.protocol_promises",
        "bloomish.analysis.coordination.plan.ledger",
    }


@pytest.mark.slow
@pytest.mark.sample(13)
@pytest.mark.parametrize("name", OPEN)
def test_a_need_without_a_mechanism_is_open(name):
    text, what = OPEN[name]
    if what == TWO_ROUTES:
        questions = coordinate(cluster(text), log="contract").plan.questions
        assert "two routes" in {question.kind for question in questions}
    elif what == programs.NO_LINE:
        assert what in objections(replace(plan_of(text), unwritten=()))
    else:
        assert what in objections(plan_of(text))


@pytest.mark.slow
@pytest.mark.sample(
    *("known ids", "a quorum", "the key chooses the relay", "a client compensates"),
    "the key chooses two neighbours",
)
@pytest.mark.parametrize("name", CURED)
def test_a_near_miss_has_no_open_need(name):
    assert not objections(plan_of(CURED[name]))


@pytest.mark.slow
@pytest.mark.sample(3)
@pytest.mark.parametrize("name", REPAIRED)
def test_a_plan_keeps_a_mechanism_that_no_verdict_asks_for(name):
    text, what = REPAIRED[name]
    plan = plan_of(text)
    assert what in {f"{entry.subject}: {entry.mechanism}" for entry in plan.ledger}
    assert not objections(plan)
    assert what.partition(":")[0] in objections(replace(plan, coordinated=plan.original))


@pytest.mark.slow
def test_a_message_to_another_client_is_a_reply():
    assert coordinate(cluster(programs.AUCTION)).status == 0


@pytest.mark.slow
def test_an_input_that_only_reads_behind_a_queue_gets_no_warning():
    text = """  store:
    value(k, v) <+- put(k, v); a(x, k, v) <~ put(k, v) & caches(x)
  cache * 2:
    value(k, v) <+- a(_, k, v); done(k, v) <= ask(k, _) & value(k, v)
"""
    made = coordinate(cluster(text))
    assert any("cache.ask" in insertion.entries for insertion in made.plan.insertions)
    assert not as_data(made)["warnings"]


@pytest.mark.slow
def test_a_table_that_varies_gets_a_queue_beside_sharded_logs():
    text = """  server * 2:
    assume("copies", value); value(k, v) <+- a(_, k, v)
    assume("varies", other); other(k, v) <+- b(_, k, v)
  client:
    a(x, k, v) <~ put(k, v) & servers(x); b(x, k, v) <~ drop(k, v) & servers(x)
"""
    plan = planned(cluster(text), log="contract", shards=2)
    orders = {claim.entries: claim.mechanism for claim in plan.claims if claim.role == "server"}
    assert orders == {("Wire.a",): "consensus", ("Wire.b",): "local order"}
    assert not objections(plan)


@pytest.mark.slow
def test_a_refusal_for_a_clock_names_no_inserted_rule():
    deadline = (
        "until = table(k=Key(int), v=float, durable=True); "
        "until(0, now() + v) <+ put(_, v) & notin(until(0, _)); "
        f"{programs.TAKING} & until(0, v) & (now() < v)"
    )
    made = coordinate(cluster(programs.transaction(deadline)))
    reasons = " ".join(refusal.why for refusal in made.plan.refusals)
    assert "value_1 reads the clock" in reasons and "submit" not in reasons


@pytest.mark.slow
@pytest.mark.parametrize(
    ("holding", "more", "may_fail"),
    [
        ("value(v, _)", "pass", False),
        ("value(k, _)", "pass", True),
        ("value(v, _)", "other <= [(1, 1)]", True),
        ("value(v, _)", "other(k, v) <+- put(k, v)", True),
        ("value(v, _)", "value(k, v) <- put(k, _) & value(k, v)", True),
    ],
)
def test_a_vote_need_not_cover_a_lookup_that_must_succeed(holding, more, may_fail):
    plan = plan_of(programs.giving_back(holding, more))
    needs = {need.what: need.met_by for need in audit(replace(plan, unwritten=()))}
    assert (
        needs["each row of Wire.b must be refused, or change server.value"] != "the rules"
    ) == may_fail


@pytest.mark.slow
def test_the_log_of_one_node_counts_as_a_log():
    plan = planned(cluster(programs.final("pass")), "paxos")
    assert "log" in {entry.mechanism for entry in plan.ledger}
    assert not objections(plan)


# ------------------------------------------------------------------ plans without their repair

REPAIRS = {
    "two clients hold one lock": (programs.LOCK, "one voice", "must reach worker.seen once"),
    "together at one node": (bank(size=1), "atomic commit", "must take effect together"),
    "a lookup does not wait": (programs.LOOKUP, "time order", "must wait for server.seen"),
    "two rows miss each other": (programs.MUTUAL, "local order", 'the ledger says: "queue"'),
}


@pytest.mark.slow
@pytest.mark.parametrize("name", REPAIRS)
def test_a_plan_is_rejected_without_its_repair(name):
    text, mechanism, what = REPAIRS[name]
    assert not objections(plan_of(text))
    assert what in objections(without(plan_of(text), mechanism))


@pytest.mark.slow
@pytest.mark.parametrize("name", REPAIRS)
def test_a_label_counts_only_if_the_program_has_the_mechanism(name):
    text, _, what = REPAIRS[name]
    plan = plan_of(text)
    assert what in objections(replace(plan, coordinated=plan.original, verdicts={}))


@pytest.mark.slow
def test_a_timer_behind_a_log_needs_the_count_of_its_firings():
    plan = plan_of(programs.REFILL)
    spoiled = with_server_rules(
        plan, lambda rules: tuple(rule for rule in rules if not rule.head.startswith("firings"))
    )
    assert not objections(plan)
    assert objections(spoiled) == "server.beat must fire once for all replicas"


@pytest.mark.slow
def test_a_write_must_not_wait_in_the_memory_of_a_queue():
    plan = plan_of(CURED["a timer flushes an outbox"])
    heads = (rule.head for rule in plan.coordinated.roles[0].program.rules)
    queue = next(head.partition(".")[0] for head in heads if head.startswith("turn_"))
    volatile = ir.Rule("volatile_1", f"{queue}.volatile", (ir.Const("Wire.a"),), "<=", ())
    spoiled = with_server_rules(plan, lambda rules: (*rules, volatile))
    assert "rows of Wire.a must arrive once" in objections(spoiled)


@pytest.mark.slow
def test_a_row_is_held_back_only_if_the_ledger_says_so():
    plan = plan_of(REPAIRED["only the first firings send"][0])
    silent = tuple(entry for entry in plan.ledger if entry.rule != "held")
    assert "rows of Wire.a must arrive once" in objections(replace(plan, ledger=silent))


@pytest.mark.slow
def test_a_client_keeps_its_commands_in_memory_only_by_a_line():
    plan = planned(cluster(f'{programs.REFILL.rstrip()}\n    assume("forgets", a)\n'))
    silent = tuple(
        replace(entry, basis="full", line="") if entry.assumes("forgets") else entry
        for entry in plan.ledger
    )
    assert not objections(plan)
    assert "rows of Wire.a must arrive once" in objections(replace(plan, ledger=silent))


@pytest.mark.slow
def test_each_committed_part_has_a_vote_in_the_ledger():
    plan = plan_of(bank())
    silent = tuple(entry for entry in plan.ledger if entry.topic != "vote")
    assert "what decides the vote on Wire.a" in objections(replace(plan, ledger=silent))


@pytest.mark.slow
def test_a_row_that_is_no_part_must_not_share_the_transaction():
    plan = plan_of(bank())
    server, client = plan.original.roles
    (line,) = client.program.intents
    client = replace(
        client, program=replace(client.program, intents=(replace(line, kind="apart"),))
    )
    apart = replace(plan, original=replace(plan.original, roles=(server, client)))
    assert "Wire.b must take effect also if server refuses Wire.a" in objections(apart)


OUTBOX = "seen(k, v) <+ move(_, _, k, v); c(x, k, v) <~ seen(k, v) & servers(x)"
QUESTIONS = {
    "a view hides the refusal": (
        bank(line="pass").replace(
            "value(k, n) & (n >= v)", "view(k, n); view(k, n) <= value(k, n) & (n > 0)"
        ),
        "whether Wire.b takes effect",
    ),
    "only a record has the signature": (
        programs.replicas(
            programs.SIGNING,
            "acks = table(x=Address); acks(x) <= Wire.signed(_, x, _, _); "
            "seen(k, v) <+ Wire.signed(_, _, k, v); seen(k, v) <- drop(k, v)",
        ),
        "must reach worker.seen once",
    ),
    "no line": (bank(line="pass"), "whether Wire.b takes effect"),
    "apart names another channel": (
        bank("seen(k, v) <= c(_, k, v)", f'{OUTBOX}; assume("apart", a, c)'),
        "whether Wire.b takes effect",
    ),
    "a part waits in an outbox": (
        bank("seen(k, v) <= c(_, k, v)", f'{OUTBOX}; assume("together", a, c)'),
        "must send them in one tick",
    ),
    "each node decides by its timer": (programs.RIVALS, "the nodes of server agree on value"),
    "what varies decides copies": (
        programs.replicas(
            'other(k, v) <+- drop(k, v); assume("varies", other); '
            "value(k, v) <- a(_, _, _) & other(k, v)",
            "pass",
        ),
        "server.other varies",
    ),
    "a row changes one copy": (
        programs.replicas("value(k, v) <- drop(k, v)", "pass"),
        "must change all copies",
    ),
}


@pytest.mark.parametrize("name", QUESTIONS)
def test_the_rules_alone_show_a_need(name):
    text, what = QUESTIONS[name]
    assert what in objections(unplanned(text))


FLUSH = """  server:
    seen(k, v) <= a(_, k, v)
  client:
    noted(k, v) <= put(k, v)
    {}
"""
SENT_ONCE = {
    "a cursor passes each row once": (
        FLUSH.format(
            "a(x, k, v) <~ beat(_) & noted(k, v) & value(0, n) & (k > n) & servers(x); "
            "value(0, max_(k)) <+- beat(_) & noted(k, _)"
        )
    ),
    "a view hides the rows that were sent": (
        FLUSH.format(
            "view(k, v) <= noted(k, v) & notin(gone(k, v)); gone(k, v) <+ beat(_) & view(k, v); "
            "a(x, k, v) <~ beat(_) & view(k, v) & servers(x)"
        )
    ),
    "only some rows are retried": (
        FLUSH.format(
            "a(x, k, v) <~ put(k, v) & servers(x); "
            "a(x, k, v) <~ beat(_) & noted(k, v) & (v > 9) & servers(x)"
        )
    ),
    "a standing rule empties the outbox": (
        FLUSH.format(
            "a(x, k, v) <~ beat(_) & noted(k, v) & servers(x); "
            "gone(k, v) <+ beat(_) & noted(k, v); noted(k, v) <- gone(k, v)"
        )
    ),
    "a timer numbers its rows": (
        FLUSH.format(
            "a(x, n, n) <~ beat(_) & value(0, n) & servers(x); "
            "value <= [(0, 0)]; value(0, n + 1) <+- beat(_) & value(0, n)"
        )
    ),
    "only some ids are noted": (
        FLUSH.format("a(x, k, v) <~ put(k, v) & servers(x)").replace(
            "seen(k, v) <= a(_, k, v)",
            f"seen(k, v) <+ a(_, k, v) & (v > 9); {programs.adding('a')} & notin(seen(k, _))",
        )
        + '    assume("apart", a)\n'
    ),
    "only the first firings send": programs.timed("a(x, 0, 0) <~ beat(n) & (n < 3)"),
}


@pytest.mark.slow
@pytest.mark.parametrize("name", SENT_ONCE)
def test_a_row_that_no_firing_repeats_is_kept(name):
    plan = plan_of(SENT_ONCE[name])
    assert not objections(plan)
    assert "Wire.a" in objections(with_channel(plan, "Wire.a", fifo=False, durable=False))


def test_an_unwritten_line_answers_a_question():
    line = ("client", 'assume("apart", Wire.a, Wire.b)')
    assert "whether" not in objections(replace(unplanned(bank(line="pass")), unwritten=(line,)))


@pytest.mark.slow
@pytest.mark.sample("first.meters", "third.shift_swap", "fifth.referendum")
@pytest.mark.parametrize("name", NAMES)
def test_an_ordinary_plan_needs_each_insertion_and_nothing_else(name):
    plan = planned(program(name).cluster)
    assert not objections(plan)
    assert not survivors(plan)


# ------------------------------------------------------------------ failing closed


def test_an_unknown_mechanism_is_an_open_need():
    plan = replace(unplanned(programs.LOOKUP), claims=(Claim("magic", "server", (), ()),))
    assert objections(plan) == "the audit must be able to follow the mechanism 'magic'"


def test_too_many_messages_are_an_open_need(monkeypatch):
    monkeypatch.setattr(message_trees, "MOST_MESSAGES", 1)
    assert "must be able to follow all messages" in objections(unplanned(bank()))


def test_a_rule_that_reads_an_earlier_tick_is_an_open_need():
    plan = unplanned(programs.LOOKUP)
    (server,) = plan.original.roles
    rule = server.program.rules[0]
    rule = replace(rule, body=(replace(rule.body[0], at=1),))
    server = replace(server, program=replace(server.program, rules=(rule,)))
    plan = replace(plan, original=ir.Deployment("cluster", (server,)))
    assert "an earlier tick" in objections(plan)


# ------------------------------------------------------------------ what a user sees

LIKES = """from bloomish import *
from bloomish import _
a, node = variables("a node")
class Wire(Program):
    like = channel(to=Address, who=str)
class Server(Wire):
    likes = table(who=str, server=Address)
    assume("copies", likes)
    likes(a, here) <= Wire.like(_, a)
class Phone(Wire):
    servers = roster("server")
    tap = input(who=str)
    Wire.like(node, a) <~ tap(a) & servers(node)
cluster = Cluster(server=Server * 2, phone=Phone)
"""
OWN_ADDRESS = "likes.py:9: all copies of server.likes must hold the same row"


@pytest.fixture
def likes(tmp_path):
    path = tmp_path / "likes.py"
    path.write_text(LIKES)
    return str(path)


def test_an_open_need_gives_status_1_in_python(likes):
    made = coordinate(likes)
    (need,) = made.open_needs
    assert made.runs and made.status == 1 and not made.after.status
    assert need.guarantee == "copies" and need.span.line == 9


@pytest.mark.slow
def test_the_command_names_an_open_need_with_its_line_and_its_fix(likes, capsys):
    assert run(["coordinate", likes, "--plan"]) == 1
    text = " ".join(capsys.readouterr().out.split())
    assert OWN_ADDRESS in text and "help: " in text and text.endswith("has 1 open need")
    assert "none now" not in text and "nothing to coordinate" not in text
    assert run(["coordinate", likes, "--format", "json"]) == 1
    data = json.loads(capsys.readouterr().out)
    assert data["status"] == 1 and data["open_needs"][0]["span"]["line"] == 9
    assert data["open_needs"] == [need for need in data["needs"] if not need["met_by"]]


@pytest.mark.slow
def test_a_start_warns_also_from_the_cache_and_with_a_stored_plan(likes):
    spec = TargetSpec(likes, coordinate=True)
    for target in (load_target(spec), load_target(spec), load_with_stored_plan(spec, StoredPlan())):
        assert OWN_ADDRESS in missing_coordination_warning(target)


@pytest.mark.slow
def test_a_node_with_a_stored_plan_knows_its_open_needs(likes):
    file = SimpleNamespace(spec=TargetSpec(likes, True), nodes=["server-0", "server-1", "phone-0"])
    saved = as_deployment(likes).deployment.roles[0].program
    assert OWN_ADDRESS in plan_like_stored(saved, saved, file, "server-0", StoredPlan()).gaps[-1]


def test_two_rules_may_share_the_forwarding_of_a_write():
    need = "must change all copies"
    assert need not in objections(unplanned(programs.forwarding("(v > 10)", "(v <= 10)")))
    assert need in objections(unplanned(programs.forwarding("(v > 10)", "(v < 10)")))
