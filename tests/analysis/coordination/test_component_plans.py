"""The components of a program are planned alone, and their plans are joined."""

import asyncio

import pytest

from bloomish import coordinate, join, simulate
from bloomish.analysis.check_pipeline import as_deployment
from bloomish.analysis.coordination.attempt.plan_in_progress import analyse_deployment
from bloomish.analysis.coordination.plan.saved_plan import SavedPlan
from bloomish.analysis.coordination.plan_application import apply_plan
from bloomish.analysis.load_with_coordination import plan_to_save
from bloomish.runtime.network.cluster_file import ClusterFile
from bloomish.runtime.node.replica.inserted_mechanisms import (
    commit_paths,
    queue_paths,
    transaction_parts,
)
from bloomish.runtime.node.replica.node_plan import load_node_program
from bloomish.runtime.store.upgrade import saved_program
from bloomish.targets.target_spec import TargetSpec
from tests.analysis.coordination.test_features_in_one_role import LOGGED, planned
from tests.analysis.streams.generator import generated
from tests.ordinary.composition import RunOfFeature, composed, feature
from tests.releases.test_stored_plans import file_for
from tests.runtime.simulation.coordinated.trials import cluster_in

pytestmark = [pytest.mark.slow, pytest.mark.timeout(600)]

SAVES, LOANS, BERTHS = "second.game_saves", "third.library_loans", "fourth.berth_holds"
CLASHING = [SAVES, LOANS, BERTHS]
"""As one program, these are refused: a log and a queue of one role both need the time."""
APP = """from bloomish import *
at, k, n, to, other = variables("at k n to other")
class Wire(Program):{wire}
class Server(Wire):{server}
class Client(Wire):
    servers = roster("server"){client}
cluster = Cluster(server=Server * 2, client=Client * 2)
"""
NODES = ["server-0", "server-1", "client-0", "client-1"]
WIRE = "\n    # = channel(to=Address, k=int, n=int)--"
SENDS = """--
    give_# = input(k=int, n=int)
    Wire.#(to, k, n) <~ give_#(k, n) & servers(to)"""
FEATURES = {
    "hold": f"""{WIRE}
    holds = table(k=Key(int), n=int, at=float, durable=True)
    assume("copies", holds)
    holds(k, n, now()) <+ Wire.#(_, k, n) & notin(holds(k, _, _))
    holds(k) <- holds(k, _, at) & (now() > at + 300){SENDS}""",
    "save": f"""{WIRE}
    saves = table(k=Key(int), n=int, at=float, durable=True)
    assume("varies", saves)
    saves(k, n, now()) <+- Wire.#(_, k, n){SENDS}""",
    "add": f"""{WIRE}
    sum_# = table(k=Key(int), n=int, durable=True)
    assume("varies", sum_#)
    sum_# <= [(0, 0)]
    sum_#(0, at + n) <+- Wire.#(_, _, n) & sum_#(0, at){SENDS}""",
    "pay": f"""{WIRE}
    cash_# = table(k=Key(int), n=int, durable=True)
    cash_# <= [(1, 5)]
    cash_#(k, at + n) <+- Wire.#(_, k, n) & cash_#(k, at) & (at + n >= 0)--
    move_# = input(to=Address, other=Address, k=int, n=int)
    assume("together", Wire.#)
    Wire.#(to, k, -n) <~ move_#(to, _, k, n)
    Wire.#(other, k, n) <~ move_#(_, other, k, n)""",
    "refund": f"""{WIRE}
    cash_pay(k, at + n) <+- Wire.#(_, k, n) & cash_pay(k, at) & (at + n >= 0)--
    undo = input(to=Address, other=Address, k=int, n=int)
    assume("together", Wire.#)
    Wire.#(to, k, n) <~ undo(to, _, k, n)
    Wire.#(other, k, -n) <~ undo(_, other, k, n)""",
}
"""The channel, the server's rules and the client's.  `hold` and `save` clash, too."""
EDITS = {
    "before the others": ("add1 save", "add2 add1 save"),
    "in another order": ("add1 save hold", "add2 save add1 hold"),
}


@pytest.mark.parametrize("seed", [58, 148])
def test_a_stream_keeps_its_watermark_although_no_rule_reads_it(seed):
    made = coordinate(cluster_in(generated(seed).text))
    mechanisms = {one.mechanism for one in made.plan.insertions}
    assert not made.runs and "watermark" in mechanisms and "seal" not in mechanisms


def words(report):
    return {verdict.collection: verdict.word for verdict in report.verdicts}


def test_a_shared_log_says_who_pays_more():
    stamped = (
        'at = table(k=Key(int), at=float, durable=True); assume("copies", at); '
        "at(k, now()) <+ b(_, k, _) & notin(at(k, _))",
        "b(x, k, v) <~ drop(k, v) & servers(x)",
    )
    (log,) = (one for one in planned(LOGGED, stamped).plan.insertions if one.has_log)
    assert log.entries == ("Wire.a", "Wire.b")
    assert log.warning.endswith("Wire.a: commands with different keys no longer share a tick")


def test_one_input_ends_the_rows_of_all_components():
    def counting(table, channel, input):
        return (
            f"{table}(k, v) <= {channel}(_, k, v); {table}s = output(k=int, v=int, final=True); "
            f"{table}s(k, count()) <= {table}(k, v)",
            f"{channel}(x, k, v) <~ {input}(k, v) & servers(x)",
        )

    made = planned(counting("seen", "a", "put"), counting("noted", "b", "drop"))
    client = next(one for one in made.deployed.deployment.roles if one.name == "client").program
    ends = {one.name for one in client.collections if one.kind == "input" and one.inserted_by}
    assert made.runs and ends and {name.partition(".")[0] for name in ends} == {"seal"}


def test_joined_plans_have_a_proof_and_can_be_saved():
    cluster = composed(CLASHING)
    made = coordinate(cluster)
    assert (made.status, made.plan.refusals) == (0, ())
    logs = [one.role for one in made.plan.insertions if one.has_log]
    assert len(logs) == len(set(logs)) > 0
    points = {point.id: point.rule for point in made.before.points}
    assert all(points[one.point] == one.rule for one in made.plan.proposals if one.point)
    whole = analyse_deployment(made.deployed).labelled_report()
    assert words(made.after) == words(whole) and len(made.after.verdicts) == len(whole.verdicts)
    written = as_deployment(cluster)
    saved = SavedPlan.from_data(plan_to_save(written, made, TargetSpec("app")).as_data())
    assert apply_plan(written, saved).deployment == made.deployed.deployment


def test_joined_plans_pass_the_oracles_of_their_features():
    @simulate(composed(CLASHING), coordinate=True, seeds=1, faults="network")
    def every(run):
        for name in CLASHING:
            feature(name).play(RunOfFeature(run, name))

    every()


def test_a_refusal_spares_the_other_components():
    counts_ticks = (
        'assume("copies", other); other(k, tick_number()) <+- b(_, k, _)',
        "b(x, k, v) <~ drop(k, v) & servers(x)",
    )
    made = planned(LOGGED, counts_ticks)
    assert not made.runs and [refusal.rule for refusal in made.plan.refusals] == ["other_1"]
    assert [one.entries for one in made.plan.insertions if one.has_log] == [("Wire.a",)]


def stored_and_edited(folder, before, after, node="server-0"):
    """Let a node store the plan for some features.  Return its rules, and those after an edit."""

    def written(names):
        (place := folder / names.replace(" ", "_")).mkdir()
        bodies = [FEATURES[name.rstrip("12")].replace("#", name) for name in names.split()]
        wire, server, client = map("".join, zip(*(one.split("--") for one in bodies), strict=True))
        return file_for(APP.format(wire=wire, server=server, client=client), NODES, place)

    async def start():
        async with join(written(before), name=node, data=folder):
            pass

    asyncio.run(start())
    _, version = load_node_program(ClusterFile.read(written(after)), node, folder)
    return saved_program(folder / f"{node}.sqlite"), version.program


@pytest.mark.sample("before the others")
@pytest.mark.parametrize("edit", EDITS)
def test_a_command_stays_in_its_queue_when_features_are_added(edit, tmp_path):
    before, after = EDITS[edit]
    stored, edited = map(queue_paths, stored_and_edited(tmp_path, before, after))
    assert len(stored) == 2 and len({*stored.values()}) == 2
    assert edited.items() >= stored.items()


@pytest.mark.usefixtures("starts_with_gaps")
@pytest.mark.parametrize("node", ["client-0", "server-0"])
def test_a_node_does_without_a_removed_transaction(node, tmp_path):
    stored, edited = stored_and_edited(tmp_path, "add1 add2 pay refund", "add2 add1 pay", node)
    assert transaction_parts([stored]) == {"Wire.pay", "Wire.refund"}
    assert transaction_parts([edited]) == {"Wire.pay"}
    assert queue_paths(edited) == queue_paths(stored)


@pytest.mark.usefixtures("starts_with_gaps")
def test_a_part_stays_in_its_commit_when_features_change_places(tmp_path):
    stored, edited = map(commit_paths, stored_and_edited(tmp_path, "pay1 pay2", "pay2 pay1"))
    assert stored == edited == {"Wire.pay1": "commit_pay1", "Wire.pay2": "commit_pay2"}


@pytest.mark.usefixtures("starts_with_gaps")
@pytest.mark.parametrize(
    ("before", "after", "paths"),
    [
        ("pay2", "pay1 pay2", {"Wire.pay1": "commit_pay1", "Wire.pay2": "commit"}),
        ("pay1 pay2", "pay2", {"Wire.pay2": "commit_pay2"}),
    ],
    ids=["added", "removed"],
)
def test_a_stored_commit_keeps_its_name_beside_another_one(before, after, paths, tmp_path):
    assert commit_paths(stored_and_edited(tmp_path, before, after)[1]) == paths


def test_a_new_queue_has_the_name_of_its_channel_wherever_it_is_written(tmp_path):
    stored, edited = map(queue_paths, stored_and_edited(tmp_path, "add2", "add1 add2"))
    assert stored == {"Wire.add2": "turn_add2"}
    assert edited == {"Wire.add1": "turn_add1", "Wire.add2": "turn_add2"}
