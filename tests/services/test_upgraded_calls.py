"""No upgrade changes what a value means, or lets a repeated call take effect again."""

import shutil
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from dataclasses import replace
from hashlib import blake2b

import pytest

from benchmarks.embedded import free_ports
from bloomish import BloomishError, Failed, NodeUnavailable, connect, join
from bloomish.ir.call_compatibility import call_incompatibilities
from bloomish.ir.operation_signatures import EARLIER, unrecognised_retries
from bloomish.programs.serving.functions import key_of
from bloomish.runtime.client.collection_info import collections_from_welcome
from bloomish.runtime.client.service.call_encoding import SORTED, CallAttempts, Signature
from bloomish.runtime.client.service.session_tokens import NEW
from bloomish.runtime.network.cluster_file import ClusterFile
from bloomish.runtime.store.upgrade import UpgradeRefused, check_upgrade
from bloomish.targets.program_loading import load
from tests.runtime.operate.edits.sites import site_of
from tests.waiting import until

SOURCE = """
from enum import Enum, auto
from typing import NamedTuple
from bloomish import *
class State(Enum):
    OPEN = auto(); PAID = auto()
class Route(NamedTuple):
    start: str; end: str
def charge_card(key: str, *row) -> str:
    return key
a, n = variables("a n")
class Till(Service, offline=True):
    orders = table(state=State | None, routes=list[Route])
    paid = counter(user=str)
    pay = operation(user=str, cents=int, ordered=True).returns(user=str, tip=int)
    total = query(page=Default(int, 1)).returns(who=str, amount=int)
    charge = task(charge_card, order=int)
    paid.add(a, 1) <+ pay(user=a)
    total.answer(who=a, amount=n) <= total(_) & paid(a, n)
    charge.due(order=n) <= paid("nobody", n)
cluster = Cluster(till=Till * 1)
"""


def as_stored(source, file):
    file.write_text(source)
    written = load(str(file)).programs[0].program
    tables = tuple(replace(one, durable=one.kind == "table") for one in written.collections)
    return replace(written, collections=tables, service=replace(written.service, source=written))


@pytest.mark.slow(quick=9)
@pytest.mark.parametrize(
    ("old", "new", "why", "forgets"),
    [
        ("PAID = auto()", "LOST = auto(); PAID = auto()", "State.PAID was 2, and is 3", False),
        ("PAID = auto()", "PAID = auto(); LOST = auto()", "", False),
        ("start: str; end: str", "end: str; start: str", "field `start` of Route has moved", False),
        ("start: str;", "begin: str;", "", False),
        ("PAID = auto()", "LOST = auto()", "State.LOST has the value 2 of PAID", False),
        ("user=str, cents=int", "cents=int, user=str", "parameter `user` of pay has moved", False),
        ("who=str, amount=int", "amount=int, who=str", "column `who` of total has moved", False),
        ("who=str, amount=int", "who=str, amount=Any", "", False),
        ("order=int", "order=float", "would get another `key`", False),
        ("    charge", "    collect", "task charge is now collect", False),
        ("cents=int", "sum=int", r'write `sum=Renamed\(int, "cents"\)`', True),
        ("cents=int", "sum=Renamed(int, 'cents')", "", False),
        ("cents=int", "cents=float", "", False),
        ("cents=int", "cents=str", "", True),
        ("cents=int, ", "", "", True),
        ("cents=int", "cents=int, note=str", "", False),
        ("cents=int", "cents=int | None", "", False),
        ("Default(int, 1)", "Default(int, 2)", "`page` of total has another default", False),
        ("tip=int", "tip=str", "column `tip` of pay was int, and is str", False),
        (", tip=int", "", "column `tip` of pay is gone", False),
    ],
)
def test_an_upgrade_that_moves_a_name_is_refused(tmp_path, old, new, why, forgets):
    before = as_stored(SOURCE, tmp_path / "before.py")
    after = as_stored(SOURCE.replace(old, new), tmp_path / "after.py")
    assert bool([*unrecognised_retries(before, after)]) == forgets
    if why:
        with pytest.raises(UpgradeRefused, match=why):
            check_upgrade(before, after, tmp_path)
    else:
        check_upgrade(before, after, tmp_path)


def test_the_key_of_a_row_with_a_set_is_the_same_in_every_process():
    words = [f"word {n}" for n in range(20)]
    for value, text in (
        (frozenset(words), f"frozenset({{{repr(sorted(words))[1:-1]}}})"),
        *((one, repr(one)) for one in (frozenset([8, 1]), frozenset("a"), frozenset(), "frozen")),
    ):
        row = f"('salt', 'charge', (1, {text}))"
        wanted = blake2b(row.encode(), digest_size=16).hexdigest()
        assert key_of.__wrapped__(("salt", "charge", (1, value))) == wanted


@pytest.mark.parametrize(("added", "is_refused"), [("str", True), ("bytes", False)])
def test_the_user_of_an_old_client_lands_in_no_other_parameter(tmp_path, added, is_refused):
    old = SOURCE.replace("cents=int", "shop=str")
    new = old.replace("user=str, shop=str", f"shop=str, note=Default({added}, {added}())")
    new = new.replace("paid.add(a, 1) <+ pay(user=a)", "paid.add(caller(), 1) <+ pay(shop=_)")
    before, after = as_stored(old, tmp_path / "before.py"), as_stored(new, tmp_path / "after.py")
    found = [*call_incompatibilities(before, after)]
    assert ["pass `user` as the `shop` of pay" in one for one in found] == [True] * is_refused


def started(tmp_path, name, source):
    (tmp_path / name).write_text(source)
    file, (port,) = tmp_path / "cluster.toml", free_ports(1)
    file.write_text(f'name = "t"\nprogram = "{name}"\n[nodes]\ntill-0 = "127.0.0.1:{port}"\n')
    return join(file, name="till-0", data=tmp_path)


@pytest.mark.slow
@pytest.mark.parametrize("key", [None, "invoice 7"])
def test_a_parameter_changes_its_type_only_while_no_given_key_is_remembered(tmp_path, key):
    with started(tmp_path, "first.py", SOURCE) as node:
        node.ask("pay", "ada", 100, idempotency_key=key)
    try:
        with started(tmp_path, "second.py", SOURCE.replace("cents=int", "cents=str")) as node:
            assert key is None and node.ask("total", latest=True).rows == [("ada", 1)]
    except BloomishError as error:
        assert key and "would take effect again" in str(error)
        with started(tmp_path, "first.py", SOURCE) as node:
            node.ask("pay", "ada", 100, idempotency_key=key)
            assert node.ask("total", latest=True).rows == [("ada", 1)]


PAYMENTS = """
from typing import Any
from bloomish import *
from bloomish import _
i, n = variables("i n")
class Till(Service, offline=True):
    paid = table(id=Key(str), details=Any)
    pay = operation(user=str, amount=int, details=Any).returns(id=str)
    paid(i, n) <+ pay(details=n) & pay.id(i)
    pay.answer(i) <= pay.id(i)
cluster = Cluster(till=Till * 1)
"""


@pytest.mark.slow
def test_a_key_outlives_new_parameters(tmp_path):
    with started(tmp_path, "before.py", PAYMENTS) as node:
        first = node.ask("pay", "ada", 5, (("b", 1), ("a", 2)), idempotency_key="k")
    changed = PAYMENTS.replace("user=str, amount=int", "cents=Renamed(float, 'amount')")
    changed = changed.replace("Any).returns(id=str", "Any, tip=Default(int, 0)).returns(id=str, "
        "by=Default(str, 'nobody')").replace("answer(i)", "answer(i, caller())")  # fmt: skip
    with started(tmp_path, "after.py", changed) as node:
        until(lambda: len(node.collections["serving.returns.pay"].columns[0].type.items) == 2)
        assert (
            collections_from_welcome(node._session.welcome | {"collections": {}}) == {}
        )  # as peers get it
        ada, key = node.acting_as("ada"), {"idempotency_key": "k"}
        again = ada.ask("pay", amount=5, details=(("b", 1), ("a", 2)), **key)
        assert (again.id, again.rows) == (first.id, [(first.id, "nobody")])
        # The option with which the HTTP server finds an id that release 0.5.0 has remembered.
        in_order = {SORTED: (5, (("a", 2), ("b", 1)), 0)}
        assert ada.ask("pay", 5, (("b", 1), ("a", 2)), **key, **in_order).id == first.id
        others = [ada.ask("pay", 5, (("b", 1), ("a", 2)), 1, **key).id for _ in range(2)]
        node.decided()
        assert others[0] == others[1] != first.id and len(node.contents("paid")) == 2
        # Release 0.5.0 sends its own hash, and shows the reason of the reply.
        signature = Signature("pay", node.collections)
        old = CallAttempts(signature, (5.0, (), 0, "ada"), NEW, "its hash", given=True)
        with pytest.raises(Failed, match="call it with bloomish 0.6.0"):
            node._wait(node._thing.calls.retry(old, 10))
    tidied = changed.replace("Renamed(float, 'amount')", "float")
    tidied = tidied.replace("    pay =", "    more = table(n=int)\n    pay =")
    with started(tmp_path, "tidied.py", tidied) as node:
        until(lambda: "more" in node.collections)
        again = node.acting_as("ada").ask("pay", 5, (("b", 1), ("a", 2)), **key)
        assert again.id == first.id


def old_client_pays(node):
    """Call as release 0.5.0 does, which sends its own hash.  Return whether that has succeeded."""
    signature = Signature("pay", node.collections)
    old = CallAttempts(
        signature, signature.canonical_arguments(("ada", 5, ()), {}), NEW, "its hash", given=True
    )
    with suppress(Failed):
        return node._wait(node._thing.calls.retry(old, 10))


@pytest.mark.slow
def test_a_service_forgets_an_earlier_signature_with_the_keys(tmp_path):
    source = PAYMENTS.replace("    paid =", "    remember(hours=3 / 3600)\n    paid =")
    with started(tmp_path, "before.py", source) as node:
        node.ask("pay", "ada", 5, (), idempotency_key="k")
    with started(tmp_path, "after.py", source.replace("amount=int", "amount=float")) as node:
        until(lambda: node.contents(EARLIER))
        until(lambda: not node.contents(EARLIER))  # although no call comes
        assert old_client_pays(node)


@pytest.mark.slow
def test_a_minted_key_is_made_once_across_a_queue_an_upgrade_and_a_restore(tmp_path):
    source = PAYMENTS.replace("paid(i, n) <+", 'paid(formatted("p{}", i), n) <+')
    before, after, backup = (tmp_path / name for name in ("before.py", "after.py", "old.backup"))
    before.write_text(source)
    after.write_text(source.replace("amount=int", "amount=float"))

    def pay(node, key):
        return node.ask("pay", "ada", 5, (), idempotency_key=key, timeout=60).id

    with site_of(tmp_path, before, "till-0") as site, ThreadPoolExecutor() as threads:
        host, port = ClusterFile.read(site.file).directory.nodes["till-0"]
        with connect(f"{host}:{port}", timeout=60) as client:
            first = pay(client, "first")
            assert site.run("backup", backup)[0] == 0
            site.stop("till-0")
            queued = threads.submit(pay, client, "second")
            with site_of(tmp_path, after, "till-0") as elsewhere:  # at another port
                until(lambda: elsewhere.rows(EARLIER))
                second = pay(elsewhere.nodes["till-0"], "second")
            site.install(after)
            site.start("till-0")
            assert (queued.result(), pay(client, "first")) == (second, first)
            client.decided()
        assert {key for key, _ in site.rows("paid")} == {f"p{first}", f"p{second}"}
        site.stop("till-0")
        shutil.rmtree(tmp_path / "till-0")
        assert site.run("restore", backup, "--data", tmp_path / "{node}")[0] == 0
        site.start("till-0")
        assert [pay(site.nodes["till-0"], key) for key in ("first", "second")] == [first, second]
        site.nodes["till-0"].decided()
        assert {key for key, _ in site.rows("paid")} == {f"p{first}", f"p{second}"}


@pytest.mark.slow
def test_a_backup_names_a_replica_whose_free_calls_cannot_become_a_command(tmp_path):
    (file := tmp_path / "till.py").write_text(PAYMENTS)
    names = ("till-0", "till-1", "till-2")
    with site_of(tmp_path, file, *names) as site:
        site.nodes["till-0"].decided()
        site.stop(*names)
        site.start("till-0")  # alone, it does not trust its clock, and makes no bundle
        site.nodes["till-0"].ask("pay", "ada", 5, ())
        status, text = site.run("backup", tmp_path / "till.backup")
    assert status == 1 and "till-0 may have answered calls that are only on its own disk" in text


NAMED_COLUMNS = """
from bloomish import *
n = variables("n")
class Till(Service, offline=True):
    orders = table(number=Key(int), paid=Default(bool, False))
    place = operation(number=int)
    pay = operation(number=int)
    cancel = operation(number=int)
    orders(number=n) <+ place(n)
    orders(n).set(paid=True) <+ pay(n)
    orders(n) <- cancel(n)
cluster = Cluster(till=Till * 1)
"""


@pytest.mark.slow
def test_a_new_column_with_a_default_breaks_no_rule_that_names_its_columns(tmp_path):
    with started(tmp_path, "narrow.py", NAMED_COLUMNS) as node:
        node.ask("place", 1)
        node.ask("place", 2)
    wider = NAMED_COLUMNS.replace("False))", 'False), note=Default(str, "none"))')
    with started(tmp_path, "wide.py", wider) as node:

        def has_switched():
            with suppress(NodeUnavailable):
                return [len(row) for row in node.contents("orders")] == [3, 3]

        until(has_switched)
        for call in (("pay", 1), ("cancel", 2), ("place", 3)):
            node.ask(*call)
        node.decided()
        assert sorted(node.contents("orders")) == [(1, True, "none"), (3, False, "none")]
