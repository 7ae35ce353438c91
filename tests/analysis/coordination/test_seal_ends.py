"""A seal waits only for an end that somebody means, and other rules do not notice it."""

import pytest

from bloomish import ProgramError, RowsRejected, check, coordinate, simulate
from bloomish.analysis.check_pipeline import as_deployment
from bloomish.analysis.report.plan_report import render
from bloomish.cli.show import as_source_text
from bloomish.runtime.input.end_of_input import EndOfInput
from bloomish.runtime.simulation.rehearsal.rehearse import rehearse
from tests.analysis.coordination.case_files import Case

pytestmark = pytest.mark.slow

LIKES = """
  wire:
    asked = channel(to=Address, x=Address, k=int, v=int)
  client:
    a(x, k, v) <~ put(k, v) & servers(x)
    asked(x, here, k, v) <~ ask(k, v) & servers(x)
    {client}
  server:
    seen(k, v) <= a(_, k, v)
    {server}
"""
SHOWN = "done(k, v) <= answer(_, k, v)"
COUNTED = "answer(x, k, count()) <~ asked(_, x, k, _) & seen(k, v)"
FINAL = "total(k, count()) <= seen(k, _)"
READS = {
    "a count in a view": (
        SHOWN,
        "view(k, count()) <= seen(k, _); answer(x, k, n) <~ asked(_, x, k, _) & view(k, n)",
    ),
    "a count in the rule": (SHOWN, COUNTED),
    "a maximum": (SHOWN, COUNTED.replace("count()", "max_(v)")),
    "a count with the request in a view": (
        SHOWN,
        "sums = scratch(x=Address, k=int, v=int); answer(x, k, n) <~ sums(x, k, n); "
        "sums(x, k, count()) <= asked(_, x, k, _) & seen(k, v)",
    ),
    "the request through a view": (
        SHOWN,
        "wish = scratch(x=Address, k=int); wish(x, k) <= asked(_, x, k, _); "
        "answer(x, k, count()) <~ wish(x, k) & seen(k, v)",
    ),
    "a stored answer": (f"noted(k, v) <= answer(_, k, v); {SHOWN}", COUNTED),
    "a stored absence": (
        f"noted(k, v) <= answer(_, k, v); {SHOWN}",
        "answer(x, k, 2) <~ asked(_, x, k, _) & notin(seen(k, 7))",
    ),
    "a noted request": (SHOWN, f"noted(k, v) <= asked(_, _, k, v); {COUNTED}"),
    "beside a final total": (SHOWN, f"{COUNTED}; {FINAL}"),
    "a view beside a final total": (
        SHOWN,
        "view(k, count()) <= seen(k, _); answer(x, k, n) <~ asked(_, x, k, _) & view(k, n); "
        + FINAL,
    ),
}


def cluster_of(text, **lines):
    return Case("", text.lstrip("\n").format(**lines), {}).cluster()


def likes(client, server):
    return cluster_of(LIKES, client=client, server=server)


def mechanisms(made):
    return {one.mechanism for one in made.plan.insertions} - {"delivery"}


@pytest.mark.parametrize("spelling", READS)
def test_a_read_is_answered_with_the_rows_so_far(spelling):
    cluster = likes(*READS[spelling])
    made = coordinate(cluster)
    is_final = "final" in spelling
    assert made.strict_status == 0, render(made)
    assert mechanisms(made) == {"local order", *["seal"] * is_final}

    @simulate(cluster, coordinate=True, seeds=2, faults="network")
    def play(run):
        run.insert("client-0", "put", (1, 1), (1, 2), (3, 1))
        run.quiet()
        run.insert("client-0", "ask", (1, 0))
        run.quiet()
        assert run.outputs("client-0", "done") == [(1, 2)]
        if is_final:
            assert run.outputs("server-0", "total") == []
            run.insert("client-0", "seal.end", (1,))
            run.quiet()
            assert run.outputs("server-0", "total") == [(1, 2)]

    play()


def test_a_read_adds_up_the_parts_of_several_shards():
    cluster = cluster_of("""
  wire:
    part = channel(to=Address, x=Address, k=int, v=int)
  client:
    parts = table(x=Address, k=int, v=int)
    a(x, k, v) <~ put(k, v) & servers(x) & ((x == "server-0") == (v == 1))
    b(x, k, v) <~ ask(k, v) & servers(x)
    parts(x, k, v) <= part(_, x, k, v)
    view(k, count()) <= parts(x, k, _)
    done(k, sum_(v)) <= parts(x, k, v) & view(k, 2)
  server * 2:
    seen(k, v) <= a(_, k, v)
    part(x, here, k, count()) <~ b(_, k, _) & seen(k, v) & clients(x)
""")
    assert "seal" not in mechanisms(coordinate(cluster))

    @simulate(cluster, coordinate=True, seeds=2, faults="network")
    def play(run):
        run.insert("client-0", "put", (1, 1), (1, 2), (1, 3))
        run.quiet()
        run.insert("client-0", "ask", (1, 0))
        run.quiet()
        assert run.outputs("client-0", "done") == [(1, 3)]

    play()


@pytest.mark.parametrize(
    ("line", "end"),
    [
        ('assume("finite", put, ask)', "seal.end"),
        ('over = input(k=int); assume("ends", over, key="k")', "over"),
    ],
)
def test_a_line_lets_a_read_wait_for_the_end(line, end):
    cluster = likes(f"{SHOWN}; {line}", COUNTED)
    made = coordinate(cluster)
    assert (mechanisms(made), made.status) == ({"seal"}, 0)

    @simulate(cluster, coordinate=True, seeds=1, faults="none")
    def play(run):
        run.insert("client-0", "ask", (1, 0))
        run.insert("client-0", "put", (1, 1), (1, 2))
        run.quiet()
        assert run.outputs("client-0", "done") == []
        run.insert("client-0", end, (1,))
        run.quiet()
        assert set(run.outputs("client-0", "done")) == {(1, 2)}

    play()


def test_a_read_does_not_wait_for_more_than_the_declared_end():
    over = 'over = input(k=int); assume("ends", over, key="k")'
    made = coordinate(likes(f"{SHOWN}; {over}", COUNTED.replace("seen(k, v)", "seen(n, v)")))
    assert mechanisms(made) == {"local order"}


def test_a_read_with_an_order_leaves_the_parts_of_a_seal_alone():
    everything = f"{COUNTED.replace('seen(k, v)', 'seen(n, v)')}; {FINAL}"
    over = 'over = input(k=int); assume("ends", over, key="k")'
    for line in (SHOWN, f"{SHOWN}; {over}"):
        insertions = coordinate(likes(line, everything)).plan.insertions
        assert [one.gate for one in insertions if one.mechanism == "seal"] == [("k",)]


def test_a_declared_end_holds_for_a_negation_of_the_whole_row():
    cluster = cluster_of("""
  wire:
    veto = channel(to=Address, k=int)
  client * 2:
    object = input(k=int); over = input(k=int); assume("ends", over, key="k")
    a(x, k, v) <~ put(k, v) & servers(x)
    veto(x, k) <~ object(k) & servers(x)
  server:
    vetoes = table(k=int); vetoes(k) <= veto(_, k)
    seen(k, v) <= a(_, k, v)
    result(k, v) <= seen(k, v) & notin(vetoes(k))
""")

    @simulate(cluster, coordinate=True, seeds=2, faults="network")
    def play(run):
        run.insert("client-0", "put", (1, 0), (2, 0), (3, 0))
        run.insert("client-1", "object", (2,))
        run.insert("client-0", "over", (1,), (2,), (3,))
        run.insert("client-1", "over", (1,), (2,))
        run.quiet()
        assert run.outputs("server-0", "result") == [(1, 0)]

    play()


# ------------------------------------------------------------------ other readers

VOTES = """
  client:
    {client}
  relay:
    {relay}
  server:
    total(k, count()) <= seen(k, _)
    {server}
  cashier:
    value(k, n + 1) <+- c(_, k, _) & value(k, n)
    value(k, 1) <+ c(_, k, _) & notin(value(k, _))
"""
DIRECT = {"client": "a(x, k, v) <~ put(k, v) & servers(x)", "relay": "pass"}
RELAYED = {
    "client": "b(x, k, v) <~ put(k, v) & relays(x)",
    "relay": "a(x, k, v) <~ b(_, k, v) & servers(x)",
}
STORED, CHARGED = "seen(k, v) <= a(_, k, v)", "c(x, k, v) <~ a(_, k, v) & cashiers(x)"
OTHER_READERS = {
    "at the node of the seal": {**DIRECT, "server": f"{STORED}; {CHARGED}"},
    "behind a relay": {**RELAYED, "server": f"{STORED}; {CHARGED}"},
    "behind two views": {
        **DIRECT,
        "server": "view(k, v) <= a(_, k, v); seen(k, v) <= view(k, v); second(k, v) <= view(k, v); "
        "c(x, k, v) <~ second(k, v) & cashiers(x)",
    },
    "of a view of the relay": {
        "client": RELAYED["client"],
        "relay": "assume('apart', a, c); "
        "view(k, v) <= b(_, k, v); a(x, k, v) <~ view(k, v) & servers(x); "
        "c(x, k, v) <~ view(k, v) & cashiers(x)",
        "server": STORED,
    },
    "at another role": {
        "client": f"{DIRECT['client']}; a(x, k, v) <~ put(k, v) & relays(x)",
        "relay": CHARGED,
        "server": STORED,
    },
}
RESTARTS = "restart server-0 2.0-2.5\nrestart relay-0 3.0-3.5\nrestart client-0 4.0-4.5"


@pytest.mark.parametrize("faults", [{"schedule": RESTARTS}, {"faults": "network"}], ids=str)
@pytest.mark.parametrize("reader", OTHER_READERS)
def test_another_reader_sees_each_row_once(reader, faults):
    cluster = cluster_of(VOTES, **OTHER_READERS[reader])

    @simulate(cluster, coordinate=True, seeds=1 if "schedule" in faults else 3, **faults)
    def play(run):
        for vote in ((1, 1), (1, 2), (2, 1), (1, 1)):
            run.insert("client-0", "put", vote)
            run.go(0.3)
        run.go(5)
        run.quiet()
        assert sorted(run.rows("cashier-0", "value")) == [(1, 3), (2, 1)]
        run.insert("client-0", "seal.end", (1,), (2,))
        run.quiet()
        assert sorted(run.rows("cashier-0", "value")) == [(1, 3), (2, 1)]
        assert set(run.outputs("server-0", "total")) == {(1, 2), (2, 1)}

    play()


@pytest.mark.parametrize(
    "cluster",
    [
        lambda: cluster_of(VOTES, **OTHER_READERS["of a view of the relay"]),
        lambda: likes(*READS["beside a final total"]),
        lambda: likes(*READS["a count in the rule"]),
    ],
)
def test_the_printed_program_needs_nothing_more(cluster, tmp_path):
    made = coordinate(cluster())
    (path := tmp_path / "printed.py").write_text(as_source_text(made.deployed.deployment))
    assert made.status == check(str(path)).status == 0


def test_a_role_whose_other_reader_needs_an_order_gets_no_undeclared_seal():
    server = f"{STORED}; noted(k, count()) <= seen(k, _); value(k, v) <+- a(_, k, v)"
    made = coordinate(
        cluster_of("  client:\n    {client}\n  server:\n    " + server + "\n", **DIRECT)
    )
    assert mechanisms(made) == {"local order"}


def test_the_order_for_a_read_also_serves_an_event_on_the_same_channel():
    mutes = "gone(k, v) <= b(_, k, v); done(k, v) <= a(_, k, v) & notin(gone(k, _))"
    made = coordinate(
        likes("b(x, k, v) <~ drop(k, v) & servers(x); " + SHOWN, f"{COUNTED}; {mutes}")
    )
    assert (mechanisms(made), made.status) == ({"local order"}, 0)


def test_a_read_that_cannot_have_an_order_is_asked_about():
    over = 'over = input(k=int); assume("ends", over, key="k")'
    everything = "answer(x, 0, count()) <~ asked(_, x, _, _) & gone(k, v)"
    client = f"b(x, k, v) <~ drop(k, v) & servers(x); noted(k, v) <= answer(_, k, v); {over}"
    server = f"gone(k, v) <= b(_, k, v); {everything}; {READS['a count in a view'][1]}"
    made = coordinate(likes(client, server))
    (question,) = made.plan.questions
    assert not made.runs and question.kind == "end"
    answered = coordinate(likes(f"{client}; {question.lines[0]}", server))
    assert answered.runs and "seal" in mechanisms(answered)


# ------------------------------------------------------------------ questions

POSTS = """
  client:
    a(x, k, v) <~ put(k, v) & servers(x)
    b(x, k, v) <~ drop(k, v) & servers(x)
    {line}
  server:
    gone(k, v) <= b(_, k, v)
    {rule}
"""
EVENT = "done(k, v) <= a(_, k, v) & notin(gone(k, _))"
TABLES = "noted(k, count()) <= gone(k, _)"
FINITE, ENDLESS = 'assume("finite", drop)', 'assume("endless", drop)'


def posts(rule, line="pass"):
    return cluster_of(POSTS, rule=rule, line=line)


@pytest.mark.parametrize("rule", [EVENT, TABLES])
def test_a_seal_for_an_undeclared_end_is_a_question(rule):
    made = coordinate(posts(rule))
    (question,) = made.plan.questions
    assert (made.runs, made.status, question.lines) == (True, 1, (FINITE, ENDLESS))
    assert "in class Client" in render(made)


@pytest.mark.parametrize("rule", [EVENT, TABLES])
@pytest.mark.parametrize(("line", "mechanism"), [(FINITE, "seal"), (ENDLESS, "local order")])
def test_one_line_gives_each_answer(rule, line, mechanism):
    made = coordinate(posts(rule, line))
    assert (mechanisms(made), made.status) == ({mechanism}, 0)


@pytest.mark.parametrize(("rule", "head"), [(EVENT, "done"), (TABLES, "noted")])
def test_a_final_output_and_the_option_ask_for_the_seal(rule, head):
    for made in (coordinate(posts(rule.replace(head, "total"))), coordinate(posts(rule), "seal")):
        assert (mechanisms(made), made.status) == ({"seal"}, 0)


def test_a_post_is_delivered_if_the_mutes_are_endless():
    @simulate(posts(EVENT, ENDLESS), coordinate=True, seeds=2, faults="network")
    def play(run):
        run.insert("client-0", "drop", (1, 0))
        run.quiet()
        run.insert("client-0", "put", (1, 5), (2, 5))
        run.quiet()
        assert run.outputs("server-0", "done") == [(2, 5)]

    play()


def test_a_final_output_over_an_endless_input_is_a_question():
    (question,) = coordinate(posts(FINAL.replace("seen", "gone"), ENDLESS)).plan.questions
    assert "a line says that none comes" in question.text


def test_the_lines_take_inputs_and_exclude_each_other():
    with pytest.raises(ProgramError, match="takes inputs"):
        posts(TABLES, 'assume("endless", b)')
    with pytest.raises(ProgramError, match='both "finite" and "endless"'):
        coordinate(posts(TABLES, f"{FINITE}; {ENDLESS}"))


# ------------------------------------------------------------------ held events

CHECKOUT = """
  wire:
    paid = channel(to=Address, k=int)
  client:
    pay = input(k=int); {line}
    a(x, k, v) <~ put(k, v) & servers(x)
    b(x, k, v) <~ drop(k, v) & servers(x)
    paid(x, k) <~ pay(k) & servers(x)
  server:
    seen(k, v) <= a(_, k, v)
    gone(k, v) <= b(_, k, v)
    c(x, k, v) <~ paid(_, k) & seen(k, v) & notin(gone(k, v)) & cashiers(x)
  cashier:
    {cashier}
"""
NOTED = "noted(k, v) <= c(_, k, v)"


@pytest.mark.parametrize(
    ("line", "end"),
    [
        ('assume("finite", put, drop)', "seal.end"),
        ('over = input(k=int); assume("ends", over, key="k")', "over"),
    ],
)
def test_a_checkout_buys_only_what_was_added_before_the_end(line, end):
    cluster = cluster_of(CHECKOUT, line=line, cashier=NOTED)
    made = coordinate(cluster)
    assert made.status == 0, render(made)

    @simulate(cluster, coordinate=True, seeds=1, schedule="restart server-0 2.0-2.5")
    def play(run):
        run.insert("client-0", "put", (1, 1), (1, 2))
        run.insert("client-0", "pay", (1,))
        run.insert("client-0", "drop", (1, 2))
        run.insert("client-0", end, (1,))
        run.go(1)
        assert run.rows("cashier-0", "noted") == [(1, 1)]
        run.insert("client-0", "put", (1, 3))
        with pytest.raises(RowsRejected, match="after the end"):
            run.go(4)
        run.quiet()
        assert run.rows("cashier-0", "noted") == [(1, 1)]

    play()


def test_a_checkout_is_asked_about_until_all_its_tables_end():
    (question,) = coordinate(cluster_of(CHECKOUT, line=FINITE, cashier=NOTED)).plan.questions
    assert question.lines[0] == 'assume("finite", put)'


BUYS = "c(x, k, v) <~ paid(_, k) & seen(k, v) & notin(gone(k, v)) & cashiers(x)"
CHARGED = (
    "value(v, n + 1) <+- c(_, _, v) & value(v, n); value(v, 1) <+ c(_, _, v) & notin(value(v, _))"
)
LEFT = "paid(_, k) & seen(k, v) & notin(gone(k, v))"


@pytest.mark.parametrize(
    "buys",
    [
        BUYS,
        f"view(k, v) <= {LEFT}; c(x, k, v) <~ view(k, v) & cashiers(x)",
    ],
)
def test_a_checkout_is_charged_once_through_restarts(buys):
    text = CHECKOUT.replace(BUYS, buys)
    cluster = cluster_of(text, line='assume("finite", put, drop)', cashier=CHARGED)
    made = coordinate(cluster)
    assert made.status == 0, render(made)

    restarts = "restart server-0 2.0-2.5; restart server-0 5.0-5.5"

    @simulate(cluster, coordinate=True, seeds=1, schedule=restarts)
    def play(run):
        for cart in (1, 2):
            run.insert("client-0", "put", (cart, 7))
            run.insert("client-0", "pay", (cart,))
            run.insert("client-0", "seal.end", (cart,))
            run.go(4)
            assert run.rows("cashier-0", "value") == [(7, cart)]

    play()


def test_the_plan_warns_if_two_checkouts_may_send_one_row():
    text = CHECKOUT.replace("c(x, k, v) <~", "c(x, 0, v) <~")
    made = coordinate(cluster_of(text, line='assume("finite", put, drop)', cashier=CHARGED))
    assert made.runs and made.status == 1 and "count once" in made.plan.warnings[0]


def test_a_total_in_the_rule_of_a_checkout_waits_although_its_receiver_adds_it_up():
    text = CHECKOUT.replace(BUYS, "c(x, k, sum_(v)) <~ paid(_, k) & seen(k, v) & cashiers(x)")
    ends = 'over = input(k=int); assume("ends", over, key="k")'

    @simulate(cluster_of(text, line=ends, cashier=CHARGED), coordinate=True, seeds=1)
    def play(run):
        for name, row in (("put", (1, 5)), ("pay", (1,)), ("put", (1, 7)), ("over", (1,))):
            run.insert("client-0", name, row)
            run.go(0.5)
        assert run.rows("cashier-0", "value") == [(12, 1)]

    play()


def test_the_plan_warns_if_an_event_cannot_wait_for_a_declared_end():
    logged = f"value(k, v) <+- b(_, k, v); {BUYS}"
    text = CHECKOUT.replace(BUYS, logged)
    made = coordinate(cluster_of(text, line='assume("finite", put, drop)', cashier=NOTED))
    assert "does not wait for the declared end" in made.plan.warnings[0]


def test_the_plan_warns_if_a_total_leaves_out_the_key_of_the_declared_end():
    text = CHECKOUT.replace(BUYS, "c(x, 0, sum_(v)) <~ paid(_, k) & seen(k, v) & cashiers(x)")
    ends = 'over = input(k=int); assume("ends", over, key="k")'
    made = coordinate(cluster_of(text, line=ends, cashier=CHARGED))
    assert "does not wait for the declared end" in made.plan.warnings[0]


def test_a_checkout_whose_results_only_merge_keeps_its_rule():
    made = coordinate(cluster_of(CHECKOUT, line='assume("finite", put, drop)', cashier=NOTED))
    assert "fire once" not in {step.do for step in made.steps}


LATE_READ = """
  wire:
    asked = channel(to=Address, x=Address, k=int)
  client:
    over = input(yes=bool); assume("ends", over); get = input(k=int)
    a(x, k, v) <~ put(k, v) & servers(x)
    asked(x, here, k) <~ get(k) & servers(x)
    done(k, v) <= answer(_, k, v)
  server:
    seen(k, v) <= a(_, k, v)
    answer(x, k, count()) <~ asked(_, x, k) & seen(k, v)
"""


def test_a_read_that_counts_in_its_own_rule_is_answered_after_the_end():
    cluster = cluster_of(LATE_READ)
    made = coordinate(cluster)
    assert made.status == 0, render(made)

    @simulate(cluster, coordinate=True, seeds=1)
    def play(run):
        run.insert("client-0", "put", (1, 1), (1, 2), (2, 5))
        run.insert("client-0", "get", (1,))
        run.insert("client-0", "over", (True,))
        run.go(1)
        run.insert("client-0", "get", (2,))
        run.quiet()
        assert sorted(run.outputs("client-0", "done")) == [(1, 2), (2, 1)]

    play()


UNPAID = """
  shop:
    a(x, k, v) <~ put(k, v) & servers(x)
  bank:
    {line}
    b(x, k, v) <~ drop(k, v) & servers(x)
  server:
    seen(k, v) <= a(_, k, v)
    gone(k, v) <= b(_, k, v)
    result(k, v) <= seen(k, v) & notin(gone(k, _))
"""


@pytest.mark.parametrize(
    ("line", "end"),
    [
        ('assume("finite", drop)', "seal.end"),
        ('over = input(k=int); assume("ends", over, key="k")', "over"),
    ],
    ids=["inserted", "declared"],
)
def test_the_end_of_all_input_ends_a_part_that_only_another_role_names(line, end):
    made = coordinate(cluster_of(UNPAID, line=line))
    ends = EndOfInput({f"{one.name}-0": one.program for one in made.deployed.deployment.roles})
    ends.record_inserted_rows("shop-0", "put", [(1, 5), (2, 5)])
    ends.record_inserted_rows("bank-0", "drop", [(1, 5)])
    assert ends.rows(["bank-0"]) == [("bank-0", end, ((1,), (2,)))]


DECLARED_AND_GUESSED = """
  client:
    over = input(yes=bool); assume("ends", over)
    a(x, k, v) <~ put(k, v) & servers(x)
  server:
    seen(k, v) <= a(_, k, v); seen(k, v) <= drop(k, v)
    total(0, count()) <= seen(k, v)
"""
BANNED_LATER = """
  client:
    over = input(yes=bool); assume("ends", over)
    a(x, k, v) <~ put(k, v) & servers(x)
    b(x, k, v) <~ drop(k, v) & servers(x)
    done(k, v) <= answer(_, k, v)
  server:
    gone(k, v) <= b(_, k, v)
    answer(x, k, v) <~ a(_, k, v) & notin(gone(k, _)) & clients(x)
"""
BESIDE_A_COMMIT = """
  client:
    over = input(yes=bool); assume("ends", over); assume("together", b, c)
    a(x, k, v) <~ put(k, v) & servers(x)
    b(x, k, v) <~ drop(k, v) & banks(x)
    c(x, k, v) <~ drop(k, v) & shops(x)
  server:
    seen(k, v) <= a(_, k, v)
    total(0, count()) <= seen(k, v)
  bank:
    b.refuse("unknown") <= b(_, k, _) & notin(value(k, _))
    value(k, n - v) <+- b(_, k, v) & value(k, n)
  shop:
    noted(k, v) <+ c(_, k, v)
"""
ENDED = {"two ends": DECLARED_AND_GUESSED, "a ban": BANNED_LATER, "an abort": BESIDE_A_COMMIT}


@pytest.mark.parametrize("text", ENDED.values(), ids=ENDED)
def test_the_rehearsal_accepts_what_a_declared_end_means(text):
    cluster = cluster_of(text)
    rehearsal = rehearse(as_deployment(cluster), coordinate(cluster).deployed)
    assert rehearsal.compared_steps and not rehearsal.difference


VETOED = """
  coordinator:
    a(x, k, v) <~ put(k, v) & agents(x)
    seen(k, v) <= b(_, k, v)
    view(k, count()) <= seen(k, _)
    c(x, k, n) <~ view(k, n) & (n == size(agents)) & agents(x)
  agent * 2:
    assume("endless", drop)
    gone(k, v) <= drop(k, v)
    b(x, k, 1) <~ a(_, k, _) & notin(gone(k, _)) & coordinators(x)
    b(x, k, 0) <~ a(_, k, _) & gone(k, _) & coordinators(x)
    noted(k, v) <= c(_, k, v)
"""


def test_an_endless_input_gets_an_order_although_that_uncovers_a_later_rule():
    made = coordinate(cluster_of(VETOED))
    assert made.runs and "seal" not in {one.mechanism for one in made.plan.insertions}
