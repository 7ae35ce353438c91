"""`check` and `coordinate` of a service: one line per operation, counterexamples, the lock file."""

import io
import json
import re
from contextlib import redirect_stdout
from functools import cache
from types import SimpleNamespace

import pytest

from bloomish import compile, coordinate
from bloomish.analysis.report.service_report import render_text
from bloomish.analysis.services.operation_classes import free_operations, lock_files_of_services
from bloomish.cli.main import run as main
from bloomish.ir.errors import BloomishError
from bloomish.runtime.simulation.explain.service_report import explain_service
from bloomish.targets.program_loading import load
from tests.services.programs import classified

BANK = """\
from bloomish import *

a, n = variables("a n")


@function
def fee(amount: int) -> int:
    return 0


class Bank(Service, offline=True):
    balance = counter(account=str)
    overdrawn = invariant(account=str)
    deposit = operation(account=str, amount=int)
    withdraw = operation(account=str, amount=int)
    statement = query(account=str).returns(balance=int)

    overdrawn(a) <= balance(a, n) & (n < 0)
    deposit.refuse("<b>no</b>") <= deposit(_, n) & (n <= fee(n) * 0)
    balance.add(a, n) <+ deposit(a, n)
    balance.add(a, -n) <+ withdraw(a, n)
    statement.answer(n) <= statement(a) & balance(a, n)
"""
WATCHER = """

class Watcher(Program):
    put = input(k=int, v=int)
    last = table(k=Key(int), v=int, durable=True)
    last(a, n) <+- put(a, n)


cluster = Cluster(bank=Bank * 3, watcher=Watcher)
"""


@cache
def explained(name):
    found = explain_service(compile(getattr(classified, name)))
    return {one.operation.name: one for one in found.operations}


@pytest.mark.slow(quick=1)
@pytest.mark.parametrize(
    ("service", "operation", "condition", "story"),
    [
        ("Seats", "hold", "stable", r"at time .* the second is refused \(taken\)"),
        (
            "Bank",
            "transfer",
            "stable",
            r'balance\("account 1", 1\): transfer.* refused \(overdrawn\)',
        ),
        ("Shop", "buy", "stable", r'with stock\("item 1", 1\): buy\({"item 1": 1}\) and buy'),
        ("Room", "enter", "stable", r"and 33 more: .* refused \(crowded\)"),
        ("Feed", "follow", "commuting", r'the other order leaves follows\("user 1", "other 1"\)'),
        ("Orders", "new_order", "stable", r"answers \(1\), but after new_order\(1\) it answers"),
        ("Orders", "delivery", "stable", r"drops waiting\(1, 1\)"),
        ("Sums", "put", "harmless", r"count_\(\) adds 1 to total\(_\) only if it comes after put"),
        ("Failing", "step", "harmless", r"the second fails .*division by zero"),
        ("Enabled", "use", "independent", r"but succeeds after the late allow\(1\)"),
    ],
)
def test_an_ordered_operation_has_a_replayed_counterexample(service, operation, condition, story):
    witness = explained(service)[operation].witness
    assert witness.condition == condition and re.search(story, str(witness)), str(witness)


def test_a_counterexample_is_found_without_one_from_the_solver(monkeypatch):
    monkeypatch.setattr(
        "bloomish.analysis.services.coordination_freedom_prover.Prover.examples", lambda *args: ()
    )
    operations = explain_service(compile(classified.Courseware)).operations
    assert [bool(one.witness) for one in operations] == [False, True, True, True]


@pytest.mark.slow
def test_calls_are_invented_only_under_why(capsys):
    room = f"{classified.__name__}:Room"
    for more, is_shown in (([], False), (["--why", "enter"], True), ([], False)):
        assert main(["check", room, *more]) == 0
        said = " ".join(capsys.readouterr().out.split())
        assert ("refused (crowded)" in said) == is_shown
        assert is_shown or ("not proved" in said and "--why enter" in said)


def test_what_no_replay_confirms_is_called_not_proved(monkeypatch):
    monkeypatch.setattr(
        "bloomish.runtime.simulation.explain.counterexample_replay.CounterexampleReplay.describe_failure",
        lambda *a: "",
    )
    report = render_text(explain_service(compile(classified.Drops)))
    assert "forget_if  ordered  not proved" in report and "with " not in report


def test_fixes_and_notes():
    assert "`late=True`" in explained("Feed")["follow"].fixes[0]
    assert not explained("Feed")["sign_up"].fixes
    assert explained("Enabled")["use"].fixes == (
        "remove `late=True` from allow, and allow would be ordered",
    )
    assert explained("Clocks")["note"].fixes == ("fill visits.at from a parameter",)


@pytest.fixture
def bank(tmp_path):
    file = tmp_path / "bank.py"
    file.write_text(BANK)
    return file


def run(*args):
    with redirect_stdout(io.StringIO()) as printed:
        status = main([str(arg) for arg in args])
    return SimpleNamespace(exit_code=status, stdout=printed.getvalue())


def classes(output):
    return dict(re.findall(r"(?m)^(\w+) +(free|ordered|query)  ", output))


CLASSES = {"deposit": "free", "withdraw": "ordered", "statement": "query"}


@pytest.mark.slow
def test_every_format_shows_the_same_classes_and_counterexample(bank):
    outputs = {}
    for form in ("text", "json", "sarif", "html", "dot"):
        result = run("check", bank, "--format", form)
        assert result.exit_code == 0
        outputs[form] = result.stdout
    assert classes(outputs["text"]) == CLASSES
    assert run("check", bank, "--why", "all").stdout.startswith(
        run("coordinate", bank, "--details").stdout
    )
    data, (log,) = json.loads(outputs["json"]), json.loads(outputs["sarif"])["runs"]
    operations = {one["name"]: one for one in data["services"][0]["operations"]}
    assert {name: one["class"] for name, one in operations.items()} == CLASSES
    assert {one["collection"]: one["verdict"] for one in data["verdicts"]} == CLASSES
    assert log["properties"]["verdicts"] == CLASSES
    story = operations["withdraw"]["counterexample"]["story"]
    assert story in " ".join(outputs["text"].split())
    assert story in log["results"][0]["message"]["text"]
    assert json.dumps(story)[1:-1] in outputs["html"] and "<b>no" not in outputs["html"]
    assert "withdraw\\lordered" in outputs["dot"]


def test_the_other_roles_of_a_cluster_get_verdicts(bank):
    bank.write_text(BANK + WATCHER)
    result = run("check", bank)
    assert classes(result.stdout) == CLASSES and "last  needs coordination" in result.stdout
    assert result.exit_code == 1


def test_ordered_true_is_obeyed(bank):
    bank.write_text(BANK.replace("amount=int)\n    with", "amount=int, ordered=True)\n    with"))
    output = run("check", bank, "--why", "deposit").stdout
    assert classes(output)["deposit"] == "ordered" and "remove `ordered=True`" in output


@pytest.mark.slow
def test_coordinate_writes_the_program_that_the_replicas_run(bank):
    written = bank.with_name("replicas.py")
    assert run("coordinate", bank, "-o", written).exit_code == 0
    names = {c.name for one in load(str(written)).programs for c in one.program.collections}
    assert {"balance", "deposit", "serving.reply"} <= names
    (role,) = coordinate(str(bank), nodes=3).deployed.deployment.roles
    assert role.program.service.free == ("deposit",) and role.size == 3


def test_a_plan_is_shipped_although_nobody_saved_it(bank):
    ((file, shipped),) = lock_files_of_services(load(str(bank)).programs).items()
    run("coordinate", bank, "--save-plan")
    assert file.read_text() == shipped


def free_in(file):
    return free_operations(load(str(file)).programs[0])


def test_the_lock_file_decides(bank):
    assert "deposit: free\nwithdraw: ordered\n" in run("coordinate", bank, "--save-plan").stdout
    lock = bank.with_name("bank.plan.json")
    assert json.loads(lock.read_text())["services"]["Bank"]["z3"]
    lock.write_text(lock.read_text().replace('"free"', '"ordered"'))
    assert not free_in(bank) and classes(run("check", bank).stdout)["deposit"] == "ordered"
    assert run("coordinate", bank, "--save-plan").stdout.startswith("deposit: ordered -> free\nB")


@pytest.mark.slow(quick=2)
@pytest.mark.parametrize(
    ("old", "new", "outdated"),
    [
        ("n < 0", "n < 1", True),
        ("return 0", "return 1", True),
        ("amount=int)\n    state", "amount=int, late=True)\n    state", True),
        ("class Bank", "# A comment moves all lines.\nclass Bank", False),
    ],
)
def test_an_outdated_lock_file_is_refused(bank, tmp_path, old, new, outdated):
    run("coordinate", bank, "--save-plan")
    changed = tmp_path / "changed.py"
    changed.write_text(BANK.replace(old, new))
    bank.with_name("bank.plan.json").rename(tmp_path / "changed.plan.json")
    if outdated:
        with pytest.raises(BloomishError, match=r"(?s)is outdated.*changed.py --save-plan"):
            free_in(changed)
        assert run("check", changed).exit_code != 0
        run("coordinate", changed, "--save-plan")
    assert "deposit" in free_in(changed)


@pytest.mark.parametrize(
    "damage",
    [
        lambda text: text[:40],
        lambda text: "[]",
        lambda text: text.replace('"free"', '"quick"'),
        lambda text: text.replace("withdraw", "other"),
    ],
)
def test_a_damaged_lock_file_is_refused(bank, damage):
    run("coordinate", bank, "--save-plan")
    lock = bank.with_name("bank.plan.json")
    lock.write_text(damage(lock.read_text()))
    with pytest.raises(BloomishError, match="--save-plan"):
        free_in(bank)


@pytest.mark.slow
def test_the_plan_of_a_large_service_fits_one_screen(tmp_path):
    operation = """
    seat# = table(name=Key(str), user=str)
    take# = operation(name=str, user=str)
    seat#(name, user) <+ take#(name, user) & notin(seat#(name, _))
"""
    body = "".join(operation.replace("#", str(number)) for number in range(14))
    head = 'from bloomish import *\nname, user = variables("name user")\nclass Seats(Service):'
    (file := tmp_path / "seats.py").write_text(head + body)
    short = run("coordinate", file, "--plan").stdout
    assert len(short.splitlines()) <= 40 and short.endswith("and its fixes\n")
    assert all(f"take{number}" in short for number in range(14))
