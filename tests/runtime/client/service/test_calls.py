"""What a caller of a service sees.  One replica runs inside the test, and the client blocks."""

import random
import subprocess
import sys
from pathlib import Path

import pytest

from benchmarks.embedded import free_ports
from bloomish import (
    Cluster,
    Failed,
    NodeUnavailable,
    Refused,
    RequestFailed,
    Service,
    SessionLost,
    Token,
    _,
    index,
    join,
    notin,
    now,
    query,
    scratch,
    simulate,
    table,
    timer,
    variables,
)
from bloomish.analysis.services.compiler.pagination_warnings import skipped_tie_warnings
from bloomish.ir.service_structure import Written
from bloomish.runtime.client.python_codegen import generate_python_client
from bloomish.runtime.evaluate.plan.planner import plan_program
from tests.services.programs import desk as program
from tests.services.visits import notes_of
from tests.waiting import until

TARGET = "tests.services.programs.desk"


def opened(folder):
    file, (port,) = folder / "cluster.toml", free_ports(1)
    file.write_text(f'program = "{TARGET}"\n[nodes]\ndesk-0 = "127.0.0.1:{port}"\n')
    return join(file, name="desk-0", data=folder)


@pytest.fixture(scope="module")
def desk(tmp_path_factory):
    with opened(tmp_path_factory.mktemp("desk")) as node:
        yield node


def refusal(node, *call, **options):
    with pytest.raises(Refused) as caught:
        node.ask(*call, **options)
    return caught.value.reason, caught.value.rows


@pytest.mark.slow
def test_an_empty_result_is_an_answer(desk):
    assert desk.ask("value_of", "nothing").rows == []
    assert desk.ask("insert", key="one", value=1).rows == []
    (row,) = desk.ask("value_of", "one").rows
    assert (row, row.value) == ((1,), 1)


@pytest.mark.slow
def test_puts_and_drops(desk):
    desk.ask("insert", "k", 1)
    desk.ask("insert", "k", 1)
    assert refusal(desk, "insert", "k", 2) == ("values", [("k",)])
    assert refusal(desk, "put_all", "k", {3, 4}) == ("values", [("k",)])
    desk.ask("replace", "k", 5)
    desk.ask("drop_if", "k", 1)
    assert desk.ask("value_of", "k").rows == [(5,)]
    desk.ask("drop_if", "k", 5)
    assert desk.ask("value_of", "k").rows == []


def test_a_refusal_keeps_later_rules_from_running(desk):
    assert refusal(desk, "divide", 0) == ("zero", [])
    assert refusal(desk, "divide", 1) == ("b", [])
    assert desk.ask("divide", 15).rows == [(10,)]


def test_a_function_that_raises_fails_one_call(desk):
    with pytest.raises(Failed, match=r"desk.py:\d+: .*ZeroDivisionError"):
        desk.ask("divide", 5)
    desk.ask("insert", "zero", 0)
    desk.ask("insert", "four", 4)
    with pytest.raises(Failed, match="ZeroDivisionError"):
        desk.ask("inverse_of", "zero")
    assert desk.ask("inverse_of", "four").rows == [(25,)]


def test_invariants_over_recursion_and_over_a_count(desk):
    for pair in ("ab", "bc", "ac"):
        desk.ask("link", *pair)
    assert refusal(desk, "link", "c", "a") == ("cycle", [("a",), ("b",), ("c",)])
    assert refusal(desk, "link", "a", "d") == ("crowded", [("a", 3)])


def test_lattices_and_records_keep_their_types(desk):
    desk.ask("label", "k", {"x"})
    desk.ask("label", "k", ["y"])
    assert desk.ask("labels_of", "k").rows == [(frozenset("xy"),)]
    desk.ask("price", "tea", program.Price(250, "EUR"), {"USD": 2})
    assert desk.ask("price_of", "tea").rows[0].price.cents == 250


def test_a_key_makes_a_call_happen_once_and_a_counter_never_overflows(desk):
    first = desk.ask("visit", 1, idempotency_key="k")
    assert desk.ask("visit", amount=1, idempotency_key="k").id == first.id
    desk.decided()
    assert desk.ask("visit", 1, idempotency_key="k").id == first.id
    assert desk.ask("visit", 2, idempotency_key="k").id != first.id
    assert desk.ask("visited").rows == [(3,)]
    with pytest.raises(Failed, match="beyond"):
        desk.ask("visit", 2**62)
    assert desk.ask("visited", latest=True).rows == [(3,)]


def test_an_id_does_not_depend_on_the_order_of_a_set_or_a_map(desk):
    ids = {
        desk.ask("price", "p", (1, "EUR"), rates, idempotency_key="k").id
        for rates in ({"a": 1, "b": 2}, {"b": 2, "a": 1})
    }
    assert len(ids) == 1


def test_the_refusal_of_an_ordered_call_is_remembered(desk):
    desk.ask("insert", "r", 1)
    assert refusal(desk, "insert", "r", 2, idempotency_key="k")[0] == "values"
    desk.ask("drop_if", "r", 1)
    assert refusal(desk, "insert", "r", 2, idempotency_key="k")[0] == "values"
    desk.ask("insert", "r", 2)


@pytest.mark.slow
def test_first_rows_are_those_of_a_full_sort(desk):
    chance, notes, hidden = random.Random(1), set(), set()
    for _round in range(60):
        author, times = chance.choice("ab"), {chance.randrange(90) for _ in range(9)}
        note = desk.ask("note", author, times).id
        notes |= {(note, at, author) for at in times}
        hidden.add(at := chance.randrange(90))
        desk.ask("hide", at)
        shown = [row for row in notes if row[1] not in hidden]
        before = chance.randrange(100)
        mine = [(at, note) for note, at, who in shown if who == author and at < before]
        newest = sorted(mine, key=lambda row: (-row[0], row))[:5]
        assert desk.ask("newest", author, before).rows == newest
        oldest = sorted({(who, at) for _, at, who in shown}, key=lambda row: (row[1], row))[:4]
        assert desk.ask("oldest").rows == oldest


@pytest.mark.slow
def test_first_and_due_read_an_ordered_index():
    from bloomish import compile
    from bloomish.analysis.services.compiler.service_compiler import compile_service

    made = compile_service(compile(program.Desk), {"note"})
    orders = {
        rule.name.split(".")[2]: step.order
        for rule in plan_program(made.program, made.externals, {"desk": ["desk-0"]})[0].rules
        for step in reversed(rule.full)  # the first ordered step counts; later ones break its ties
        if getattr(step, "order", None) and not step.order.is_lazy
    }
    assert {name: one.first for name, one in orders.items()} == {
        "newest": 6,  # a cursor depends on the row after the page
        "oldest": 5,
        "go_off": 0,
    }
    assert orders["newest"].most and orders["go_off"].most


def test_the_plan_warns_if_no_index_fits():
    x, t = variables("x t")

    class Slow(Service, offline=True):
        rows = table(x=int, at=float)
        best = query(factor=int).returns(x=int).first(3, by="x")
        drop = timer(x=int)
        best.answer(x * t) <= best(t) & rows(x, _)
        drop.due(x) <= rows(x, t) & (t / now() < 0.5)

    assert [(one.operations, one.is_likely) for one in notes_of(Slow)] == [
        (("best",), True),
        (("drop",), True),
    ]
    indexed = {"newest", "oldest", "go_off"}
    assert not [
        one for one in notes_of(program.Desk) if one.is_likely and indexed & {*one.operations}
    ]
    quick = Written(program.Desk.ir)
    ((name, warning),) = [
        (n, w) for n, o in quick.operations.items() for w in skipped_tie_warnings(quick, o)
    ]
    assert name == "newest" and warning.span.line == 121
    assert warning.what.startswith("pages by `at < before` skip")


def test_a_timer_acts_when_its_row_is_due(desk):
    desk.ask("set_alarm", "soon", 0.2)
    desk.ask("set_alarm", "late", 1000)
    until(lambda: [name for name, _ in desk.contents("alarms")] == ["late"])


def test_a_task_is_tried_again_with_the_same_key_and_not_after_its_result(desk):
    desk.ask("send", "book")
    until(lambda: desk.contents("signed") and desk.contents("rung"))
    assert desk.contents("signed") == [("book", "book is signed")]
    until(
        lambda: any(row[0] == "bell" and row[2] > 1 for row in desk.contents("serving.row_pause"))
    )
    first, second = (run for run in program.RUNS if run[1] == "book")
    (ring,) = (run for run in program.RUNS if run[1] == "ring book")
    assert first[0] == second[0] != ring[0]
    assert "task" in first[2] and "task" not in ring[2]


def test_a_watch_yields_each_new_answer(desk):
    answers = iter(desk.watch("value_of", "watched"))
    assert next(answers).rows == []
    desk.ask("insert", "other", 1)
    desk.ask("insert", "watched", 1)
    assert next(answers).rows == [(1,)]
    answers.close()


@pytest.mark.parametrize(
    ("call", "options", "message"),
    [
        (("go_off", "soon"), {}, "no operation or query"),
        (("delivery", "book", "forged"), {}, "no operation or query"),
        (("insert", "k"), {}, "takes key, value"),
        (("insert", "k", "one"), {}, "the argument `value`"),
        (("insert", "k", 2**64), {}, "the argument `value`"),
        (("insert", "k", 1), {"timeout": 61}, "at most 60"),
        (("insert", "k", 1), {"latest": True}, "only queries"),
        (("visited",), {"idempotency_key": "k"}, "only operations"),
        (("visited",), {"session": "a cookie"}, "not a session token"),
    ],
)
def test_a_wrong_call_is_not_sent(desk, call, options, message):
    with pytest.raises(RequestFailed, match=message):
        desk.ask(*call, **options)


def test_a_token_is_text(desk):
    token = desk.ask("label", "t", {"x"}).token
    assert desk.ask("labels_of", "t", session=f"{token}").rows == [(frozenset("x"),)]
    one, two = Token.of("c", 3, [("a#1", 5), ("b!", 1)]), Token.of("c", 4, [("a#1", 2)])
    assert one | str(two) == two | one == Token.of("c", 4, [("a#1", 5), ("b!", 1)])


def test_a_token_of_another_cluster_or_from_the_future_is_lost(desk):
    with pytest.raises(SessionLost, match="another cluster") as lost:
        desk.ask("insert", "lost", 1, session=Token.of("other", 1, ()))
    assert desk.ask("value_of", "lost", session=lost.value.token).rows == []
    ours = desk.ask("visited").token
    near = Token.of(ours.cluster, ours.position + 20, ())
    with pytest.raises(SessionLost, match="more than the log has") as lost:
        desk.ask("insert", "lost", 1, session=near)
    while desk.ask("label", "t", {"x"}).token.position <= near.position:
        desk.ask("visited", latest=True)
    for token in (lost.value.token, near):  # the call has not waited for the log to grow
        assert desk.ask("value_of", "lost", session=token, latest=True).rows == []


def test_typed_methods(desk, tmp_path):
    module = {}
    exec(generate_python_client(program.Desk.ir, TARGET, blocking=True), module)
    client = module["Desk"](desk)
    client.insert("typed", 7, idempotency_key="k")
    assert client.value_of("typed", latest=True).rows == [module["ValueOfRow"](value=7)]
    assert not hasattr(client, "go_off")
    (tmp_path / "client.py").write_text(
        generate_python_client(program.Desk.ir, TARGET, blocking=False)
    )
    compile(Path(tmp_path / "client.py").read_text(), "client.py", "exec")


@pytest.mark.slow
@pytest.mark.sample("tracker")
@pytest.mark.parametrize("service", ["feed", "tracker"])  # the tracker calls `caller()`
def test_the_printed_program_loads_with_the_same_rules(service, tmp_path):
    from bloomish.analysis.load_with_coordination import load_target
    from bloomish.targets.target_spec import TargetSpec

    target, file = f"bloomish.programs.services.{service}", tmp_path / "printed.py"
    subprocess.run([sys.executable, "-m", "bloomish", "coordinate", target, "-o", file], check=True)
    made, printed = (
        load_target(TargetSpec(str(one))).programs[0].program for one in (target, file)
    )
    assert set(printed.collections) == set(made.collections)
    assert len(printed.rules) == len(made.rules)


@pytest.mark.slow
def test_given_keys_are_limited(tmp_path):
    with opened(tmp_path) as desk:  # of its own, because this fills its memory of given keys
        with pytest.raises(NodeUnavailable, match="remember"):
            for number in range(41):
                desk.ask("replace", "full", number, idempotency_key=f"{number}")
        desk.ask("replace", "full", 0, idempotency_key="0")
        desk.ask("replace", "full", -1)


@pytest.mark.slow
def test_a_test_guards_the_value_that_selects_rows_of_a_scratch():
    k, v = variables("k v")

    class Guarded(Service, offline=True):
        pairs = table(k=int, v=int)
        pairs <= [(0, 1)]
        ranked = scratch(k=int, n=int)
        ranked(k, index(v, per=k)) <= pairs(k, v)
        by_test, by_scratch = (query(k=int).returns(n=int) for _ in range(2))
        by_test.answer(v) <= by_test(k) & (k * k > 0) & ranked(10 // k, v)
        by_scratch.answer(v) <= by_scratch(k) & notin(ranked(k, _)) & ranked(10 // k, v)

    @simulate(Cluster(guarded=Guarded * 1), seeds=1, faults="none")
    def ask(run):
        for name in ("by_test", "by_scratch"):
            assert run.ask(run.nodes[0], name, 0).rows == []
            assert run.ask(run.nodes[0], name, 11).rows == [(0,)]

    ask()
