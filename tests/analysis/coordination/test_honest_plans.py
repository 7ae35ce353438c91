"""A `Program` never pretends: its plan says what stays apart, and inserts no more than needed."""

from dataclasses import replace

import pytest

from bloomish import Cluster, coordinate
from bloomish.analysis.check_result import Counterexample
from bloomish.analysis.convergence.unreplicated_inputs import local_input_warnings
from bloomish.analysis.coordinate import as_deployment
from bloomish.analysis.dependency_graph_queries import AnalysisGraph
from bloomish.analysis.report.plan_report import as_data, render
from bloomish.cli.main import run
from bloomish.runtime.simulation.world.convergence_check import (
    converged_collections,
    with_converged,
)
from bloomish.runtime.simulation.world.simulated_cluster import cluster_of_target
from bloomish.runtime.trace.table_changes import replicated_tables
from bloomish.targets.program_loading import load
from tests.analysis.coordination.case_files import Case
from tests.analysis.coordination.sample import settling

LOCAL = "  server * 3:\n    value(k, v) <+- put(k, v)\n"
SENT = "  server * 3:\n    a(x, k, v) <~ put(k, v) & servers(x)\n    value(k, v) <+- a(_, k, v)\n"
FORWARDED = f"""{LOCAL}    a(x, k, v) <~ put(k, v) & servers(x) & (x != here)
    value(k, v) <+- a(_, k, v)
"""
CLIENTS = """  server * 2:
    value(k, v) <+- a(_, k, v)
  client * 2:
    seen(k, v) <= put(k, v)
    a(x, k, v) <~ seen(k, v) & servers(x)
"""
READ = """  server * 2:
    tally = scratch(k=int, v=int)
    a(x, k, v) <~ put(k, v) & servers(x)
    seen(k, v) <= a(_, k, v)
    tally(k, count()) <= seen(k, _)
    done(k, v) <= ask(k, _) & tally(k, v)
"""
SHARED = """  server * 2:
    a(x, k, v) <~ put(k, v) & servers(x)
    b(x, k, v) <~ drop(k, v) & servers(x)
    value(k, v) <+- a(_, k, v)
    done(k, v) <= a(_, k, v)
    done(k, v) <= b(_, k, v)
"""


def cluster(text: str) -> Cluster:
    return Case("", text, {}).cluster()


def warnings(deployment) -> list[str]:
    system = AnalysisGraph(deployment)
    return list(local_input_warnings(system, system.sizes))


@pytest.mark.parametrize("log", ["contract", "paxos"])
def test_inputs_that_stay_at_their_node_are_named_also_behind_a_log(log):
    made = coordinate(cluster(LOCAL), log=log)
    (before,) = warnings(as_deployment(cluster(LOCAL)).deployment)
    assert "the replicas of server hold different rows in value: put changes only" in before
    assert "`Service`" in before
    assert as_data(made)["warnings"] == [before] and before in render(made)


VARYING = LOCAL.replace(":\n", ':\n    assume("varies", value)\n', 1)


@pytest.mark.slow(quick=3)
@pytest.mark.parametrize("text", [SENT, FORWARDED, CLIENTS, LOCAL.replace(" * 3", ""), VARYING])
def test_inputs_that_reach_other_nodes_get_no_warning(text):
    assert not warnings(as_deployment(cluster(text)).deployment)
    assert not warnings(coordinate(cluster(text), log="contract").deployed.deployment)


def mechanisms(text: str, forced: str = "") -> set[str]:
    made = coordinate(cluster(text), forced, log="contract")
    assert not made.after.status
    return {one.mechanism for one in made.plan.insertions} - {"delivery"}


@pytest.mark.slow
def test_a_read_waits_for_all_clients_only_on_request():
    assert mechanisms(READ) == {"consensus"}
    assert mechanisms(READ, "seal") == {"seal"}
    assert mechanisms(READ.replace("done(", "total(")) == {"seal"}


def test_a_shared_output_pulls_no_operation_into_the_log():
    (log,) = settling(coordinate(cluster(SHARED), log="contract"))
    assert log.entries == ("a",)


@pytest.mark.slow
def test_the_plan_says_why_each_entry_is_in_the_log():
    text = SHARED.replace("<= b(_, k, v)", "<= b(_, k, _) & value(k, v)")
    plan = " ".join(render(coordinate(cluster(text), log="contract"), details=True).split())
    assert "because a: value_1 depends on its order" in plan
    assert "because b: done_2 reads it together with value, which depends on that order" in plan


@pytest.mark.slow
def test_coordinate_refuses_what_the_schedules_of_check_refute(monkeypatch, capsys):
    def refuted(report, target):
        first = replace(
            report.verdicts[0], word="needs coordination", counterexample=Counterexample(())
        )
        return replace(report, verdicts=(first,))

    command = ["coordinate", "bloomish.programs.cart:lattice", "--plan"]
    monkeypatch.setattr(
        "bloomish.runtime.simulation.explore.plan_refutation.drop_refuted_verdicts", refuted
    )
    assert run(command) == 1 and "no flagged rule is left" in capsys.readouterr().out


def test_converged_compares_the_nodes_of_one_role(tmp_path):
    file = tmp_path / "halves.py"
    file.write_text(
        "from bloomish import Cluster, Program, table\n"
        "class Half(Program):\n    rows = table(n=int)\n    rows <= [(1,)]\n"
        "cluster = Cluster(west=Half * 2, east=Half * 2)\n"
    )
    simulated = with_converged(cluster_of_target(load(str(file))), ["rows"])
    roles = [("west-0", "west-1"), ("east-0", "east-1")]
    assert [one.nodes for one in converged_collections(simulated)] == roles
    members = [(member.node, member.program) for member in simulated.members]
    assert [one.nodes for one in replicated_tables(members)] == roles
