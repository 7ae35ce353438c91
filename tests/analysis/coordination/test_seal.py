"""The insertion of seals: who waits for whom, at which price, and that there is one outcome.

`BLOOMISH_UPDATE_GOLDEN=1 pytest tests/analysis/coordination/test_seal.py` writes the plans again.
Read the difference before you commit it.
"""

import os
import random
from collections.abc import Callable, Iterator
from dataclasses import replace
from pathlib import Path

import pytest

from bloomish import (
    Address,
    Cluster,
    Program,
    _,
    channel,
    check,
    const,
    coordinate,
    count,
    input,
    notin,
    output,
    roster,
    scratch,
    table,
    variables,
)
from bloomish.analysis.coordinate import Coordinated
from bloomish.analysis.coordination.seal import seal_rewriting as seal_splice
from bloomish.analysis.load_with_coordination import load_target
from bloomish.cli.show import as_source_text
from bloomish.ir.json import from_json, to_json
from bloomish.runtime.evaluate.evaluator import Row
from bloomish.runtime.simulation.explore.explorer import explore
from bloomish.runtime.simulation.explore.final_states import outcomes
from bloomish.runtime.simulation.explore.state_space import ExplorationLimits, StateSpace
from bloomish.runtime.simulation.random.fault_rates import draw_faults
from bloomish.runtime.simulation.random.seeded_run import FAULTY_TIME
from bloomish.runtime.simulation.world.fault_schedule import SECOND
from bloomish.runtime.simulation.world.simulated_cluster import (
    SimulatedCluster,
    cluster_of_target,
    load_cluster,
)
from bloomish.runtime.simulation.world.workload import overlapping_inserts
from bloomish.runtime.simulation.world.world import World
from bloomish.targets.program_loading import Target
from bloomish.targets.target_spec import TargetSpec
from tests.analysis.coordination.sample import sampled, settling
from tests.programs.campaigns import FAULTS
from tests.programs.micro import asking

ROOT = Path(__file__).parents[3]
GOLDEN = ROOT / "tests" / "golden" / "seal"
MICRO = "tests/programs/micro/asking.py"
WORD_COUNT = "bloomish.programs.word_count"
job, phase, to, x = variables("job phase to x")


@pytest.fixture(autouse=True)
def at_the_root(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(ROOT)


def sealed(name: str) -> Coordinated:
    return coordinate(f"{MICRO}:{name}", "seal")


def stage_with_seals(target: str) -> SimulatedCluster:
    return cluster_of_target(load_target(TargetSpec(target, coordinate=True, mechanism="seal")))


def explored(cluster: SimulatedCluster, **limits: int) -> StateSpace:
    return explore(
        cluster, overlapping_inserts(cluster, 1), ExplorationLimits(**{"states": 40_000, **limits})
    )  # type: ignore[arg-type]


# ----------------------------------------------------------------------------- plans


def plan_text(made: Coordinated) -> Iterator[str]:
    for one in made.plan.insertions:
        yield f"{one.mechanism} at {one.role}: {one.what}"
        yield f"    settles {', '.join(one.rules)}; cut at {', '.join(one.entries)}"
        yield f"    gate ({', '.join(one.gate)})"
        yield f"    {one.price.messages:g} messages: {one.price.formula}"
        yield f"    {one.price.round_trips:g} round trips; {one.price.stops}"
        yield f"    inserts {len(one.inserted)} rules"
    for refusal in made.plan.refusals:
        yield f"refused {refusal.rule}: {refusal.why}"


@pytest.mark.slow
@pytest.mark.parametrize("name", [*asking.SEALED, *asking.ROUNDS, *asking.REFUSED])
def test_the_plan(name: str) -> None:
    made = sealed(name)
    text = "\n".join(plan_text(made)) + "\n"
    expected = GOLDEN / f"{name}.txt"
    if os.environ.get("BLOOMISH_UPDATE_GOLDEN"):
        expected.parent.mkdir(exist_ok=True)
        expected.write_text(text)
    assert text == expected.read_text()
    assert made.before.status == 1
    assert made.after.status == (name in asking.REFUSED)


def test_every_plan_has_its_program() -> None:
    assert {p.stem for p in GOLDEN.glob("*.txt")} == {
        *asking.SEALED,
        *asking.ROUNDS,
        *asking.REFUSED,
    }


@pytest.mark.slow
def test_of_a_channel_on_which_nobody_sends_nobody_can_say_that_it_ends() -> None:
    from tests.programs.micro import unsettled

    for program, rule in (
        (unsettled.M3, "jilted_1"),
        (unsettled.M5, "report_1"),
        (unsettled.M7, "single_1"),
        (unsettled.M16, "absent_1"),
        (unsettled.M21, "cached_1"),
        (unsettled.M26, "report_1"),
    ):
        (refusal,) = coordinate(program, "seal").plan.refusals
        assert refusal.rule == rule
        assert "put the program into a Cluster together with its senders" in refusal.why


def test_what_is_no_question_for_all_is_refused() -> None:
    from tests.programs.micro import racing

    for program, why in (
        (racing.M9, "which comes first"),
        (racing.M13, "which comes last"),
        (racing.M17, "which of rivals comes first"),
        (racing.M20, "a clock or timer decides"),
        (racing.M41timeout, "a clock or timer decides"),
    ):
        (refusal,) = coordinate(program, "seal").plan.refusals
        assert why in refusal.why


@pytest.mark.slow
def test_a_view_cannot_wait_for_an_end_if_another_rule_acts_on_it() -> None:
    class Acting(asking.Items):
        passing = scratch(id=int)
        total = output(n=int)
        noted = table(id=int)

        passing(x) <= asking.Items.item(_, x)
        total(count(x)) <= passing(x)
        noted(x) < +passing(x)

    (refusal,) = coordinate(Cluster(taker=Acting, giver=asking.Giver), "seal").plan.refusals
    assert "`noted_1` acts on passing as it passes" in refusal.why


@pytest.mark.slow
def test_a_stream_ends_in_the_parts_on_which_all_questions_of_a_rule_agree() -> None:
    class Pairs(asking.Wedding):
        couple = const(ceremony=int, who=str, other=str)
        said = table(ceremony=int, who=str)
        silent = table(ceremony=int)

        couple <= [(1, "x", "y")]
        said(job, x) <= asking.Wedding.i_do(_, job, x)
        silent(job) <= couple(job, x, to) & notin(said(job, x)) & notin(said(job, to))

    (insertion,) = coordinate(Cluster(registrar=Pairs, guest=asking.Guest), "seal").plan.insertions
    assert insertion.gate == ("ceremony",)


def test_a_sender_whose_rows_depend_on_the_schedule_cannot_say_that_it_has_finished() -> None:
    class Joining(asking.Items):
        takers = roster("taker")
        give = input(id=int)
        allow = input(id=int)

        asking.Items.item(to, x) < ~give(x) & allow(x) & takers(to)

    class Counting(asking.Items):
        total = output(n=int, final=True)

        total(count(x)) <= asking.Items.item(_, x)

    (refusal,) = coordinate(Cluster(taker=Counting, giver=Joining), "seal").plan.refusals
    assert refusal.why.endswith("the result of `item_1` may miss rows that come later")


def test_the_price_is_a_manifest_and_its_acknowledgement() -> None:
    (insertion,) = settling(coordinate("bloomish.programs.cart:disorderly", "seal"))
    assert insertion.price.messages == 2 * 3 * 3
    assert insertion.gate == ("session",)
    assert insertion.rules == ("receipt_1",)


# ------------------------------------------------------------------------ outcomes

SAYS: dict[str, dict[tuple[str, str], list[Row]]] = {
    "counted": {("taker-0", "reports"): [(2,)]},
    "single": {("taker-0", "single"): []},
    "absent": {("taker-0", "absent"): []},
    "cached": {("taker-0", "cached"): [(1, 1)], ("taker-1", "cached"): [(2, 1)]},
    "passing": {("taker-0", "total"): [(2,)]},
    "live": {("taker-0", "reports"): []},
    "local": {("taker-0", "total"): [(1, 1)], ("taker-1", "total"): [(1, 1)]},
    "combined": {("taker-0", "total"): [(1, 2)]},
    "relayed": {("end-0", "total"): [(2,)]},
    "finishing": {("taker-0", "single"): []},
    "ranked": {("announcer-0", "largest"): [(2,)], ("announcer-0", "without_votes"): []},
    "informed": {("voter-0", "valid"): [(1,)], ("voter-1", "valid"): [(1,)]},
}


@pytest.mark.slow(quick=1)
@pytest.mark.parametrize("name", sampled(asking.SEALED, 4))
def test_all_schedules_end_alike(name: str) -> None:
    space = explored(stage_with_seals(f"{MICRO}:{name}"))
    assert not space.bounded
    assert not space.violations
    (outcome,) = outcomes(space)
    held = {(node, collection): list(rows) for node, collection, rows in outcome.content}
    for place, rows in SAYS.get(name, {}).items():
        assert held.get(place, []) == rows


class Addressed(asking.Items):
    """Needs the address in a message, too."""

    total = output(to=Address, n=int)

    total(to, count(x)) <= asking.Items.item(to, x)


class Twice(asking.Items):
    """Asks about the answer to another question."""

    total = scratch(n=int)
    several = table(text=str)

    total(count(x)) <= asking.Items.item(_, x)
    several("yes") <= asking.Items.item(_, x) & notin(total(1))


class ToBoth(asking.Giver):
    """Sends the same to a second role."""

    others = roster("other")

    asking.Items.item(to, x) < ~asking.Giver.give(x) & others(to)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("cluster", "ends"),
    [
        (Cluster(taker=Addressed, giver=asking.Giver), {("taker-0", (("taker-0", 1),))}),
        (Cluster(taker=Twice, giver=asking.Giver), set()),
        (
            Cluster(taker=asking.Passing, other=asking.Passing, giver=ToBoth),
            {("taker-0", ((1,),)), ("other-0", ((1,),))},
        ),
    ],
)
def test_each_question_is_answered_when_all_is_there(
    cluster: Cluster, ends: set[tuple[str, tuple[Row, ...]]]
) -> None:
    """One row is sent."""
    made = coordinate(cluster, "seal")
    assert made.after.status == 0
    space = explored(cluster_of_target(Target(TargetSpec("asking"), (), made.deployed)))
    (outcome,) = outcomes(space)
    shown = {(node, rows) for node, name, rows in outcome.content if name in ("total", "several")}
    assert shown == ends


class Work(Program):
    done = channel(to=Address, job=int, id=int)


class Worker(Work):
    bosses = roster("boss")
    finish = input(job=int, id=int)

    Work.done(to, job, x) < ~finish(job, x) & bosses(to)


class Boss(Work):
    """Counts the results of each job."""

    of_job = output(job=int, n=int)

    of_job(job, count(x)) <= Work.done(_, job, x)


class Owner(Boss):
    """Also counts all of them."""

    total = output(n=int)

    total(count(x)) <= Work.done(_, _, x)


@pytest.mark.parametrize(("boss", "parts"), [(Boss, ("job",)), (Owner, ())])
def test_a_stream_ends_in_parts_if_all_questions_are_about_parts(
    boss: type[Program], parts: tuple[str, ...]
) -> None:
    made = coordinate(Cluster(boss=boss, worker=Worker), "seal")
    assert made.after.status == 0
    assert [one.gate for one in made.plan.insertions] == [parts]


class Phases(Program):
    """The phases of jobs.  The two channels have their columns in another order."""

    todo = channel(to=Address, job=int, phase=int, id=int)
    done = channel(to=Address, phase=int, job=int, id=int)


class Planner(Phases):
    """Says when all tasks of a phase are done."""

    workers = roster("worker")
    plan = input(job=int, phase=int, id=int)
    tasks = table(job=int, phase=int, id=int, durable=True)
    finished = table(job=int, phase=int, id=int, durable=True)
    finishes = output(job=int, phase=int, n=int, final=True)

    tasks(job, phase, x) <= plan(job, phase, x)
    Phases.todo(to, job, phase, x) < ~tasks(job, phase, x) & workers(to)
    finished(job, phase, x) <= Phases.done(_, phase, job, x)
    finishes(job, phase, count(x)) <= finished(job, phase, x)


class PhaseWorker(Phases):
    planners = roster("planner")

    Phases.done(to, phase, job, x) < ~Phases.todo(_, job, phase, x) & planners(to)


class Counting(Phases):
    """Reports only how many tasks there were."""

    planners = roster("planner")
    todos = table(job=int, phase=int, id=int, durable=True)

    todos(job, phase, x) <= Phases.todo(_, job, phase, x)
    Phases.done(to, phase, job, count(x)) < ~todos(job, phase, x) & planners(to)


@pytest.mark.slow
@pytest.mark.parametrize(("worker", "finished"), [(PhaseWorker, 2), (Counting, 1)])
def test_a_part_ends_after_the_same_part_of_what_it_is_made_of(
    worker: type[Program], finished: int
) -> None:
    made = coordinate(Cluster(planner=Planner, worker=worker), "seal")
    assert made.after.status == 0
    assert all({*one.gate} == {"job", "phase"} for one in made.plan.insertions)
    world = World(cluster_of_target(Target(TargetSpec("phases"), (), made.deployed)), 1)
    world.insert("planner-0", "plan", [(1, 2, 1), (1, 2, 2), (2, 1, 1)])
    world.run(SECOND)
    world.insert("planner-0", "seal.end", [(1, 2)])
    world.run(world.now + SECOND)
    assert world.outputs("planner-0", "finishes") == [(1, 2, finished)]


@pytest.mark.slow(quick=2)
@pytest.mark.parametrize("name", ["counted", "single", "passing", "cached", "combined"])
def test_without_the_seal_they_do_not(name: str) -> None:
    assert len(outcomes(explored(load_cluster(f"{MICRO}:{name}")))) > 1


FEW = [name for name in asking.SEALED if name not in ("live", "relayed")]


@pytest.mark.slow(quick=1)
@pytest.mark.parametrize("name", sampled(FEW, 4))
def test_nor_does_a_crash_matter(name: str) -> None:
    """Durable tables are enough.

    In `live`, rows without a seal are lost with their node, as before the insertion. `relayed`
    would take too long.
    """
    space = explored(stage_with_seals(f"{MICRO}:{name}"), crashes=1, duplicates=0)
    assert not space.bounded
    assert not space.violations
    assert len(outcomes(space)) == 1


@pytest.mark.slow
@pytest.mark.parametrize(
    "name", sampled(["marriage", "combined", "relayed", "local", "finishing"], 4, "marriage".__eq__)
)
def test_the_result_is_a_program(name: str, tmp_path: Path) -> None:
    made = sealed(name)
    path = tmp_path / "sealed.py"
    path.write_text(as_source_text(made.deployed.deployment))
    again = check(str(path))
    assert again.status == 0
    cluster = load_cluster(str(path))
    assert len(outcomes(explored(cluster))) == 1
    roles = {role.name: role.program for role in made.deployed.deployment.roles}
    for member in cluster.members:
        mine = roles[member.node.rpartition("-")[0]]
        assert {c.name for c in member.program.collections} == {c.name for c in mine.collections}
        assert len(member.program.rules) == len(mine.rules)


@pytest.mark.slow
def test_the_deployment_survives_as_data() -> None:
    deployment = sealed("combined").deployed.deployment

    assert to_json(from_json(to_json(deployment))) == to_json(deployment)


@pytest.mark.slow
def test_inserted_rules_say_where_they_are_from() -> None:
    made = sealed("marriage")
    (insertion,) = made.plan.insertions
    rules = {r.name: r for role in made.deployed.deployment.roles for r in role.program.rules}
    assert {rules[name].origin for name in insertion.inserted} == {"coordination: seal"}
    assert "seal_i_do.manifest_1" in insertion.inserted


# ----------------------------------------------------------------- a seal that says too little


MUTANTS = {
    "a manifest taken for all rows": (
        "expected(producer, part, count_) & had(producer, part, count_)",
        "expected(producer, part, _)",
    ),
    "one producer for all": (
        "complete(part) <= expected(_, part, _) & notin(awaited(part))",
        "complete(part) <= expected(_, part, _) & whole(_, part)",
    ),
    "rows after the end": (
        "sent(consumer, part, row) <= send(consumer, part, row) & notin(ended(part))",
        "sent(consumer, part, row) <= send(consumer, part, row)",
    ),
    "a manifest before the end": (
        "ended(part) & counted(consumer, part, count_) & consumers(consumer)",
        "counted(consumer, part, count_) & consumers(consumer)",
    ),
    "what was received forgotten": (
        "kept = table(producer=Address, part=Any, row=Any, durable=True)\n    expected",
        "kept = table(producer=Address, part=Any, row=Any)\n    expected",
    ),
    "never sent again": (
        "Sealing.missing(_, consumer, part) & sent(consumer, part, row)\n",
        "Sealing.missing(_, consumer, part) & sent(consumer, part, row) & notin(ended(part))\n",
    ),
}


@pytest.mark.slow
@pytest.mark.sample("one producer for all")
@pytest.mark.parametrize("mutant", MUTANTS)
def test_a_planted_bug_is_found(
    mutant: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    text = (ROOT / "programs" / "protocols" / "sealing.py").read_text()
    right, wrong = MUTANTS[mutant]
    assert right in text
    path = tmp_path / "sealing_with_a_bug.py"
    path.write_text(text.replace(right, wrong))
    monkeypatch.setattr(seal_splice, "MODULE", str(path))
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path))  # what is remembered has no bug
    assert any(_goes_wrong(seed) for seed in range(40))


def _goes_wrong(seed: int) -> bool:
    try:
        run_word_count(seed)
    except AssertionError:
        return True
    return False


# ---------------------------------------------------------------------------------- faults

LINES = [(job, number, text) for job in "ab" for number, text in enumerate(("x y x", "y", "z x"))]
LATE = ("a", 99, "x x x")
MAPPERS = ("mapper-0", "mapper-1")
TOTALS = {(job, *one) for job in "ab" for one in (("x", 3), ("y", 2), ("z", 1))}


class Client:
    """Inserts lines at one mapper, ends the job, and inserts another line too late.

    Each step is repeated until it is stored.
    """

    def __init__(self, world: World, node: str, lines: list[Row]) -> None:
        self.world, self.node, self.lines = world, node, lines
        self.patience = random.Random(node)
        world.at(0, self.go_on)

    def go_on(self) -> None:
        world, node = self.world, self.node
        stored = {(row[1], row[3]) for row in world.rows(node, "seal_word.sent")}
        waiting = [line for line in self.lines if (line[0], line[1]) not in stored]
        jobs = {line[0] for line in LINES} - {row[0] for row in world.rows(node, "seal.over")}
        if waiting:
            world.insert(node, "line", [self.patience.choice(waiting)])
        elif jobs:
            world.insert(node, "seal.end", [(job,) for job in sorted(jobs)])
        else:
            world.insert(node, "line", [LATE])
        world.at(world.now + self.patience.randrange(SECOND // 4), self.go_on)


def run_word_count(seed: int) -> None:
    """All faults except lost disks and nodes that never come back, and then no faults."""
    cluster = stage_with_seals(WORD_COUNT)
    rates = replace(FAULTS, crash=0)
    planned = draw_faults(rates, cluster.nodes, FAULTY_TIME, seed)
    world = World(cluster, seed, rates, planned)
    for number, node in enumerate(MAPPERS):
        Client(world, node, LINES[number::2])
    world.run(FAULTY_TIME)
    world.heal()
    world.run(FAULTY_TIME + 8 * SECOND)
    shown = [row for node in cluster.nodes for row in world.outputs(node, "total")]
    assert set(shown) <= TOTALS, "a total that is wrong"
    assert set(shown) == TOTALS, "a total that never came"
    refused = {row for node in cluster.nodes for row in world.outputs(node, "seal_word.refused")}
    assert {row[3] for row in refused} == {LATE[1]}
    assert not world.violations and not world.rejected_rows


@pytest.mark.slow
def test_nothing_is_said_before_all_have_ended_and_each_job_waits_alone() -> None:
    cluster = stage_with_seals(WORD_COUNT)
    world = World(cluster, 1)

    def totals() -> set[Row]:
        return {row for node in cluster.nodes for row in world.outputs(node, "total")}

    def said(collection: str) -> int:
        return sum(len(world.rows(node, f"seal_word.{collection}")) for node in MAPPERS)

    for number, node in enumerate(MAPPERS):
        world.insert(node, "line", LINES[number::2])
    world.run(SECOND)
    assert totals() == set()
    assert said("ended") == said("known") == 0  # until then, only the rows are sent
    world.insert("mapper-0", "seal.end", [("a",), ("b",)])
    world.insert("mapper-1", "seal.end", [("b",)])
    world.run(2 * SECOND)
    assert totals() == {total for total in TOTALS if total[0] == "b"}
    world.insert("mapper-1", "seal.end", [("a",)])
    world.run(3 * SECOND)
    assert totals() == TOTALS
    # For each job, a manifest and its acknowledgement between each mapper and each reducer.
    (insertion,) = coordinate(WORD_COUNT, "seal").plan.insertions
    assert 2 * said("known") == 2 * insertion.price.messages == 16
    messages = world.messages
    world.run(60 * SECOND)
    assert world.messages == messages  # and then no more


@pytest.mark.parametrize("seed", sampled(range(12), 4))
def test_totals_are_exact_whatever_falls(seed: int) -> None:
    run_word_count(seed)


CART = "bloomish.programs.cart:disorderly"
WISHES = [("s", 1, "milk", 2), ("s", 2, "tea", 1), ("s", 3, "milk", -1), ("t", 1, "tea", 5)]
RECEIPTS = {("s", "milk", 1), ("s", "tea", 1), ("t", "tea", 5)}


class Device:
    """Repeats each wish until it is stored, and then repeats the checkout and the end."""

    def __init__(self, world: World, node: str, wishes: list[Row], pays: bool) -> None:
        self.world, self.node, self.wishes, self.pays = world, node, wishes, pays
        self.patience = random.Random(node)
        world.at(0, self.go_on)

    def go_on(self) -> None:
        world, node = self.world, self.node
        stored = {(row[1], row[2]) for row in world.rows(node, "seal_act.sent")}
        waiting = [wish for wish in self.wishes if (wish[0], wish[1]) not in stored]
        if waiting:
            world.insert(node, "do", [self.patience.choice(waiting)])
        else:
            world.insert(node, "seal.end", [("s",), ("t",)])
        if self.pays:
            world.insert(node, "pay", [("s", (1, 2, 3)), ("t", (1,))])
        world.at(world.now + self.patience.randrange(SECOND // 4), self.go_on)


def run_cart(seed: int) -> None:
    """All replicas print the same correct receipts, whoever pays and whenever."""
    cluster = stage_with_seals(CART)
    planned = draw_faults(replace(FAULTS, crash=0), cluster.nodes, FAULTY_TIME, seed)
    world = World(cluster, seed, replace(FAULTS, crash=0), planned)
    for number in range(3):
        Device(world, f"shopper-{number}", WISHES[number::3], number == seed % 3)
    world.run(FAULTY_TIME)
    world.heal()
    world.run(FAULTY_TIME + 8 * SECOND)
    for replica in ("replica-0", "replica-1", "replica-2"):
        assert set(world.outputs(replica, "receipt")) == RECEIPTS
        assert set(world.rows(replica, "receipt")) == RECEIPTS
    assert not world.violations and not world.rejected_rows


@pytest.mark.parametrize("seed", sampled(range(12), 4))
def test_receipts_are_exact_and_the_same_whatever_falls(seed: int) -> None:
    run_cart(seed)


@pytest.mark.slow
def test_a_cart_of_two_devices_has_one_receipt(tmp_path: Path) -> None:
    path = tmp_path / "small_cart.py"
    path.write_text(
        "from bloomish import Cluster\n"
        "from bloomish.programs.cart import DisorderlyCart, Shopper\n"
        "cluster = Cluster(replica=DisorderlyCart, shopper=Shopper * 2)\n"
    )
    space = explored(stage_with_seals(str(path)))
    assert not space.bounded
    (outcome,) = outcomes(space)
    assert ("replica-0", "receipt", (("session 1", "item 1", 1),)) in outcome.content


@pytest.mark.campaign
@pytest.mark.parametrize("run", [run_word_count, run_cart])
def test_many_seeds(run: Callable[[int], None], many_seeds: range) -> None:
    for seed in many_seeds:
        run(seed)
