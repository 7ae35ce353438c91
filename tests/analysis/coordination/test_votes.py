"""When a node votes no, what one transaction is, and what the plan says about both."""

from dataclasses import replace

import pytest

from bloomish import ProgramError, coordinate, simulate
from bloomish.analysis.audit.plan_audit import audit
from bloomish.analysis.coordinate import make_request, plan_data
from bloomish.analysis.report.plan_report import render
from bloomish.runtime.simulation.coordinated.load_with_original import (
    attach_original,
    verdicts_of,
)
from bloomish.runtime.simulation.coordinated.shadowed_simulation import JudgedWorld
from bloomish.runtime.simulation.world.fault_schedule import SECOND
from bloomish.targets.target_spec import TargetSpec
from tests.analysis.coordination.case_files import Case
from tests.runtime.simulation.coordinated import planted

pytestmark = pytest.mark.slow
SHOP = """\
  bank:
    value <= [(1, 10), (2, 10), (3, 0)]
    {bank}
  store:
    {store}
  client:
    {client}
    {line}
"""
TOGETHER = 'assume("together", a, b)'
SENDING = "a(x, k, v) <~ put(k, v) & banks(x); b(x, k, v) <~ put(k, v) & stores(x)"
STORING = "noted(k, v) <+ b(_, k, v)"
DEBIT = "value(k, n - v) <+- a(_, k, v) & value(k, n)"
GUARDED = f"{DEBIT} & (n >= v)"
UNKNOWN = 'a.refuse("unknown") <= a(_, k, _) & notin(value(k, _))'
LITTLE = 'a.refuse("little") <= a(_, k, v) & value(k, n) & (n < v)'
REFUSING = f"{UNKNOWN}; {LITTLE}; {DEBIT}"
COVERED = "view(k, n - v) <= a(_, k, v) & value(k, n) & (n >= v); value(k, n) <+- view(k, n)"
COUNTER = "other <= [(0, 0)]; other(0, n + 1) <+- a(_, _, _) & other(0, n)"


class Shop:
    """A client that sends `a` to a bank, and `b` to a store."""

    def __init__(self, bank, line=TOGETHER, store=STORING, client=SENDING):
        text = SHOP.format(bank=bank, store=store, client=client, line=line)
        self.cluster = Case("", text.replace("; ", "\n    "), {}).cluster()
        self.made = coordinate(self.cluster)
        self.plan = self.made.plan
        self.text = " ".join(render(self.made).split())

    def play(self, *rows, spoil=None, name="put"):
        """Insert some rows one after the other.  Return the world, and the judge's objections."""
        made = self.made
        deployed = spoil(made.deployed) if spoil else made.deployed
        spec = TargetSpec("shop", coordinate=True)
        world = JudgedWorld(
            attach_original(
                self.cluster, deployed, verdicts_of(made), spec, (), made.plan.unwritten_lines
            )
        )
        for number, row in enumerate(rows, 1):
            world.at(number * SECOND // 8, world.insert, "client-0", name, [row])
        world.run(3 * SECOND)
        world.heal()
        world.run(5 * SECOND)
        world.judge_when_quiescent()
        return world, "; ".join(map(str, world.violations))

    def open_needs(self, spoil):
        spoiled = replace(self.made, deployed=spoil(self.made.deployed))
        data = plan_data(self.cluster.compile().deployment, spoiled, make_request("", "paxos", 1))
        return "; ".join(need.what for need in audit(data) if not need.met_by)


STATED = {
    "two cases": REFUSING,
    "with its old guard": f"{UNKNOWN}; {LITTLE}; {GUARDED}",
    "through a view": f'{COVERED}; a.refuse("no") <= a(_, k, _) & notin(view(k, _))',
    "beside a counter": f"{REFUSING}; {COUNTER}",
    "with a record of each outcome": (
        f"{REFUSING}; seen(k, 1) <+ a(_, k, _); seen(k, 0) <+ a.refused(_, k, _, _)"
    ),
}


@pytest.mark.parametrize("name", STATED)
def test_the_vote_is_no_exactly_if_a_refuse_rule_matches(name):
    shop = Shop(f"{STATED[name]}; gone(k, v) <+ a.refused(_, k, v, _)")
    assert shop.made.status == 0 and not shop.plan.warnings
    assert "vote Wire.a: bank votes no if a.refuse_1" in shop.text
    world, objections = shop.play((1, 6), (1, 7), (9, 1), (2, 10))
    assert sorted(world.rows("store-0", "noted")) == [(1, 6), (2, 10)]
    assert sorted(world.rows("bank-0", "value")) == [(1, 4), (2, 0), (3, 0)]
    assert sorted(world.rows("bank-0", "gone")) == [(1, 7), (9, 1)]
    assert not objections


@pytest.mark.parametrize("line", [TOGETHER, ""], ids=["stated", "asked"])
def test_a_refusal_by_the_row_alone_aborts_the_other_part(line):
    shop = Shop('a.refuse("large") <= a(_, _, v) & (v > 5); seen(k, v) <+ a(_, k, v)', line,
                "value(k, v) <+- b(_, k, v)")  # fmt: skip
    world, objections = shop.play((1, 9), (2, 3))
    assert world.rows("bank-0", "seen") == world.rows("store-0", "value") == [(2, 3)]
    assert shop.made.status == (not line) and not objections


def test_a_part_that_only_has_a_refuse_rule_is_a_check():
    shop = Shop(LITTLE)
    world, objections = shop.play((1, 11), (1, 10))
    assert world.rows("store-0", "noted") == [(1, 10)] and not objections


@planted.in_rules
def always_yes(rule):
    if not (rule.head.endswith(".can") and "refuse" in repr(rule.body)):
        return rule
    return replace(rule, body=rule.body[:1])


def test_the_audit_and_the_judge_notice_a_yes_for_a_refused_row():
    shop = Shop(REFUSING)
    assert "must vote no exactly if" in shop.open_needs(always_yes)
    assert "torn transaction" in shop.play((1, 11), spoil=always_yes)[1]


MISSED = {
    "an unknown key": f"{LITTLE}; {DEBIT}",
    "the old guard": f"{UNKNOWN}; {GUARDED}",
    "a gap between two tests": f"{UNKNOWN}; {LITTLE}; {DEBIT} & (n > v)",
    "another key": f"{UNKNOWN}; value(v, n - 1) <+- a(_, _, v) & value(v, n)",
    "a second table": f"{REFUSING}; other(k, n + v) <+- a(_, k, v) & other(k, n)",
    "no refuse rule": GUARDED,
    "beside a counter": f"{GUARDED}; {COUNTER}",
    "a deletion": "seen(k, v) <- a(_, k, v) & seen(k, v)",
    "a first visit": "other(k, v) <+ a(_, k, v) & notin(other(k, _))",
    "an output": "done(k, v) <= a(_, k, v) & (v < 5)",
    "an output beside a record": "seen(k, v) <+ a(_, k, v); done(k, v) <= a(_, k, v) & (v < 5)",
    "a message": "c(x, k, v) <~ a(_, k, v) & (v < 5) & clients(x)",
}


@pytest.mark.parametrize("name", MISSED)
def test_an_effect_that_a_part_may_miss_is_a_question_with_two_answers(name):
    shop = Shop(MISSED[name])
    (question,) = shop.plan.questions
    assert question.kind == "vote" and "class Bank" in question.fix and shop.made.runs
    assert [line.split('"')[1] for line in question.lines] == ["decides", "optional"]
    deciding, optional = (Shop(f"{MISSED[name]}; {line}") for line in question.lines)
    assert (shop.made.status, deciding.made.status, optional.made.status) == (1, 0, 0)
    assert deciding.made.steps == shop.made.steps


CLUB = "other(k, v) <+ a(_, k, v) & notin(other(k, _))"
DOCK = "gone <= [(7, 2)]; gone(k, v) <+ drop(k, v); done(k, v) <= a(_, k, v) & notin(gone(k, v))"


@pytest.mark.parametrize(
    ("bank", "stored"),
    [
        (f'{CLUB}; assume("optional", other)', [(7, 1), (7, 2)]),
        (f'{CLUB}; assume("decides", other)', [(7, 1)]),
        (f'{DOCK}; assume("optional", done)', [(7, 1), (7, 2)]),
        (f'{DOCK}; assume("decides", done)', [(7, 1)]),
    ],
)
def test_only_an_effect_that_decides_votes_no(bank, stored):
    world, objections = Shop(bank).play((7, 1), (7, 2))
    assert sorted(world.rows("store-0", "noted")) == stored and not objections


def test_an_effect_may_decide_beside_refuse_rules():
    world, objections = Shop(f'{LITTLE}; {DEBIT}; assume("decides", value)').play(
        (1, 11), (9, 1), (1, 2)
    )
    assert world.rows("store-0", "noted") == [(1, 2)] and not objections


def test_an_effect_cannot_both_decide_and_be_optional():
    with pytest.raises(ProgramError, match='both "decides" and "optional"'):
        Shop(f'{GUARDED}; assume("decides", value); assume("optional", value)')


UPSERT = (
    "value(k, n + v) <+- a(_, k, v) & value(k, n); value(k, v) <+ a(_, k, v) & notin(value(k, _))"
)
DECIDING = f'{GUARDED}; assume("decides", value)'
VOTES = {
    DECIDING: "bank votes no unless value_1 applies, or if its tick would fail",
    f"{UPSERT}; {COUNTER}": "bank refuses no row",
    f"{DECIDING}; seen(k, v) <+ a(_, k, v)": "A refused part may still change seen",
}


@pytest.mark.parametrize("rules", VOTES)
def test_each_vote_is_printed_and_is_no_exception(rules):
    shop = Shop(rules)
    assert VOTES[rules] in shop.text and "vote Wire.b: store refuses no row" in shop.text
    assert {entry.basis for entry in shop.plan.ledger if entry.topic == "vote"} == {"full"}
    assert shop.made.strict_status == 0 and not shop.plan.warnings


REASONS = {
    "little": REFUSING,
    "Wire.a has no effect": DECIDING,
    "a tick would fail": "done(k, 12 // (v - 11)) <= a(_, k, v)",
}


@pytest.mark.parametrize("reason", REASONS)
def test_an_abort_reaches_its_sender_with_the_reason(reason):
    world, _ = Shop(REASONS[reason]).play((1, 11), (1, 3))
    assert world.outputs("client-0", "commit.aborted") == [(("put", 1, 11), reason)]


SMALL = "seen(k, v) <+ a(_, k, v) & (v < 5)"
SEPARATE = {
    "a test of the row": (SMALL, SENDING, "a, b"),
    "a key that may be missing": (DEBIT, SENDING, "a, b"),
    "a write at the sender": (
        GUARDED,
        "a(x, k, v) <~ put(k, v) & banks(x); seen(k, v) <+ put(k, v)",
        "put, a",
    ),
}


@pytest.mark.parametrize("name", SEPARATE)
def test_writes_at_two_nodes_are_a_question_with_two_answers(name):
    bank, client, names = SEPARATE[name]
    shop = Shop(bank, "", client=client)
    messages, vote = shop.plan.questions
    together, apart = messages.lines
    assert (together, apart) == (f'assume("together", {names})', f'assume("apart", {names})')
    assert shop.made.status == 1 and "class Client" in messages.fix
    stated = Shop(f"{bank}; {vote.lines[0]}", together, client=client)
    assert stated.made.status == 0 and stated.made.steps == shop.made.steps
    separate = Shop(bank, apart, client=client)
    assert separate.made.status == 0 and "atomic commit" not in separate.text


def test_writes_without_a_condition_raise_no_question():
    assert Shop("seen(k, v) <+ a(_, k, v)", "").made.status == 0


def test_a_refused_plan_still_asks():
    shop = Shop(f"{GUARDED} & (now() > 1.0)", "")
    assert not shop.made.runs and 'assume("apart", a, b)' in shop.text


FLUSH = "other(k, v) <+- put(k, v); other(k, v) <- beat(_) & other(k, v)"
DUE = "beat(_) & other(k, v)"
ORDERS = f"{FLUSH}; a(x, k, v) <~ {DUE} & banks(x); b(x, k, v) <~ {DUE} & stores(x)"
VIEWED = f"{FLUSH}; view(k, v) <= {DUE}; {SENDING.replace('put', 'view')}"
PER_KEY = 'assume("together", a, b, per="k")'


@pytest.mark.parametrize("line", [TOGETHER, ""], ids=["together", "no line"])
def test_the_plan_asks_whether_one_firing_is_one_transaction(line):
    shop = Shop(REFUSING, line, client=ORDERS)
    (question,) = shop.plan.questions
    assert question.lines[:2] == ('assume("together", a, b, per=())', PER_KEY)
    assert not Shop(REFUSING, f"{line}; {PER_KEY}", client=ORDERS).made.status
    stated = Shop(REFUSING, question.lines[0], client=ORDERS)
    assert not stated.made.status and stated.made.steps == shop.made.steps
    world, objections = stated.play((1, 5), (3, 5))
    assert not world.rows("store-0", "noted") and not objections


@pytest.mark.parametrize("client", [ORDERS, VIEWED], ids=["direct", "through a view"])
def test_per_gives_each_value_a_transaction(client):
    shop = Shop(REFUSING, PER_KEY, client=client)
    assert shop.made.status == 0 and not shop.plan.warnings
    world, objections = shop.play((1, 5), (3, 5))
    assert world.rows("store-0", "noted") == [(1, 5)] and not objections


def test_the_audit_and_the_judge_notice_one_transaction_for_all_values():
    @planted.in_rules
    def undivided(rule):
        if ".sent_" not in rule.head:
            return rule
        tag, *row = rule.args
        return replace(rule, args=(replace(tag, items=tag.items[:-1]), *row))

    both = SENDING.replace("put(k, v)", "put(_, v) & each(k, (1, 3))")
    shop = Shop(REFUSING, PER_KEY, client=both)
    assert not shop.play((0, 5))[1]
    assert "a transaction for each k" in shop.open_needs(undivided)
    assert "no node would refuse" in shop.play((0, 5), spoil=undivided)[1]


def test_per_cannot_divide_the_rows_of_a_standing_rule():
    shop = Shop(
        REFUSING, PER_KEY, client=f"seen(k, v) <+ put(k, v); {SENDING.replace('put', 'seen')}"
    )
    assert not shop.made.runs and "whatever `per` says" in shop.text


WRONG_LINES = {
    'assume("together", a, b, per="id")': "has no column `id`",
    'assume("apart", a, b, per="k")': "`per` belongs to",
    'assume("together", put, a, per="k")': "several transactions",
    f'{PER_KEY}; assume("together", a, b, per=())': "a different `per`",
}


@pytest.mark.parametrize("line", WRONG_LINES)
def test_a_wrong_per_is_explained(line):
    with pytest.raises(ProgramError, match=WRONG_LINES[line]):
        Shop(REFUSING, line)


BASKET = "buy = input(k=int, items=tuple[int, ...]); b(x, k, 0) <~ buy(k, _) & stores(x)"
RESTOCK = "value(k, 10) <+- put(_, _) & value(k, _)"


@pytest.mark.parametrize("bank", [DECIDING, REFUSING])
def test_two_lines_for_one_item_take_turns(bank):
    shop = Shop(bank, client=f"{BASKET}; a(x, 1, n) <~ buy(_, v) & each(n, v) & banks(x)")
    world, objections = shop.play((7, (1, 2, 3)), (8, (1, 4)), (9, (1, 3)), name="buy")
    assert shop.made.status == 0 and not objections
    assert sorted(world.rows("store-0", "noted")) == [(7, 0), (9, 0)]
    assert (1, 0) in world.rows("bank-0", "value")
    ((tag, reason),) = world.outputs("client-0", "commit.aborted")
    assert tag[1] == 8 and reason == ("little" if bank is REFUSING else "Wire.a has no effect")
    assert not world.rows("bank-0", "commit.copy_value")


@pytest.mark.parametrize("account", [2, 9], ids=["an old account", "a new account"])
def test_a_credit_and_a_fee_may_go_to_one_account(account):
    fee = UPSERT.replace("a(", "c(")
    shop = Shop(
        f"{UPSERT}; {fee}; {LITTLE}",
        'assume("together", a, b, c)',
        client=f"{SENDING}; c(x, k, 1) <~ put(k, _) & banks(x)",
    )
    world, objections = shop.play((account, 5))
    assert shop.made.status == 0 and not objections
    assert (account, 16 if account == 2 else 6) in world.rows("bank-0", "value")


def test_a_tick_that_fails_only_in_the_second_turn_aborts():
    bank = f"{REFUSING}; done(k, 12 // (n - 9)) <= a(_, k, _) & value(k, n)"
    shop = Shop(bank, client=f"{BASKET}; a(x, k, n) <~ buy(k, v) & each(n, v) & banks(x)")
    world, objections = shop.play((1, (1, 2)), (2, (2, 3)), name="buy")
    assert world.rows("store-0", "noted") == [(2, 0)] and not objections
    assert sorted(world.rows("bank-0", "value")) == [(1, 10), (2, 5), (3, 0)]
    assert world.outputs("client-0", "commit.aborted") == [
        (("buy", 1, (1, 2)), "a tick would fail")
    ]


def test_turns_take_effect_once_under_faults():
    shop = Shop(REFUSING, client=f"{BASKET}; a(x, k, n) <~ buy(k, v) & each(n, v) & banks(x)")

    @simulate(shop.cluster, coordinate=True, seeds=4, faults="network,restart=6", ticks=50_000)
    def baskets(run):
        for basket in ((1, (1, 2, 3)), (2, (5, 6)), (2, (4, 5))):
            run.insert("client-0", "buy", basket)
            run.go(0.5)
        run.quiet()
        paid = {row.k for row in run.rows("store-0", "noted")}
        assert run.rows("bank-0", "value")[:2] == [
            (1, 4 if 1 in paid else 10),
            (2, 1 if 2 in paid else 10),
        ]
        bought.update(paid)

    bought = set()
    baskets()
    assert bought == {1, 2}


def test_parts_whose_table_a_standing_rule_changes_abort_with_a_reason():
    bank = f"{REFUSING}; value(k, 0) <- value(k, 0)"
    shop = Shop(bank, client=f"{BASKET}; a(x, 1, n) <~ buy(_, v) & each(n, v) & banks(x)")
    world, _ = shop.play((7, (1, 2)), name="buy")
    assert [row[1] for row in world.outputs("client-0", "commit.aborted")] == [
        "two parts need one row"
    ]


SHARDS = """\
  wire:
    counted = channel(to=Address, node=Address, k=int, v=int)
  server * 2:
    assume("varies", value); assume("decides", value)
    value <= [(0, 100)]
    value(0, n - v) <+- a(_, _, v) & value(0, n) & (n >= v)
    value(0, n + v) <+- b(_, _, v) & value(0, n)
    counted(x, here, k, n) <~ c(_, k, _) & value(0, n) & readers(x)
  client:
    a(x, k, v) <~ move(x, _, k, v); b(y, k, v) <~ move(_, y, k, v)
    assume("together", a, b)
  reader:
    counts = output(k=int, node=Address, v=int)
    c(x, k, 0) <~ ask(k, _) & servers(x)
    counts(k, x, n) <= counted(_, x, k, n)
"""


def test_one_read_of_two_shards_is_a_question_and_sees_no_half_transfer():
    (question,) = coordinate(Case("", SHARDS, {}).cluster()).plan.questions
    assert question.lines == ('assume("together", c)', 'assume("apart", c)')
    together, apart = (Case("", f"{SHARDS}    {one}\n", {}).cluster() for one in question.lines)
    assert coordinate(together).status == coordinate(apart).status == 0

    @simulate(together, coordinate=True, seeds=3, faults="network", ticks=20_000)
    def audits(run):
        for step in range(12):
            run.insert("client-0", "move", ("server-0", "server-1", step, 1))
            run.insert("reader-0", "ask", (step, 0))
            run.go(0.05)
        run.quiet()
        counts = run.outputs("reader-0", "counts")
        assert {sum(row.v for row in counts if row.k == step) for step in range(12)} == {200}

    audits()


MAIL = """\
  host * 2:
    gone <= [(2, 0)]; gone(k, 0) <+ drop(k, _)
    a.refuse("full") <= a(_, k, _) & gone(k, _)
    seen(k, v) <+ a(_, k, v)
  client:
    send = input(v=int, users=SetUnion(int)); home = scratch(k=Key(int), node=Address)
    home(index(x), x) <= hosts(x)
    a(x, k, v) <~ send(v, n) & each(k, n) & home(k % 2, x)
"""


def test_a_full_mailbox_stops_the_other_mail_only_if_the_author_says_so():
    (question,) = coordinate(Case("", MAIL, {}).cluster()).plan.questions
    for line, inbox in zip(question.lines, ([], [(1, 7)]), strict=True):

        @simulate(Case("", f"{MAIL}    {line}\n", {}).cluster(), coordinate=True, seeds=1)
        def mail(run, inbox=inbox):
            run.insert("client-0", "send", (7, frozenset({1, 2})))
            run.quiet()
            assert run.rows("host-1", "seen") == inbox

        mail()


@pytest.mark.parametrize("bank", [DECIDING, REFUSING, f"{REFUSING}; {RESTOCK}"])
def test_lines_for_different_items_commit_together(bank):
    shop = Shop(bank, client=f"{BASKET}; a(x, k, 1) <~ buy(_, v) & each(k, v) & banks(x)")
    assert not shop.plan.warnings
    world, objections = shop.play((7, (1, 2)), (8, (1, 3)), name="buy")
    assert world.rows("store-0", "noted") == [(7, 0)] and not objections
    assert sorted(world.rows("bank-0", "value")) == [(1, 9), (2, 9), (3, 0)]
