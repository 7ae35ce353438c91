"""Which tables are split, which may be copied, and what `check --homes` proposes."""

import json
from dataclasses import replace
from pathlib import Path

import pytest

from bloomish import ProgramError
from bloomish.analysis.services.partition_proposal import propose_partitions
from bloomish.checks.partition_locality import UNSPLIT
from bloomish.checks.partitioning import Partitioning
from bloomish.cli.main import run
from bloomish.ir.service_structure import Written, repartitioning_errors
from bloomish.targets.program_loading import load

CHAIN = Path(__file__).with_name("chain.py").read_text()
PARTITION = 'partition(by="shop", groups=3, anywhere=True, place="prefix")'


@pytest.fixture
def chain(tmp_path):
    """Return the path of the chain of shops, with some texts replaced."""

    def changed(*pairs):
        text = CHAIN
        for old, new in pairs:
            assert old in text
            text = text.replace(old, new)
        path = tmp_path / f"chain_{len([*tmp_path.glob('*.py')])}.py"
        path.write_text(text)
        return str(path)

    return changed


def written(path):
    return Written(load(path).programs[0].program)


def with_rule(rule):
    return "    price_of.answer", f"    {rule}\n    price_of.answer"


@pytest.mark.slow(quick=4)
@pytest.mark.parametrize(
    ("change", "said"),
    [
        ((" anywhere=True,", ""), "no table has `shop` as its first column"),
        (("sales(id_, shop, item, 0) <+ give", "sales(item, shop, id_, 0) <+ give"), "two groups"),
        (
            with_rule(
                "sales(sale).set(shop=other) <+ void(shop, sale, other) & sales(sale, shop, _, _)"
            ),
            "could give a row of `sales` another `shop`",
        ),
        (
            ("discount(shop, sale) & sales(sale=sale, shop=shop)", "discount(_, sale)"),
            "does not follow from the arguments of `discount`",
        ),
        (with_rule("items(item) <- withdraw(item)"), "deletes from the copied table `items`"),
        (
            with_rule(
                "sold_out(item, shop) <= stock(item, shop, n) & items(item, price) & (n > price)"
            ),
            "only one is split",
        ),
        (with_rule('stock <= [("tea", "oslo", 1)]'), "whose key 'oslo' names no group"),
        (("seconds=8", "seconds=0"), "`copied` belongs to the declaration of a table"),
    ],
)
def test_what_could_be_wrong_in_some_group_does_not_load(chain, change, said):
    with pytest.raises(ProgramError, match=said):
        load(chain(change))


def test_only_a_write_that_may_name_a_new_parent_reads_the_copy(chain):
    rename = with_rule("sales(sale).set(item=item) <+ give(shop, item) & sales(sale, shop, _, _)")
    only_sets = "    sales(id_, shop, item, 0) <+ give(shop, item) & give.id(id_)\n", ""
    reach = Partitioning(written(chain(rename, only_sets))).reach
    assert [reach[name].copies for name in ("give", "discount", "void")] == [("items",), (), ()]


def test_without_the_option_a_table_keeps_its_place(chain):
    first = "    sold_out = ", "    shops = table(shop=Key(str))\n    sold_out = "
    service = written(chain((PARTITION, 'partition(by="shop", groups=3)'), first))
    assert Partitioning(service).split == {"shops": 0}
    assert Partitioning(written(chain(first))).split == {"stock": 1, "sales": 1, "shops": 0}


@pytest.mark.parametrize(
    ("change", "said"),
    [
        (("groups=3", "groups=4"), ""),
        (("groups=3", "groups=2"), "split among 3 groups"),
        ((', place="prefix"', ""), "placed by their prefix"),
        ((".copied(seconds=600)", ""), "every group has a copy of offers"),
    ],
)
def test_an_upgrade_may_only_add_groups(chain, change, said):
    def as_compiled(service):
        return replace(service.program, service=replace(service.service, source=service.program))

    old, new = (as_compiled(written(path)) for path in (chain(), chain(change)))
    errors = " ".join(repartitioning_errors(old, new))
    assert said in errors if said else not errors


def test_the_proposal_for_the_declared_column_agrees_with_the_plan(chain):
    (best, *_) = propose_partitions(written(chain()), ())
    assert (best.column, best.edits, best.lost) == ("shop", (), ())
    scopes = {call.name: call.as_written for call in best.calls}
    assert scopes == {call.name: call.edited for call in best.calls}
    assert scopes["sell"] == scopes["price_of"] == "one tenant"
    assert scopes["set_price"] == scopes["introduce"] == "the shared tables"
    assert scopes["exchange"] == "several tenants"


LIBRARY = """
from bloomish import *

book, branch, loan, n, reader = variables("book branch loan n reader")

class Library(Service):
    titles = table(book=Key(str))
    desks = table(reader=Key(str), branch=str)
    shelves = counter(branch=str, book=str)
    loans = table(loan=Key(str), branch=str, reader=str, book=str)
    renewals = table(loan=Key(str))
    empty = invariant(branch=str, book=str)
    held = scratch(reader=str, n=int)
    too_many = invariant(reader=str)
    of_title = reference(loans, "book", to=titles)

    publish = operation(book=str, ordered=True)
    withdraw = operation(book=str, ordered=True)
    sit = operation(branch=str, reader=str, ordered=True)
    lend = operation(branch=str, reader=str, book=str, ordered=True)
    renew = operation(loan=str, ordered=True)
    lent_to = query(reader=str).returns(book=str)

    empty(branch, book) <= shelves(branch, book, n) & (n < 0)
    held(reader, count()) <= loans(loan, _, reader, _)
    too_many(reader) <= held(reader, n) & (n > 3)
    titles(book) <+ publish(book)
    titles(book) <- withdraw(book)
    desks(reader, branch) <+- sit(branch, reader)
    shelves.add(branch, book, -1) <+ lend(branch, _, book)
    loans(loan, branch, reader, book) <+ lend(branch, reader, book) & lend.id(loan)
    renewals(loan) <+ renew(loan) & loans(loan, _, _, _)
    lent_to.answer(book) <= lent_to(reader) & loans(_, _, reader, book)
"""


def test_check_lists_the_edits_and_the_losses_and_a_report_points_to_it(tmp_path, capsys):
    path = tmp_path / "lending.py"
    path.write_text(LIBRARY)
    assert run(["check", str(path), "--homes", "--by", "branch", "--format", "json"]) == 0
    found = json.loads(capsys.readouterr().out)
    assert {call["name"]: (call["as_written"], call["edited"]) for call in found["calls"]} == {
        "publish": ("the shared tables", "the shared tables"),
        "withdraw": ("the shared tables", "the shared tables"),
        "sit": ("the shared tables", "one tenant"),
        "lend": ("the shared tables", "one tenant"),
        "renew": ("all", "one tenant"),
        "lent_to": ("all", "all"),
    }
    assert found["edits"] == [
        "make `branch` a key column of `desks`",
        "add `branch` to the key of `renewals`",
        "copy `titles` into every group: `.copied(seconds=...)`",
        "let `withdraw` mark rows of `titles` as retired, instead of deleting them",
        "give `renew` the parameter `branch`, and match it in `loans`, `renewals`",
    ]
    assert "`desks` has one row for each `reader` only within one `branch`" in found["lost"]
    assert "the invariant `too_many` holds only within one `branch`" in found["lost"][-1]

    assert run(["check", str(path), "--homes", "--by", "shop"]) == 2
    assert "name one of:" in capsys.readouterr().err
    run(["check", str(path)])
    assert f"bloomish check {path} --homes" in capsys.readouterr().out


TRANSFERS = """
from bloomish import *

a, b, k, n = variables("a b k n")

class Depots(Service):
    partition(by="depot", groups=2, anywhere=True)
    closed = table(name=Key(str))
    stock = counter(depot=str)
    transfers = table(id=Key(str), target=str, n=int)
    close = operation(name=str)
    send = operation(source=str, target=str, n=int)

    closed(a) <+ close(a)
    send.refuse("closed") <= send(_, b, _) & closed(b)
    stock.add(a, -n) <+ send(a, _, n)
    stock.add(b, n) <+ send(_, b, n)
    transfers(id=k, target=b, n=n) <+ send(a, b, n) & send.id(k)
"""


def test_a_call_between_tenants_shows_its_shared_tables_and_the_edits_free_them(tmp_path, capsys):
    (path := tmp_path / "depots.py").write_text(TRANSFERS)
    assert run(["check", str(path), "--homes"]) == 0
    assert [line for line in capsys.readouterr().out.splitlines() if line[4:6] == "  "][-3:] == [
        "lock  `send` needs `closed`, `transfers`, so it locks all shared tables, too",
        "edit  copy `closed` into every group: `.copied(seconds=...)`",
        "edit  add `depot` to the key of `transfers`, and set it to a tenant of the call in `send`",
    ]
    edited = TRANSFERS.replace("name=Key(str))", "name=Key(str)).copied(seconds=60)")
    edited = edited.replace("table(id=", "table(depot=Key(str), id=")
    (path := tmp_path / "edited_depots.py").write_text(edited.replace("(id=k", "(depot=a, id=k"))
    assert run(["check", str(path), "--homes", "--format", "json"]) == 0
    found = json.loads(capsys.readouterr().out)
    assert not found["edits"] and not any(call["locks_shared"] for call in found["calls"])
    assert UNSPLIT not in Partitioning(written(str(path))).reach["send"].keys
