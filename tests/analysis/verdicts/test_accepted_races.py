"""`assume("accepted", ...)`: one result may race, and nothing else changes."""

from types import SimpleNamespace

import pytest

from bloomish import ProgramError, check, coordinate
from bloomish.analysis.report import full_report, json_report, plan_report, sarif
from bloomish.cli.main import run
from bloomish.ir.json import from_json, serialize_program, to_json
from bloomish.notation.printer import deployment_text
from bloomish.runtime.node.replica.inserted_mechanisms import stored_mechanisms
from bloomish.runtime.node.replica.program_versions import program_version
from bloomish.runtime.node.replica.stored_plan import with_stored_plan
from bloomish.runtime.node.replica.stored_rules import StoredRules
from bloomish.targets.program_loading import load
from bloomish.targets.target_spec import TargetSpec

SOURCE = """\
from bloomish import *
entry, key, node, value = variables("entry key node value")
class Replica(Program):
    replicas = roster("replica")
    put = input(key=str, value=int)
    get = input(key=str)
    got = output(key=str, value=int)
    found = scratch(key=str, value=int)
    got <= found
    {}
cluster = Cluster(replica=Replica * 3)
"""
MERGES = (
    "store = table(key=Key(str), entry=LWWRegister(int), durable=True)",
    "share = channel(to=Address, key=str, entry=LWWRegister(int))",
    "store(key, ((now(), here), value)) <= put(key, value)",
    "share(node, key, entry) <~ store(key, entry) & replicas(node) & (node != here)",
    "store(key, entry) <= share(_, key, entry)",
    "found(key, entry.value()) <= get(key) & store(key, entry)",
)
OVERWRITES = (
    "store = table(key=Key(str), value=int)",
    "share = channel(to=Address, key=str, value=int)",
    "share(node, key, value) <~ put(key, value) & replicas(node)",
    "store(key, value) <+- share(_, key, value)",
    "found(key, value) <= get(key) & store(key, value)",
)
REASON = 'a "stale" read is fine'
LINE = f'assume("accepted", got, reason={REASON!r})'


@pytest.fixture
def replica(tmp_path):
    def write(*lines):
        file = tmp_path / f"{tmp_path.name}_{len([*tmp_path.glob('*.py')])}.py"
        file.write_text(SOURCE.format("\n    ".join(lines)))
        return str(file)

    return write


def words(report):
    return {verdict.collection: verdict.word for verdict in report.verdicts}


def test_an_accepted_result_has_its_reason_and_no_proof(replica, capsys):
    assert words(check(replica(*MERGES)))["got"] == "needs coordination"
    report = check(file := replica(*MERGES, LINE), explain=True)
    assert words(report) == {"got": "accepted", "store": "convergent"} and not report.warnings
    data = json_report.as_data(report)["verdicts"][0]
    assert (data["evidence"], data["advice"]) == ("accepted", REASON)
    assert not (
        data["facts"]
        or data["proof"]
        or data["steps"]
        or sarif.as_data(report)["runs"][0]["results"]
    )
    why = "\n".join(full_report.why_lines(report, "got"))
    assert "store is read when a message arrives" in why and "proved" not in why
    assert run(["check", file, "--strict"]) == 0
    assert f"accepted            {REASON}\n" in capsys.readouterr().out


def test_another_result_of_the_same_rule_stays_flagged(replica):
    report = check(replica(*MERGES, LINE, "too = output(key=str, value=int)", "too <= found"))
    assert (words(report)["got"], words(report)["too"]) == ("accepted", "needs coordination")
    assert report.status == 1


@pytest.mark.parametrize("stated", ["converged(store)", 'assume("copies", store)'])
def test_a_table_that_must_agree_stays_flagged(replica, stated):
    report = check(replica(*OVERWRITES, LINE, stated))
    assert words(report) == {"got": "accepted", "store": "needs coordination"}


def test_the_report_says_if_replicas_may_differ_for_good(replica):
    assert "replicas may differ for good" in str(check(replica(*OVERWRITES, LINE)))


def test_a_lost_row_is_not_accepted(replica):
    lines = [line.replace("value=int)", "value=int, durable=True)") for line in OVERWRITES[:1]]
    report = check(replica(*lines, *OVERWRITES[1:], LINE, LINE.replace("got", "store")))
    assert [point.kind for point in report.verdict("store").points] == ["sent once"]
    assert report.status == 1 and "a lost row is no race" in "".join(report.warnings)


@pytest.mark.parametrize(
    ("name", "why"), [("store", "is `convergent` without it"), ("share", "has no verdict")]
)
def test_a_line_that_accepts_nothing_is_a_warning(replica, name, why):
    report = check(file := replica(*MERGES, LINE.replace("got", name)))
    (warning,) = report.warnings
    assert warning.startswith(f"{file}:16: ") and why in warning and report.status == 1


@pytest.mark.parametrize(
    "arguments",
    [
        '"accepted", got',
        '"accepted", got, reason=" "',
        '"accepted", got, reason=1',
        '"accepted", got, store, reason="both"',
        '"accepted", "got", reason="a text"',
        '"accepted", put, reason="an input"',
        '"varies", store, reason="no place for it"',
    ],
)
def test_a_wrong_line_is_an_error(replica, arguments):
    with pytest.raises(ProgramError, match="PRO0[25]"):
        check(replica(*MERGES, f"assume({arguments})"))


def test_a_final_output_cannot_be_accepted(replica):
    final = ("last = output(key=str, value=int, final=True)", "last <= found")
    with pytest.raises(ProgramError, match="`last` is final"):
        check(replica(*MERGES, *final, LINE.replace("got", "last")))


def test_the_plan_inserts_nothing_and_the_judge_agrees(replica):
    planned = coordinate(file := replica(*MERGES, LINE, "converged(store)"))
    assert not (planned.plan.insertions or planned.open_needs or planned.status)
    assert f"accepted: got: {REASON}" in plan_report.render(planned)
    assert run(["sim", file, "--coordinate", "--seeds", "10"]) == 0


def test_an_accepted_race_gets_no_log_and_no_question(replica):
    planned = coordinate(replica(*OVERWRITES, LINE))
    assert not planned.plan.questions
    assert not any(insertion.has_log for insertion in planned.plan.insertions)


def test_the_line_is_printed_but_is_no_part_of_a_version(replica, tmp_path):
    plain, accepting = (load(replica(*MERGES, *more)).cluster for more in ([], [LINE]))
    programs = [one.deployment.roles[0].program for one in (plain, accepting)]
    assert from_json(to_json(programs[1])).intents[0].reason == REASON
    assert "accepted" not in serialize_program(programs[1])
    (printed := tmp_path / "printed_replica.py").write_text(deployment_text(accepting.deployment))
    assert check(str(printed)).verdict("got").advice == REASON


@pytest.mark.slow
@pytest.mark.parametrize(("rules", "order"), [(OVERWRITES, "logs"), (MERGES, "queues")])
def test_a_store_keeps_its_order_and_takes_an_edit(replica, tmp_path, rules, order):
    def version(file):
        deployed = coordinate(file).deployed
        return program_version(deployed.deployment.roles[0].program, deployed.externals["replica"])

    saved = version(replica(*rules)).program
    file = replica(*rules, LINE, "asked = output(key=str)", "asked <= get")
    nodes = [f"replica-{number}" for number in range(3)]
    cluster = SimpleNamespace(spec=TargetSpec(file, True), nodes=nodes)
    stored = StoredRules(nodes[0], tmp_path / "replica-0.sqlite", saved)
    kept = with_stored_plan(version(file), cluster, stored).program
    assert getattr(stored_mechanisms(saved, nodes[0]), order)
    assert stored_mechanisms(kept, nodes[0]) == stored_mechanisms(saved, nodes[0])
    assert "asked" in [one.name for one in kept.collections]
