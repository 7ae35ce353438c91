"""A violation that an upgrade has left admits no further row, and `status` names its invariant."""

import pytest

from bloomish import Cluster, Refused, simulate
from bloomish.runtime.node.step.durable_delivery import TABLES
from bloomish.runtime.store.export_import import export_rows, import_rows
from bloomish.runtime.store.upgrade import saved_program
from tests.runtime.evaluate.test_agreement import needs_engine
from tests.services.random_services import loaded
from tests.services.test_history import bank_of
from tests.services.visits import Visits
from tests.waiting import until

LIBRARY = """
from bloomish import *
from bloomish import _, reference, unique
a, b, c, d, e, i, j, k, m, n = variables("a b c d e i j k m n")

@function
def folded(text: str) -> str:
    return text.lower()

class Library(Service):
    users = table(id=Key(int), email=str, age=int)
    users <= [(1, "x", 0), (2, "x", 0), (3, "y", 0), (4, "Q", 0), (5, "q", 0)]
    put_user = operation(id=int, email=str, age=int, ordered=True)
    drop_user = operation(id=int, ordered=True)
    users <+- put_user
    users(i, e, n) <- drop_user(i) & users(i, e, n)
    email_taken = unique(users, "email")
    names = scratch(name=str, id=int)
    names(folded(e), i) <= users(i, e, _)
    similar = invariant(name=str)
    similar(e) <= names(e, i) & names(e, j) & (i != j)

    books = table(id=Key(int), copies=int)
    loans = table(book=int, user=int)
    books <= [(1, 1), (2, 1)]
    loans <= [(1, 1), (1, 2), (1, 3), (9, 1)]
    lend = operation(book=int, user=int, ordered=True)
    give_back = operation(book=int, user=int, ordered=True)
    pass_on = operation(book=int, user=int, to=int, ordered=True)
    loans <+ lend
    loans <- give_back
    loans(b, i) <- pass_on(b, i, _)
    loans(b, j) <+ pass_on(b, _, j)
    lent = scratch(book=int, n=int)
    lent(b, count()) <= loans(b, _)
    over_limit = invariant(book=int)
    over_limit(b) <= lent(b, n) & books(b, m) & (n > m)
    of_book = reference(loans, "book", to=books)
    few_readers = invariant(book=int)
    few_readers(b) <= lent(b, n) & (b == 9) & (n < 3)

    fees = table(id=Key(int), user=int, amount=int | None)
    fees <= [(1, 1, 50)]
    charge = operation(id=int, user=int, amount=int | None, ordered=True)
    fees <+- charge
    debt = scratch(user=int, n=int)
    debt(i, sum_(n)) <= fees(_, i, n)
    credit = scratch(user=int, n=int)
    credit(i, 10 - n) <= debt(i, n)
    in_debt = invariant(user=int)
    in_debt(i) <= credit(i, n) & (n < 0)

    teams = table(user=Key(int), team=int)
    teams <= [(1, 1)]
    enter = operation(user=int, team=int, ordered=True)
    teams <+- enter
    sizes = scratch(team=int, n=int)
    sizes(k, count()) <= teams(_, k)
    small = invariant(team=int)
    small(k) <= sizes(k, n) & (n < 3)

    stays = table(id=Key(int), room=int, start=int, end=int)
    stays <= [(1, 1, 0, 5), (2, 1, 4, 6), (3, 1, 10, 12)]
    stay = operation(id=int, room=int, start=int, end=int, ordered=True)
    stays <+- stay
    overlap = invariant(room=int)
    overlap(k) <= stays(i, k, a, b) & stays(j, k, c, d) & (i != j) & (a < d) & (c < b)
"""
CALLS = [
    ("put_user(6, 'x', 0)", "email_taken"),
    ("put_user(3, 'x', 0)", "email_taken"),
    ("put_user(6, 'X', 0)", "similar"),
    ("put_user(4, 'X', 0)", "similar"),  # from one violation into another
    ("put_user(1, 'x', 40)", ""),
    ("put_user(1, 'X', 40)", ""),
    ("put_user(6, 'z', 0)", ""),
    ("drop_user(1)", ""),
    ("lend(1, 4)", "over_limit"),
    ("lend(1, 3)", ""),
    ("pass_on(1, 3, 4)", ""),
    ("give_back(1, 4)", ""),
    ("lend(1, 4)", "over_limit"),
    ("lend(2, 4)", ""),
    ("lend(9, 2)", "of_book"),
    ("charge(2, 1, 5)", "in_debt"),
    ("charge(2, 1, -5)", ""),
    ("charge(3, 1, None)", ""),
    ("charge(2, 1, 5)", "in_debt"),
    ("charge(1, 1, 40)", ""),
    ("enter(2, 1)", ""),
    ("stay(4, 1, 1, 2)", "overlap"),
    ("stay(2, 1, 11, 13)", "overlap"),  # as many rows as before, but one is new
    ("stay(4, 1, 20, 22)", ""),
    ("stay(2, 1, 3, 7)", ""),
]
BRANCHES = """
from bloomish import *
from bloomish import _, partition
b, c, i, k, n = variables("b c i k n")
class Branches(Service):
    loans = table(book=Key(str), user=Key(int), days=int)
    partition(by="book", groups=2)
    loans <= [(book, user, 0) for book in "ad" for user in (1, 2)]
    lend = operation(book=str, user=int, days=int)
    lend_both = operation(book=str, other=str, user=int, days=int)
    loans <+- lend
    loans(b, i, n) <+- lend_both(b, _, i, n)
    loans(c, i, n) <+- lend_both(_, c, i, n)
    lent = scratch(book=str, n=int)
    lent(b, count()) <= loans(b, _, _)
    over_limit = invariant(book=str)
    over_limit(b) <= lent(b, n) & (n > 1)
    classics = const(book=str)
    classics <= [("a",), ("d",)]
    unread = invariant(book=str)
    unread(b) <= classics(b) & notin(loans(b, _, _))
"""
USERS = """
from bloomish import *
from bloomish import unique
class Bank(Service):
    users = table(user=Key(str), email=str)
    put = operation(user=str, email=str, ordered=True)
    users <+- put
"""
UNIQUE = f'{USERS}    email_taken = unique(users, "email")\n'
WARNING = "stored rows violate the invariant `email_taken`"


def reason_of(ask, *call):
    try:
        ask(*call)
    except Refused as refusal:
        return refusal.reason
    return ""


def excused(run, node):
    return sorted(name for (name,) in run.rows(node, "serving.audit_refusal"))


@pytest.mark.slow
def test_a_call_may_change_the_rows_of_a_violation_but_adds_none():
    @simulate(Cluster(library=loaded(LIBRARY, "Library") * 1), seeds=1, faults="none")
    def story(run):
        run.go(1)
        assert len(excused(run, "library-0")) == 8
        for text, reason in CALLS:
            name, _, arguments = text.partition("(")
            said = run.why("library-0", text.replace("'", '"'))
            assert reason_of(run.ask, "library-0", name, *eval(f"[{arguments[:-1]}]")) == reason, (
                text
            )
            assert (f"add a row to a violation of {reason}" in said) == bool(reason), said
        run.go(6)
        assert "email_taken" not in excused(run, "library-0")
        assert "similar" in excused(run, "library-0")

    story()


@pytest.mark.slow
def test_a_commit_adds_no_row_to_a_violation_and_a_group_audits_only_its_keys():
    @simulate(Cluster(branch=loaded(BRANCHES, "Branches") * 1), seeds=1, faults="none")
    def story(run):
        run.go(1)
        for node in run.nodes:
            assert len(run.rows(node, "loans")) == 2 and excused(run, node) == ["over_limit"]
        for call, reason in (
            (("lend", "a", 3, 0), "over_limit"),
            (("lend_both", "a", "d", 3, 0), "over_limit"),
            (("lend_both", "b", "d", 3, 0), "over_limit"),
            (("lend_both", "d", "b", 3, 0), "over_limit"),
            (("lend_both", "a", "d", 2, 7), ""),
        ):
            assert reason_of(run.ask, "branch0-0", *call) == reason, call

    story()


@needs_engine
@pytest.mark.slow
def test_only_a_call_that_touches_a_violation_reads_its_rows():
    visits = Visits(loaded(UNIQUE, "Bank"), compares_members=True)

    def work(size, *call):
        node = visits.start({"users": [(f"u{n}", "x") for n in range(size)]})
        inputs = visits.inputs([("put", call)], writes=False)
        return min(node.run(inputs).total() for _ in range(8))

    assert work(100, "new", "y") == work(400, "new", "y")
    assert work(100, "u1", "y") == work(400, "u1", "y")
    assert work(100, "u1", "x") < work(400, "u1", "x")


@pytest.mark.slow
def test_an_operator_finds_the_excused_rows_and_can_add_none(tmp_path):
    with bank_of(tmp_path, USERS) as bank:
        site = bank.site
        for user in ("ada", "bo"):
            site.nodes["bank-0"].ask("put", user, "x")
        bank.install(UNIQUE)
        until(lambda: WARNING in site.run("status")[1])
        assert site.run("status")[0] == 0
        assert site.run("query", "email_taken", "--format", "csv")[1].split() == ["email", "x"]
        rows = site.run("query", "email_taken(e) & users(u, e)", "--format", "csv")[1]
        assert sorted(rows.split()[1:]) == ["x,ada", "x,bo"]
        assert reason_of(site.nodes["bank-0"].ask, "put", "cy", "x") == "email_taken"
        status, said = site.load(users="user,email\ndi,y\ncy,x\n")
        assert (
            status == 1 and 'users.csv:3: this would violate an invariant: email_taken("x")' in said
        )
        site.nodes["bank-0"].ask("put", "bo", "z")
        until(lambda: WARNING not in site.run("status")[1])

        site.stop("bank-0")
        (store,) = tmp_path.glob("bank-0/*.sqlite")
        lines = [
            line.replace('"email": "z"', '"email": "x"') for line in export_rows(store, TABLES)
        ]
        import_rows(store, saved_program(store), TABLES, lines)
        site.start("bank-0")
        until(lambda: WARNING in site.run("status")[1])
