"""An operator edits simulated services, under all faults, and one machine judges the runs."""

from copy import deepcopy
from dataclasses import replace

import pytest

from bloomish import Refused, compile
from bloomish.analysis.services.compiler.operator_edits import tables_used_by
from bloomish.ir.service_structure import Written
from bloomish.programs.serving.records import EDIT, WRITE, Edit, Note, TableChange
from bloomish.runtime.client.service.session_tokens import NEW
from bloomish.runtime.node.status.health import assess_health
from bloomish.runtime.node.status.service_status import service_status
from bloomish.runtime.operate.edits.edit_sender import PackedChange
from bloomish.runtime.simulation.random.seeded_run import run_seed
from tests.operations.mistakes import Careless
from tests.operations.runs import software
from tests.operations.workloads import Write, service
from tests.programs.serving.test_transcripts import stock
from tests.runtime.node.status.test_health import A, B
from tests.services import composed_services, random_services
from tests.services.programs.club import Club
from tests.services.programs.ledger import ledger
from tests.services.programs.stock import Stock
from tests.services.simulated import cluster_of, groups_of, under_all_faults
from tests.services.transcripts import transcript

CLUSTERS = {
    "escrow": stock,
    "stale": lambda: cluster_of(Club),
    "groups": lambda: groups_of(ledger(2)),
    **{f"random-{n}": lambda n=n: cluster_of(random_services.service(n)) for n in range(20)},
    **{
        f"{kind}-{n}": lambda n=n, kind=kind, of=of: of(random_services.service(n, kind))
        for kind, of in (("groups", groups_of), ("columns", cluster_of), ("escrow", cluster_of))
        for n in range(6)
    },
    **{
        f"composed-{n}": lambda n=n: cluster_of(composed_services.generated(n)[1])
        for n in range(16)
    },
}


def results(cluster, seeds):
    settings = replace(under_all_faults(cluster), edits=6)
    return (run_seed(settings, seed) for seed in range(seeds))


@pytest.mark.slow
@pytest.mark.sample("groups", "escrow", "composed-1")
@pytest.mark.parametrize("name", CLUSTERS)
def test_edits_keep_all_promises(name):
    succeeded = set()
    for result in results(CLUSTERS[name](), 3):
        assert not result.violations, f"seed {result.seed}: {result.violations[0]}"
        succeeded |= result.services[0].succeeded
    assert EDIT in succeeded


@pytest.mark.slow
def test_the_judge_notices_edits_without_a_drain():
    cluster = stock()
    program = cluster.members[0].program
    facts = tuple(one for one in program.facts if one.collection != "serving.early_table")
    hasty = replace(program, facts=facts)
    members = tuple(replace(one, program=hasty) for one in cluster.members)
    assert any(one.violations for one in results(replace(cluster, members=members), 40))


def test_free_calls_depend_on_what_they_read_and_write_and_on_their_invariants():
    club = Written(compile(Club).program)
    assert tables_used_by(club, ["like"]) == ["likes", "members", "notes"]
    assert tables_used_by(club, ["admit"]) == ["members"]
    assert tables_used_by(Written(compile(Stock).program), []) == []


def test_an_edit_waits_for_pending_calls_ends_all_rights_and_free_calls_come_back():
    cluster, run = transcript(stock(), "", "", "partition c|a,b 2.0-3.0")
    run.ask("a", "restock", 1, 600)
    run.go(0.2)
    run.ask("c", "buy", 1, 1)
    run.go(1.0)
    run.ask("c", "buy", 1, 9)  # by its rights, while it is cut off
    operator = cluster.clients_of("a")
    with pytest.raises(Refused, match=r"\(changed\) stock"):
        operator.edit("a", [TableChange("stock", [(1, 599)], [(1, 0)])]).result()
    assert run.rows("a", "serving.valid_right")
    operator.edit("a", [TableChange("stock", [(1, 590)], [(1, 0)])]).result()
    run.go(0.2)
    assert not run.rows("c", "serving.rights") and not run.rows("c", "serving.early_allowed")
    run.go(4.0)
    assert run.rows("c", "serving.early_allowed")
    with pytest.raises(Refused, match="sold_out"):
        run.ask("c", "buy", 1, 1)
    cluster.ends_well()


@pytest.mark.slow
@pytest.mark.parametrize("is_noticed", [True, False])
def test_an_older_copy_of_a_disk_logs_no_free_call_after_an_edit(is_noticed):
    """If the replica has not voted since the copy, no member can know that the disk is old."""
    run = Careless(service(), software("service"), 0)
    run.faulty = run.writing = False
    run.found()
    run.world.run(1)
    leader, old = run.world.all[A], run.world.all[B]
    copy, ((version,),) = deepcopy(old.disk), leader.evaluator.contents("serving.version")
    change = PackedChange.from_change(TableChange("notes", (), [("loaded",)])).wire_form()
    edit = Edit(WRITE, version, Note("", "", "", ""), (change,), ())

    def row(word):
        return word, NEW.parts, ("edit", False, False), edit

    while not leader.evaluator.contents("notes"):
        if not is_noticed and not leader.evaluator.contents("serving.undrained_member"):
            old.crash()
        run._write(leader, Write(EDIT, row, "notes", 0))
        run.world.run(0.2)
    run.world.run(0.5)
    old.crash()
    old.disk = copy
    run._cut_off(old, 1)
    old.start()
    run._write(old, run.workload.writes[0], "late")
    run.world.run(8)
    assert "late" in run.acknowledged and bool(old.rows("stale_disk")) == is_noticed
    assert [one.evaluator.contents("notes") for one in run.world.all.values()] == [
        [("loaded",)]
    ] * 3
    status = service_status(old.evaluator)
    found = assess_health({B: old.status() | {"service": status, "why_not_ready": ""}})
    assert any(
        "an operator has written" in one and status["lost"][0] in one for one in found.problems
    )
