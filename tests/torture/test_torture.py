"""Correct programs survive real faults, and the same runs find bugs in others."""

import asyncio
import json
import shlex
from dataclasses import replace
from pathlib import Path

import click
import pytest
from click.testing import CliRunner

from bloomish.analysis.load_with_coordination import load_target
from bloomish.cli.main import bloomish
from bloomish.cli.torture import reproduce_command
from bloomish.cli.torture import torture as torture_command
from bloomish.runtime.simulation.linearizability.history import read_history
from bloomish.runtime.simulation.linearizability.models import find_model
from bloomish.runtime.simulation.linearizability.report import report_lines
from bloomish.runtime.simulation.linearizability.sequential_consistency import (
    check_sequential_consistency,
)
from bloomish.runtime.simulation.torture import process_faults
from bloomish.runtime.simulation.torture.ops_file import read_operations
from bloomish.runtime.simulation.torture.run import (
    TortureResult,
    TortureSettings,
    resize_cluster,
    run_torture,
)
from bloomish.runtime.simulation.world.fault_schedule import (
    LinkFault,
    format_schedule,
    parse_schedule,
)
from bloomish.targets.roles_and_nodes import target_roles
from bloomish.targets.target_spec import TargetSpec
from tests.programs.planted.multipaxos import BUGS

HERE = Path(__file__).parent
CLUSTERS = HERE / "clusters"
MULTIPAXOS = "bloomish.programs.multipaxos"
PROGRAMS = HERE.parents[1] / "programs"
STORE_OPERATIONS = PROGRAMS / "data" / "multipaxos.ops"
ONE_PLACE = str(CLUSTERS / "one_place.py")
MEMORY = Path("/dev/shm")
"""More load than with files on a disk, where there is such a folder."""
SHORT = 6.0
SETTLED = 250_000_000
"""Nanoseconds after which what was under way when the network was cut has arrived."""


def settings(
    target: str, operations: Path, folder: Path, coordinate: bool = False, **sizes: int
) -> TortureSettings:
    declared = resize_cluster(target_roles(load_target(TargetSpec(target, coordinate))), sizes)
    data = MEMORY if MEMORY.is_dir() else None
    return TortureSettings(
        declared, read_operations(operations, declared), SHORT, data=data, folder=folder
    )


def run(what: TortureSettings, seed: int = 1) -> TortureResult:
    return asyncio.run(run_torture(what, seed))


def told(outcome: TortureResult) -> str:
    """Return what a failed run reports."""
    lines = [f"seed {outcome.seed}: {format_schedule(outcome.schedule)}", *outcome.problems]
    for judgement in outcome.judgements.values():
        lines += report_lines(judgement)
    return "\n".join(lines)


@pytest.mark.slow
@pytest.mark.parametrize("replicas", [3, 5])
@pytest.mark.sample("3")
def test_registers_and_locks_are_linearizable_under_faults(replicas: int, tmp_path: Path) -> None:
    what = settings(MULTIPAXOS, STORE_OPERATIONS, tmp_path, replica=replicas, client=2)
    outcome = run(what, 1)
    assert outcome.status == 0, told(outcome)
    assert set(outcome.judgements) == {"register", "lock", "text"}
    assert outcome.counts["ok"] > 50
    assert outcome.recovered is not None


@pytest.mark.campaign
def test_in_a_minority_nobody_is_answered_and_in_a_majority_all_are(tmp_path: Path) -> None:
    """A partitioned cluster prefers consistency to availability (Gilbert and Lynch, 2002)."""
    what = settings(MULTIPAXOS, STORE_OPERATIONS, tmp_path, replica=5, client=2)
    cut = "partition replica-0,replica-1,client-0|replica-2,replica-3,replica-4,client-1 1-5.5"
    outcome = run(replace(what, schedule=parse_schedule(cut, what.declared.nodes)))
    assert outcome.status == 0, told(outcome)
    answered = {"client-0": 0, "client-1": 0}
    for path in outcome.histories.values():
        history = read_history(path)
        (begins, ends) = (note.time for _, note in history.notes if "partition" in note.text)
        for one in history.operations:
            if one.ended is not None and begins + SETTLED < one.began and one.ended < ends:
                answered[one.node] += one.outcome == "ok"
    assert answered["client-0"] == 0
    assert answered["client-1"] > 0


@pytest.mark.campaign
def test_reads_that_followers_answer_are_found(tmp_path: Path) -> None:
    target = str(CLUSTERS / "local_reads.py")
    what = settings(target, STORE_OPERATIONS, tmp_path, client=2)
    # Without a fault, a follower is behind only for a fraction of a millisecond.
    cut = parse_schedule("partition replica-2|replica-0,replica-1 0.7-1.7", what.declared.nodes)
    for seed in range(1, 7):
        outcome = run(replace(what, seconds=2.0, schedule=cut), seed)
        assert outcome.judgements["lock"].verdict == "yes"  # which nobody only reads
        history = read_history(outcome.histories["register"])
        assert history.header.model == "register"
        assert history.header.about["seed"] == seed
        if "no" in {outcome.judgements[name].verdict for name in ("register", "text")}:
            return
    pytest.fail("every follower's answer was up to date")


@pytest.mark.campaign
def test_writes_in_one_order_and_reads_at_home_are_sequential_and_no_more(tmp_path: Path) -> None:
    target = str(CLUSTERS / "ordered_writes.py")
    what = settings(target, CLUSTERS / "one_place.ops", tmp_path)
    cut = parse_schedule("partition replica-2|replica-0,replica-1 0.1-1.1", what.declared.nodes)
    what = replace(what, seconds=1.2, schedule=cut, clients=6, keys=2)
    for seed in range(5):
        outcome = run(what, seed)
        history = read_history(outcome.histories["register"])
        found = check_sequential_consistency(history, find_model("register"), "", seconds=20)
        assert found.verdict != "no", "\n".join(report_lines(found))
        # The search may not decide a history of real processes.  Then the next run must show it.
        if (found.verdict, outcome.judgements["register"].verdict) == ("yes", "no"):
            return
    pytest.fail("no history was sequentially consistent without being linearizable")


SPLIT = "partition replica-0,client-0|replica-1,replica-2,client-1 0.5-4"


@pytest.mark.campaign
def test_a_planted_bug_is_found(tmp_path: Path) -> None:
    """Find one that needs no coincidence.  The others are for the simulator, which makes them."""
    (bug,) = (one for one in BUGS if one.name == "half for a majority")
    text = (PROGRAMS / "log" / "paxos.py").read_text()
    for right, wrong in bug.changes:
        assert right in text, f"paxos.py no longer has {right!r}"
        text = text.replace(right, wrong)
    copy, target = bug.copy_of(bug.program), tmp_path / f"{bug.copy_of('store')}.py"
    (tmp_path / f"{copy}.py").write_text(text)
    store = (PROGRAMS / "multipaxos.py").read_text()
    target.write_text(store.replace("bloomish.programs.log.paxos", copy))
    what = settings(str(target), STORE_OPERATIONS, tmp_path, client=2)
    what = replace(what, schedule=parse_schedule(SPLIT, what.declared.nodes))
    outcomes = (run(what, seed) for seed in range(8))
    assert any("no" in {one.verdict for one in found.judgements.values()} for found in outcomes)


def killed_server(kind: str, folder: Path) -> TortureSettings:
    """Use many keys, so that some are read before they are written again."""
    what = settings(f"{ONE_PLACE}:{kind}", CLUSTERS / "one_place.ops", folder)
    planned = parse_schedule(
        "restart server-0 0.7-0.8; restart server-0 2-2.1", what.declared.nodes
    )
    return replace(what, schedule=planned, keys=40)


@pytest.mark.slow
def test_a_group_stays_linearizable_while_its_primaries_are_killed_cut_off_and_paused(
    tmp_path: Path,
) -> None:
    what = settings(f"{ONE_PLACE}:group", CLUSTERS / "one_place.ops", tmp_path)
    faults = parse_schedule("restart server-0 0.5-2; pause server-0 6-7.5", what.declared.nodes)
    cut = LinkFault("partition", ("server-0",), (), 3_500_000, 5_000_000)
    outcome = run(replace(what, seconds=8.0, schedule=(*faults, cut), clients=3, keys=3), 0)
    assert not outcome.problems and outcome.judgements["register"].verdict != "no"


@pytest.mark.campaign
def test_what_a_node_says_is_written_outlives_it(tmp_path: Path) -> None:
    outcome = run(killed_server("durable", tmp_path))
    assert outcome.status == 0, told(outcome)
    assert outcome.counts["info"] > 0  # what was under way when the node was killed
    notes = read_history(outcome.histories["register"]).notes
    assert sum(note.text == "server-0 is killed" for _, note in notes) == 2


@pytest.mark.campaign
def test_what_does_not_reach_the_disk_is_lost_and_that_is_found(tmp_path: Path) -> None:
    outcomes = (run(killed_server("volatile", tmp_path), seed) for seed in range(4))
    assert any(found.judgements["register"].verdict == "no" for found in outcomes)


@pytest.mark.slow
def test_who_is_not_answered_in_time_goes_on_as_another(tmp_path: Path) -> None:
    target = f"{ONE_PLACE}:durable"
    what = settings(target, CLUSTERS / "one_place.ops", tmp_path)
    schedule = parse_schedule("pause server-0 0.5-2", what.declared.nodes)
    outcome = run(replace(what, seconds=3.0, schedule=schedule, timeout=0.3))
    assert outcome.status == 0, told(outcome)
    operations = read_history(outcome.histories["register"]).operations
    unknown = {one.process for one in operations if one.outcome == "open"}
    assert len(unknown) >= what.clients
    for process in unknown:
        assert [one.outcome for one in operations if one.process == process][-1] == "open"


@pytest.mark.campaign
def test_no_progress_after_the_last_fault_is_a_failure(tmp_path: Path) -> None:
    what = settings(MULTIPAXOS, STORE_OPERATIONS, tmp_path)
    schedule = parse_schedule("crash replica-0 0.5; crash replica-1 0.6", what.declared.nodes)
    outcome = run(replace(what, seconds=2.0, schedule=schedule, recovery=2.0))
    assert outcome.status == 1
    assert outcome.problems == ["12 of 12 clients had no answer within 2 s after the last fault"]
    assert {one.verdict for one in outcome.judgements.values()} == {"yes"}


# ----------------------------------------------------------------- inserted coordination

SMALL: dict[str, dict[str, int]] = {
    "register": {}, "user_names": {}, "first_come_lock": {"client": 4},
}  # fmt: skip


def application(name: str, coordinate: bool, folder: Path) -> TortureSettings:
    operations = PROGRAMS / "data" / f"{name}.ops"
    return settings(str(PROGRAMS / f"{name}.py"), operations, folder, coordinate, **SMALL[name])


@pytest.mark.campaign
@pytest.mark.parametrize("name", SMALL)
def test_what_is_not_coordinated_is_found(name: str, tmp_path: Path) -> None:
    """This needs several seeds, because the processes decide which message comes first."""
    what = application(name, False, tmp_path)
    outcomes = (run(replace(what, seconds=4.0), seed) for seed in range(5))
    assert any("no" in {one.verdict for one in found.judgements.values()} for found in outcomes)


@pytest.mark.campaign
@pytest.mark.parametrize("name", ["sequenced", "replicated"])
def test_what_goes_through_one_order_holds(name: str, tmp_path: Path) -> None:
    """The clients ask the replicas themselves, which are killed meanwhile."""
    target = f"{CLUSTERS / 'ordered_texts.py'}:{name}"
    what = settings(target, CLUSTERS / "ordered_texts.ops", tmp_path)
    outcome = run(what, 1)
    assert outcome.status == 0, told(outcome)


@pytest.mark.campaign
@pytest.mark.parametrize("name", SMALL)
def test_what_is_coordinated_holds(name: str, tmp_path: Path) -> None:
    outcome = run(application(name, True, tmp_path), 1)
    assert outcome.status == 0, told(outcome)


# ----------------------------------------------------------------- the command


def command(*arguments: str) -> tuple[int, str]:
    result = CliRunner().invoke(bloomish, ["torture", *arguments], standalone_mode=False)
    if result.exception is not None:
        return 2, str(result.exception)
    return int(result.return_value), result.output


@pytest.mark.slow
def test_the_command(tmp_path: Path) -> None:
    operations = str(CLUSTERS / "one_place.ops")
    arguments = [f"{ONE_PLACE}:durable", "--operations", operations, "--for", "1", "--runs", "2"]
    status, said = command(*arguments, "--faults", "none", "--format", "json")
    assert status == 0, said
    runs = [json.loads(line) for line in said.splitlines()]
    assert [one["seed"] for one in runs] == [0, 1]
    assert runs[0]["histories"][0]["verdict"] == "yes"
    assert runs[0]["files"] == {}
    status, said = command(
        arguments[0], *arguments[3:-2], "--histories", str(tmp_path), "--seed", "7"
    )
    assert status == 0, said
    faults = process_faults.draw_process_faults(7, ["server-0"], ["server-0"], 0.75)
    assert said.startswith(f"seed 7: {format_schedule(faults)}")
    assert "linearizable: " in said
    assert (tmp_path / "1-nodes-seed-7-register.jsonl").exists()


@pytest.mark.parametrize(
    ("arguments", "text"),
    [
        (["--operations", "/nowhere.ops"], "/nowhere.ops: "),
        (["--faults", "fire"], "--faults fire: there are restart, pause, partition, oneway"),
        (["--size", "server"], "--size server: write ROLE=N"),
        (["--size", "client=2"], "has no role 'client'"),
        (["--schedule", "drop server-0>server-0#1"], "works only in the simulator"),
        (["--data", "/nowhere"], "there is no such folder"),
        (["--for", "nan"], "nan is not a number of seconds"),
        (["--histories", __file__], "test_torture.py: File exists"),
        (
            ["--schedule", "pause server-0 5-2"],
            "'pause server-0 5-2': the fault ends before it begins",
        ),
    ],
)
def test_what_the_command_does_not_take(arguments: list[str], text: str) -> None:
    status, said = command(f"{ONE_PLACE}:durable", *arguments)
    assert status == 2
    assert text in said


@pytest.mark.parametrize(
    "asked",
    [
        "programs/register.py",
        "'my programs/cart.py:destructive' --coordinate",
        "programs/register.py --coordinate --with paxos --shards 2 --size client=1 --size x=2",
        "programs/bank.py --coordinate --with 2pc --operations 'a b.ops' --for 2.5 --clients 2 "
        "--timeout 0.25 --recovery 5.0 --data /dev/shm --evaluator reference",
    ],
)
@pytest.mark.parametrize("schedule", ["", "restart replica-0 1.2-2.0"])
def test_what_is_printed_asks_for_the_same_again(asked: str, schedule: str) -> None:
    def parsed(arguments: list[str]) -> click.Context:
        parent = click.Context(bloomish, info_name="bloomish")
        return torture_command.make_context("torture", arguments, parent)

    context = parsed([*shlex.split(asked), "--runs", "3", "--seed", "5", "--format", "json"])
    with context.scope():
        program, verb, *arguments = shlex.split(reproduce_command(7, schedule))
    assert (program, verb) == ("bloomish", "torture")
    same = {"seed": 7, "schedule": schedule, "runs": 1, "form": "text"}
    assert parsed(arguments).params == context.params | same


@pytest.mark.slow
def test_an_answer_that_the_model_does_not_have_keeps_the_history(tmp_path: Path) -> None:
    operations = tmp_path / "odd.ops"
    operations.write_text("model: text\nappend: write(id, key, value) -> written(id) = 7\n")
    status, said = command(
        f"{ONE_PLACE}:durable", "--operations", str(operations), "--for", "1", "--faults", "none",
        "--histories", str(tmp_path),
    )  # fmt: skip
    assert status == 1, said
    assert "history of the text, lines " in said
    assert "append of a text cannot have the value" in said
    assert (tmp_path / "1-nodes-seed-0-text.jsonl").exists()


@pytest.mark.slow
def test_an_operation_that_is_never_answered_is_not_tested(tmp_path: Path) -> None:
    operations = tmp_path / "half.ops"
    operations.write_text(
        "model: register\nfirst: write\n"
        "write: write(id, key, value) -> written(id)\n"
        "read: read(id, key) -> found(-1, answer)\n"
    )
    status, said = command(
        f"{ONE_PLACE}:durable", "--operations", str(operations), "--for", "2", "--faults", "none",
        "--timeout", "0.1",
    )  # fmt: skip
    assert status == 3, said
    assert "NOT TESTED: read of register" in said


def test_operations_are_needed() -> None:
    status, said = command("bloomish.programs.chat")
    assert status == 2
    assert "--operations FILE is needed: there is none of" in said


# ----------------------------------------------------------------- the campaign


@pytest.mark.campaign
@pytest.mark.parametrize("replicas", [3, 5])
def test_five_runs_of_ten_seconds(replicas: int, tmp_path: Path) -> None:
    what = settings(MULTIPAXOS, STORE_OPERATIONS, tmp_path, replica=replicas, client=2)
    for seed in range(5):
        outcome = run(replace(what, seconds=10.0), seed)
        assert outcome.status == 0, told(outcome)
