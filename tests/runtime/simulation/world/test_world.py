"""The simulated world: equal seeds give equal runs, faults do what they say, failures shrink."""

import json
import os
import shlex
import subprocess
import sys
from pathlib import Path

import pytest

from bloomish.cli.main import run
from bloomish.ir.errors import BloomishError
from bloomish.runtime.simulation.random.delta_debugging import shrink_failing_input
from bloomish.runtime.simulation.random.fault_rates import (
    PRESETS,
    FaultRates,
    draw_faults,
    parse_rates,
)
from bloomish.runtime.simulation.random.seeded_run import SimulationSettings, run_seed
from bloomish.runtime.simulation.world.fault_schedule import (
    SECOND,
    FaultSchedule,
    format_schedule,
    parse_schedule,
)
from bloomish.runtime.simulation.world.simulated_cluster import SimulatedCluster, load_cluster
from bloomish.runtime.simulation.world.trace_recorder import TraceRecorder
from bloomish.runtime.simulation.world.workload import Insert
from bloomish.runtime.simulation.world.world import World
from bloomish.runtime.trace import trace

PLANTED = Path(__file__).parents[1] / "planted.py"
PROGRAMS = Path(__file__).parents[4] / "programs"


def planted(name: str) -> SimulatedCluster:
    return load_cluster(f"{PLANTED}:{name}")


def world(name: str, faults: str = "", seed: int = 0) -> World:
    cluster = planted(name)
    return World(cluster, seed, planned=parse_schedule(faults, cluster.nodes))


# ------------------------------------------------------------------ determinism


def test_a_schedule_replays_its_run() -> None:
    settings = SimulationSettings(planted("patient"), PRESETS["all"])
    for seed in range(8):
        first = run_seed(settings, seed)
        assert run_seed(settings, seed).trace_hash == first.trace_hash
        again = run_seed(
            settings, seed, parse_schedule(format_schedule(first.schedule), settings.cluster.nodes)
        )
        assert again.trace_hash == first.trace_hash
    assert run_seed(settings, 1).trace_hash != run_seed(settings, 2).trace_hash


@pytest.mark.slow
@pytest.mark.parametrize("evaluator", ["auto", "reference"])
def test_the_trace_hash_does_not_depend_on_the_hash_seed(evaluator: str) -> None:
    command = [sys.executable, "-m", "bloomish", "sim", str(PROGRAMS / "quorum.py"), "--seed", "3"]
    command += ["--faults", "all", "--format", "json", "--evaluator", evaluator]
    hashes = set()
    for seed in ("0", "1", "77"):
        done = subprocess.run(
            command,
            env={**os.environ, "PYTHONHASHSEED": seed},
            capture_output=True,
            check=False,
            text=True,
        )
        hashes.add(json.loads(done.stdout)["trace_hash"])
    assert len(hashes) == 1


def test_both_evaluators_take_the_same_run() -> None:
    cluster = load_cluster(str(PROGRAMS / "quorum.py"))
    rates = PRESETS["default"]
    one, other = (
        run_seed(SimulationSettings(cluster, rates, evaluator=which), 5)
        for which in ("auto", "reference")
    )
    assert one.trace_hash == other.trace_hash


def test_faults_are_text_and_back() -> None:
    nodes = ("a", "b", "c-0")
    for seed in range(20):
        faults = tuple(draw_faults(PRESETS["all"], nodes, 5 * SECOND, seed))
        assert parse_schedule(format_schedule(faults), nodes) == faults
    text = "drop a>b#3; duplicate a>b#3 +0.2; delay a>b#4 +1.5; split b>a#1"
    assert format_schedule(parse_schedule(text, nodes)) == text


@pytest.mark.parametrize(
    ("text", "message"),
    [
        ("drop a>b", "is not a fault"),
        ("crash x 1.0", "no node x"),
        ("pause a 1", "is not a fault"),
        ("pause a 2-1", "ends before it begins"),
        ("partition a|b 2-1", "ends before it begins"),
    ],
)
def test_wrong_faults(text: str, message: str) -> None:
    with pytest.raises(BloomishError, match=message):
        parse_schedule(text, ("a", "b"))


@pytest.mark.parametrize("text", ["loss", "loss=2", "crash=0.5", "rain=1", "loss=x"])
def test_wrong_rates(text: str) -> None:
    with pytest.raises(BloomishError):
        parse_rates(text)


def test_later_rates_change_earlier_ones() -> None:
    assert parse_rates("network,loss=0.5").loss == 0.5
    assert parse_rates("loss=0.5,none") == FaultRates()


# ----------------------------------------------------------------------- faults


def asked(faults: str, until: float = 1.0) -> World:
    made = world("hasty", faults)
    made.insert("client-0", "want", [(7,)])
    made.run(int(until * SECOND))
    return made


def test_without_faults_messages_arrive() -> None:
    made = asked("")
    assert made.rows("server-0", "seen") == [(7,)] and made.rows("client-0", "done") == [(7,)]
    assert made.now == SECOND


@pytest.mark.slow
def test_drop_duplicate_delay() -> None:
    assert asked("drop client-0>server-0#1").rows("server-0", "seen") == []
    assert asked("duplicate client-0>server-0#1 +0.1").messages == 3
    late = "delay client-0>server-0#1 +0.5"
    assert asked(late, 0.4).rows("server-0", "seen") == []
    assert asked(late, 0.6).rows("server-0", "seen") == [(7,)]


def test_a_node_repeats_what_it_tells_itself() -> None:
    """As real nodes do. A rule may have ignored the row when it first came."""
    made = world("door")
    made.insert("door-0", "knock", [(1,)])
    made.run(SECOND)
    made.insert("door-0", "unlock", [(1,)])
    made.run(5 * SECOND)
    assert made.rows("door-0", "inside") == [(1,)]


def test_partitions_cut_one_way_or_both() -> None:
    both = asked("partition client-0|server-0 0-0.5")
    assert both.rows("server-0", "seen") == [] and both.lost == 1
    back = asked("oneway server-0>client-0 0-0.5")
    assert back.rows("server-0", "seen") == [(7,)] and back.rows("client-0", "done") == []


def test_a_paused_node_takes_what_came_when_it_goes_on() -> None:
    faults = "pause server-0 0-0.5"
    assert asked(faults, 0.4).rows("server-0", "seen") == []
    assert asked(faults, 0.6).rows("server-0", "seen") == [(7,)]


def test_a_node_that_is_paused_before_its_tick_does_nothing() -> None:
    made = world("hasty", "pause client-0 0.100001-0.5")
    made.run(SECOND // 10)
    made.insert("client-0", "want", [(7,)])
    made.run(4 * SECOND // 10)
    assert made.messages == 0
    made.run(SECOND)
    assert made.rows("client-0", "done") == [(7,)]


def test_what_waits_for_a_paused_node_is_lost_if_it_crashes() -> None:
    faults = "pause server-0 0-0.5; restart server-0 0.2-0.3; pause server-0 0.6-0.7"
    assert asked(faults).rows("server-0", "seen") == []


def test_a_node_that_has_restarted_is_not_paused_any_more() -> None:
    made = world("patient", "pause server-0 0-9; restart server-0 0.1-0.2")
    made.insert("client-0", "want", [(7,)])
    made.run(2 * SECOND)
    assert made.rows("client-0", "done") == [(7,)]


def test_a_partition_also_stops_messages_on_their_way() -> None:
    faults = "delay client-0>server-0#1 +0.2; partition client-0|server-0 0.1-0.5"
    assert asked(faults).rows("server-0", "seen") == []


def test_a_crash_leaves_durable_tables_and_a_lost_disk_nothing() -> None:
    for fault, left in (("restart", [(7,)]), ("losedisk", [])):
        made = world("patient", f"drop client-0>server-0#1; {fault} client-0 0.05-0.2")
        made.insert("client-0", "want", [(7,)])
        made.run(SECOND)
        assert made.rows("client-0", "open") == left
        assert made.rows("client-0", "done") == left


def test_a_crash_for_good_stays() -> None:
    made = world("patient", "crash server-0 0.0001")
    made.insert("client-0", "want", [(7,)])
    made.run(SECOND)
    made.heal()
    made.run(2 * SECOND)
    assert not made.nodes["server-0"].up and made.rows("client-0", "done") == []


def test_clocks_are_skewed_and_jump() -> None:
    made = world("lease", "skew holder-0 +3; jump holder-0 0.5 -10")
    actor = made.nodes["holder-0"]
    assert actor.clock(0) == 1_700_000_003.0
    made.run(SECOND)
    assert actor.clock(0) == 1_699_999_993.0


def test_healing_ends_partitions_and_brings_nodes_back() -> None:
    made = world("patient", "partition client-0|server-0 0-9; restart server-0 0.1-9")
    made.insert("client-0", "want", [(7,)])
    made.run(SECOND)
    assert made.rows("client-0", "done") == []
    made.heal()
    made.run(5 * SECOND)
    assert made.rows("client-0", "done") == [(7,)]


def test_dedalus_nodes_tick_at_every_step() -> None:
    cluster = load_cluster(
        str(PROGRAMS / "dedalus" / "broadcast_acknowledged.ded"), ("a", "b", "c")
    )
    made = World(cluster)
    made.run(6 * SECOND)
    assert made.ticks == 18
    assert [made.rows(node, "log") for node in "abc"] == [[(n, "hello")] for n in "abc"]


def test_a_dedalus_node_runs_the_rules_that_are_located_at_it(tmp_path: Path) -> None:
    program = tmp_path / "located.ded"
    program.write_text(
        'peer("a", "b")@1; peer("b", "a")@1; limit(3)@1;'
        "elsewhere(Other, Node) :- peer(Node, Other);"  # a row that names another node
        "wrong(Node) :- elsewhere(Node, _);"
        "right(Node, Other) :- peer(Node, Other);"
        'only_a(X) :- peer("a", X);'
        "everywhere(Node, N) :- peer(Node, _), limit(N);"
    )
    recorder = TraceRecorder()
    made = World(load_cluster(str(program)), recorder=recorder)
    made.run(SECOND)
    (_, of_a, _of_b) = recorder.records
    assert isinstance(of_a, trace.TickRecord) and of_a.added["right"] == [("a", "b")]
    held = {name: [made.rows(node, name) for node in "ab"] for name in
            ("elsewhere", "wrong", "right", "only_a", "everywhere")}  # fmt: skip
    assert held == {
        "elsewhere": [[("b", "a")], [("a", "b")]],
        "wrong": [[], []],
        "right": [[("a", "b")], [("b", "a")]],
        "only_a": [[("b",)], []],
        "everywhere": [[("a", 3)], [("b", 3)]],
    }


# ----------------------------------------------------------------- what is found


def first_violation(
    name: str, faults: str, inserts: list[Insert], seeds: int = 200
) -> FaultSchedule:
    settings = SimulationSettings(planted(name), parse_rates(faults), inserts=inserts)
    results = (run_seed(settings, seed) for seed in range(seeds))
    last = next((one for one in results if one.violations), None)
    assert last is not None, f"no violation of {name} in {seeds} seeds"

    def fails(candidate: object) -> bool:
        return bool(run_seed(settings, last.seed, tuple(candidate)).violations)  # type: ignore[arg-type]

    return tuple(shrink_failing_input(last.schedule, fails))


WANT = [Insert(1, "client-0", "want", ((1,),))]
STAND = [Insert(n, f"candidate-{n}", "stand", ((1,),)) for n in (0, 1)]


def test_a_missing_retransmission_is_found_and_shrunk_to_one_loss() -> None:
    schedule = first_violation("hasty", "loss=0.2", WANT)
    assert len(schedule) == 1 and str(schedule[0]).startswith("drop ")


def test_a_volatile_promise_is_found_and_shrunk_to_one_restart() -> None:
    schedule = first_violation("forgetful", "default,restart=3", STAND)
    assert any(str(fault).startswith("restart voter-0") for fault in schedule)
    assert len(schedule) <= 3


def test_a_clock_set_back_is_found() -> None:
    inserts = [Insert(0, "holder-0", "grant", ((1,),))]
    inserts += [Insert(n * SECOND // 2, "holder-0", "check", ((1,),)) for n in range(1, 10)]
    schedule = first_violation("lease", "jump=2", inserts)
    assert [fault.kind for fault in schedule] == ["jump"]


@pytest.mark.slow
def test_the_repaired_programs_hold() -> None:
    for name, faults, inserts in (
        ("patient", "all,crash=0,losedisk=0", WANT),
        ("durable", "default,restart=3", STAND),
        ("lease", "network,restart=1,pause=1", [Insert(0, "holder-0", "grant", ((1,),))]),
    ):
        settings = SimulationSettings(planted(name), parse_rates(faults), inserts=inserts)
        assert not any(run_seed(settings, seed).violations for seed in range(40))


def test_shrinking_leaves_what_is_needed() -> None:
    found = shrink_failing_input(list(range(30)), lambda some: {3, 17, 28} <= set(some))
    assert found == [3, 17, 28]
    assert shrink_failing_input([1, 2, 3], lambda some: True) == []


# ----------------------------------------------------------------- command line


def test_the_command_finds_shrinks_and_replays(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    target = f"{PLANTED}:hasty"
    record = tmp_path / "run.jsonl"
    arguments = [
        "sim",
        "--no-coordinate",
        target,
        "--faults",
        "loss=0.3",
        "--rows",
        "1",
        "--format",
        "json",
    ]
    assert run([*arguments, "--trace", str(record)]) == 1
    report = json.loads(capsys.readouterr().out)
    assert report["violations"] and len(report["schedule"]) >= 1
    replay = report["replay"]
    assert replay.startswith("bloomish sim ") and "--schedule" in replay
    assert run([*shlex.split(replay)[1:], "--format", "json"]) == 1
    again = json.loads(capsys.readouterr().out)
    assert again["trace_hash"] == report["trace_hash"]
    with record.open() as lines:
        records = list(trace.read(lines))
    assert isinstance(records[0], trace.RunRecord) and records[0].source == "simulator"
    assert any(isinstance(one, trace.EventRecord) and one.what == "lost" for one in records)


def test_the_command_is_quiet_about_what_holds(capsys: pytest.CaptureFixture[str]) -> None:
    target = f"{Path(__file__).parents[1] / 'untried.py'}:Tested"
    assert run(["sim", "--no-coordinate", target, "--seeds", "5"]) == 0
    assert "no property was violated" in capsys.readouterr().out


def test_the_command_counts_rejected_rows(capsys: pytest.CaptureFixture[str]) -> None:
    program = PLANTED.parents[1] / "node" / "failing.py"
    assert run(["sim", "--no-coordinate", f"{program}:Failing", "--seeds", "3"]) == 3
    output = capsys.readouterr().out
    assert "rejected because their ticks failed, for example:" in output and "failing.py:" in output


def test_wrong_input_is_status_2(capsys: pytest.CaptureFixture[str]) -> None:
    assert run(["sim", str(PROGRAMS / "quorum.py"), "--faults", "rain=1"]) == 2
    assert run(["sim", str(PROGRAMS / "dedalus" / "timeouts.ded")]) == 2
    assert "--nodes a,b,c" in capsys.readouterr().err


def test_nodes_of_dedalus_programs_are_where_their_facts_are(
    capsys: pytest.CaptureFixture[str],
) -> None:
    path = str(PROGRAMS / "dedalus" / "broadcast_naive.ded")
    assert (
        run(["sim", "--no-coordinate", path, "--seeds", "2", "--for", "30", "--format", "json"])
        == 0
    )
    assert json.loads(capsys.readouterr().out)["nodes"] == ["a", "b", "c"]
