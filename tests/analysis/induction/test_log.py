"""The proof of the log holds, and is about the rules that services and plans run.

This file keeps the proof true:

- It runs the proof.  In the long test runs, the *campaign*, it repeats the proof with nine more
  seeds.
- It checks that the assumption reads nothing that a rule of the log writes, and that the main
  claims read only what an embedding program sees.
- It runs the proof again with the rules that a real node adds, such as those for learners.  Only
  the collections for snapshots keep the log's own rules.
- It checks that the proof is about the rules that ship.  In the shipped services and in two
  coordinated programs, each collection that the proof reads must have exactly the proved rules.
  The exceptions are the rules with which a program gives rows to the log: `propose`, `ask`, `part`,
  `inserted_round`, and a new epoch with the same members.
- It plants mistakes in the sessions, such as a bound that is off by one.  Each must make the proof
  of a lemma fail.
- Its campaign plants 71 mistakes in the log.  Each mistake must make the proof of a lemma fail, or
  violate a contract.  For 11 of them, `tests/programs/test_multipaxos.py` shows the harm in the
  simulator.  For the others, the tests show only that the proof fails.
"""

import inspect
import json
import re
import subprocess
import sys
from collections.abc import Iterable, Set
from dataclasses import replace
from functools import cache

import pytest

from bloomish import ProgramError, coordinate, ir
from bloomish.analysis.induction.cluster_model import ClusterModel
from bloomish.checks.recoverable_tables import regained_tables
from bloomish.ir.text import rule_text
from bloomish.ir.walk import atoms_of
from bloomish.notation.elaborate import compiled
from bloomish.programs.log import rounds
from bloomish.programs.log.paxos import Reads
from bloomish.programs.log.stalls import Stalls
from bloomish.runtime.node.step.runtime_rules import add_runtime_rules
from bloomish.runtime.simulation.claims.function_contracts import check_contracts
from bloomish.runtime.simulation.claims.prover_replay import claims_prover
from bloomish.targets.program_loading import load
from tests.analysis.induction.log_mistakes import HARMFUL, LEMMAS, ONLY_UNPROVED, SIMULATED
from tests.analysis.induction.subjects import PROGRAMS

PROOF = "bloomish.programs.log.proof"
AT_THE_BOUNDARY = (
    "two_commands", "decision_undone", "stale_read", "invented_command", "out_of_turn",
    "wrong_snapshot", "invented_part",
)  # fmt: skip
CLAIMS = ("two_commands", "decision_undone", "stale_read", "undecided_command", "invented_command")
"""The claims that each short run tests."""
OF_SESSIONS = ("delivered_twice", "never_delivered", "delivered_early", "wrong_sessions")
INTERFACE = set("apply current_round granted imaged installed part busy round_hold".split())
"""What the docstrings of `Log` and `Reads` let an embedding program read or derive."""
MARK = "vote_pages_end"
"""A table that each log has."""
ASSUMED = {"inserted_round", "propose", "ask", "part"}
"""A program derives these.  The proof takes the first for a function of the position, and lets the
others have any rows."""
SAME_MEMBERS = re.compile(r"proposed\(field\(current, 1, Any\), .*\.configuration\(current\)")
"""The rules of `port.py` that begin an epoch.  The proof has a more general rule for them."""
OF_SNAPSHOTS = set("imaged giving kept more piece copies taken finished whole".split())
"""A node derives these from what its runtime has copied or fetched, which no proof reads."""


def run(*arguments: str) -> subprocess.CompletedProcess:
    command = [sys.executable, "-m", *arguments]
    return subprocess.run(command, capture_output=True, text=True, cwd=PROGRAMS.parent)


@pytest.mark.slow
def test_the_log_is_proved() -> None:
    done = run("bloomish", "prove", "bloomish.programs.log", "--format", "json")
    report = json.loads(done.stdout)
    assert [one for one in report["invariants"] if one["answer"] != "proved"] == []
    assert {*CLAIMS, *AT_THE_BOUNDARY} <= {one["name"] for one in report["invariants"]}
    assert done.returncode == 0 and "only nodes of replica lose disks" in str(report["assumed"])
    assert {*OF_SESSIONS} <= {one["name"] for one in report["invariants"]}
    *stated, unread = report["left_open"]
    assert "that a sender never gives two commands one number" in stated
    assert re.match(r"\d+ rules on which no claim depends: .*\d+ in stalls.py", unread)


def of_the_log() -> set[str]:
    return {one.name for log in (Stalls, Reads) for one in compiled(log).program.collections}


def read_of_the_log(statement: str) -> set[str]:
    """Return the log's collections that a statement reads, directly or through the records."""
    cluster = load(PROOF).cluster
    (role, _), claims = cluster.deployment.roles, cluster.claims

    def behind(names: Iterable[str], program: ir.Program, ends: Set[str]) -> set[str]:
        found = list(names)
        for name in found:
            rules = [one for one in program.rules if one.head == name and name not in ends]
            found += {atom.collection for one in rules for atom in atoms_of(one)} - set(found)
        return set(found)

    read = behind([statement], claims.source.program, set())
    seen = [one.sources[role.name] for one in claims.observed if one.name in read]
    return behind(seen, role.program, of_the_log()) & of_the_log()


@pytest.mark.slow
def test_no_assumption_reads_what_the_log_writes() -> None:
    written = {one.head for log in (Stalls, Reads) for one in compiled(log).program.rules}
    read = set().union(*map(read_of_the_log, load(PROOF).cluster.claims.assumptions))
    assert "new_disk" in read and not read & written
    assert {"disk", "roll"} <= read_of_the_log("disk_votes_again") & written


@pytest.mark.slow
def test_the_claims_read_only_what_an_embedding_program_reads() -> None:
    read = {name: read_of_the_log(name) for name in AT_THE_BOUNDARY}
    assert set().union(*read.values()) == INTERFACE
    assert all("apply" in read[name] for name in ("two_commands", "decision_undone", "stale_read"))
    assert "log" in read_of_the_log("undecided_command")


@pytest.mark.campaign
@pytest.mark.parametrize("seed", range(1, 10))
def test_the_log_is_proved_with_another_seed(seed: int) -> None:
    assert list(claims_prover(load(PROOF), seed).failures()) == []


def refusal(mistake: str) -> str:
    done, lemma = run("tests.analysis.induction.log_mistakes", mistake), LEMMAS[mistake]
    print(done.stdout, done.stderr)
    assert f"UNKNOWN: {lemma}, " in done.stdout or f"contract `{lemma}` is violated" in done.stdout
    return done.stdout


@pytest.mark.campaign
@pytest.mark.parametrize("mistake", HARMFUL)
def test_a_mistake_whose_harm_the_simulator_shows_is_unproved(mistake: str) -> None:
    refusal(mistake)


@pytest.mark.campaign
@pytest.mark.parametrize("mistake", ONLY_UNPROVED)
def test_another_mistake_is_only_unproved(mistake: str) -> None:
    """This shows that the proof fails.  It does not show a run in which the mistake does harm."""
    refusal(mistake)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("right", "wrong", "contract"),
    [
        ("lined_up[fitting:]", "lined_up[fitting - 1 :]", "wrong_batch"),
        ("lined_up[fitting:]", "lined_up[fitting:] and lined_up", "wrong_batch"),
        ("fromkeys(keys, number + 1)", "fromkeys(keys, number)", "crowded_round"),
        ("return (len(turns),", "return (len(turns) - 1,", "wrong_size"),
    ],
)
def test_a_mistake_in_making_a_batch_violates_a_contract(
    right: str, wrong: str, contract: str
) -> None:
    claims, names = load(PROOF).cluster.claims, dict(vars(rounds))
    source = inspect.getsource(rounds.batched_by_sender.__wrapped__).removeprefix("@function\n")
    assert source.count(right) == 1
    exec(source.replace(right, wrong), names)
    calls = dict(claims.guidance.calls)
    calls["batched_calls"] = calls["batched_calls"]._replace(python=names["batched_by_sender"])
    with pytest.raises(ProgramError, match=f"`{contract}` is violated by the calls: batched") as e:
        check_contracts(replace(claims, guidance=replace(claims.guidance, calls=calls)))
    assert len(str(e.value)) < 6_000


def test_each_mistake_can_still_be_planted() -> None:
    assert HARMFUL.keys() == SIMULATED.keys()
    for name, (_, module, right, _) in ONLY_UNPROVED.items():
        assert (PROGRAMS / f"log/{module}.py").read_text().count(right) == 1, name


@pytest.mark.slow
def test_a_failing_step_shows_the_lemma_the_rules_and_a_small_state() -> None:
    text = refusal("a vote of another ballot counts")
    assert ": tally(ballot, slot, {acceptor}) <= (" in text
    arrived, counted = re.findall(
        r"^ +voted\(replica-\d, (Ballot#\d)|ballot = (Ballot#\d)", text, re.M
    )
    assert "".join(arrived) != "".join(counted) and text.count("\n") < 50


@pytest.mark.slow
def test_a_simulated_run_keeps_the_lemmas() -> None:
    done = run(
        "bloomish", "sim", "--no-coordinate", PROOF, "--seeds", "1", "--for", "150", "--rows", "3"
    )
    assert done.returncode in (0, 3) and "claim violated" not in done.stdout, done.stdout
    assert [name for name in CLAIMS if f"NOT TESTED: {name}" in done.stdout] == []


@cache
def read_by_the_proof() -> set[str]:
    cluster = load(PROOF).cluster
    read = ClusterModel(cluster, cluster.claims).roles["replica"].read_by_proofs()
    return (read & of_the_log()) - ASSUMED


def texts(program: ir.Program, prefix: str) -> set[str]:
    """Return the rules and the declarations that the proof reads, without the path of their log."""
    names = {prefix + name for name in read_by_the_proof()}
    found = [rule_text(rule) for rule in program.rules if rule.head in names]
    found += [
        f"{one.name} {one.kind} {one.durable} {one.columns}"
        for one in program.collections
        if one.name in names
    ]
    found += [f"{one.collection} {one.rows}" for one in program.facts if one.collection in names]
    found += [f"{name} is regained" for name in regained_tables(program) & names]
    return {
        text.replace(prefix, "")
        for text in found
        if not SAME_MEMBERS.match(text.removeprefix(prefix))
    }


def differences(program: ir.Program) -> list[set[str]]:
    """Return for each log of a program how it differs from the proved one."""
    proved = [texts(compiled(one).program, "") for one in (Stalls, Reads)]
    prefixes = [c.name.removesuffix(MARK) for c in program.collections if c.name.endswith(MARK)]
    return [min((texts(program, one) ^ own for own in proved), key=len) for one in prefixes]


@pytest.mark.slow
@pytest.mark.sample("bank")
@pytest.mark.parametrize(
    "name",
    sorted(one.stem for one in (PROGRAMS / "services").glob("[a-z]*.py")),
)
def test_a_service_runs_the_proved_rules(name: str) -> None:
    roles = coordinate(load(f"bloomish.programs.services.{name}"), "").deployed.deployment.roles
    found = [one for role in roles for one in differences(role.program)]
    assert found and not any(found)


@pytest.mark.slow
@pytest.mark.parametrize("target", ["bloomish.programs.multipaxos", "bloomish.programs.user_names"])
def test_a_plan_runs_the_proved_rules(target: str) -> None:
    roles = coordinate(load(target), "paxos").deployed.deployment.roles
    found = [one for role in roles for one in differences(role.program)]
    assert found and not any(found)


def as_nodes_run_it(program: ir.Program) -> ir.Program:
    """Return a log with the rules that a node adds, but with its own rules for snapshots.

    The records of the proof stay as they are, too.  No node has them, so none can suspend them.
    """
    kept = OF_SNAPSHOTS | ({one.name for one in program.collections} - of_the_log())
    added = add_runtime_rules(program)[0]
    rules = [one for one in added.rules if one.head not in kept]
    return replace(added, rules=(*rules, *(one for one in program.rules if one.head in kept)))


@pytest.mark.slow
def test_the_log_is_proved_with_the_rules_that_a_node_adds() -> None:
    """These let a learner catch up, and let replicas pause for a checksum."""
    target = load(PROOF)
    deployment = target.cluster.deployment
    replica, deliverer = deployment.roles
    roles = replace(replica, program=as_nodes_run_it(replica.program)), deliverer
    assert texts(roles[0].program, "") != texts(deployment.roles[0].program, "")
    cluster = replace(target.cluster, deployment=replace(deployment, roles=roles))
    assert list(claims_prover(replace(target, cluster=cluster)).failures()) == []


@pytest.mark.slow
def test_a_node_of_a_service_adds_only_those_rules_and_some_for_snapshots() -> None:
    (role,) = coordinate(load("bloomish.programs.services.bank"), "").deployed.deployment.roles
    (added,) = differences(add_runtime_rules(role.program)[0])
    (proved,) = differences(as_nodes_run_it(compiled(Stalls).program))
    assert {text.partition("(")[0] for text in added - proved} == OF_SNAPSHOTS


@pytest.mark.slow
def test_an_added_rule_is_noticed() -> None:
    program = compiled(Stalls).program
    rule = next(one for one in program.rules if one.head == "settled")
    added = replace(rule, head="learned")
    assert differences(replace(program, rules=(*program.rules, added))) == [{rule_text(added)}]
