"""What `bloomish status` makes of the statuses of nodes."""

import asyncio
import json
import socket
import time
from dataclasses import asdict
from itertools import product
from types import SimpleNamespace

import pytest

from bloomish.cli.main import run
from bloomish.ir.errors import HELP
from bloomish.runtime.evaluate.evaluator import SkippedMatchFailures
from bloomish.runtime.node.replica.log_state import LogState
from bloomish.runtime.node.status.health import (
    NoAnswer,
    assess_health,
    statuses_without_stale_claims,
)
from bloomish.runtime.node.status.service_status import service_status
from bloomish.runtime.operate.cluster import idle_timeout
from bloomish.runtime.operate.cluster.status_polling import node_state_label
from bloomish.runtime.operate.membership_changes import _ProgressReporter
from tests.runtime.node.replicas import free_port

A, B, C, D = (f"replica-{number}" for number in range(4))


def status(name: str, members: tuple[str, ...] = (A, B, C), silent: tuple[str, ...] = (), **more):
    log = LogState("", 1, 0, A, name == A, members, True, silent, "", "", "", name in members, 1)
    return {
        "rejected_rows": 0, "counters": {"violations": 0}, "disk_free_bytes": None,
        "unreachable": [], "why_not_ready": "", "logs": [asdict(log)], **more,
    }  # fmt: skip


def said(findings: list[str]) -> list[str]:
    """Return findings without their cures.  Each must have one."""
    parts = [one.split(HELP) for one in findings]
    assert all(fix for _, fix in parts)
    return [text for text, _ in parts]


def test_a_node_that_is_no_member_is_a_problem_only_if_it_is_needed() -> None:
    three = {name: status(name) for name in (A, B, C)}
    for spare in (status(D), "cannot reach it"):
        found = assess_health(three | {D: spare})
        assert found.problems == [] and found.warnings[0].startswith(f"{D}: no member")
    (problem,) = assess_health({name: status(name, (A, B)) for name in (A, B, C)}).problems
    assert problem.startswith(f"{C}: no member")


def test_a_member_must_be_in_the_file_and_be_reached_by_the_others() -> None:
    (problem,) = assess_health({name: status(name) for name in (A, B)}).problems
    assert problem.startswith(f"{C}: a member, but not in the cluster file")
    cut = {A: status(A, silent=(C,), unreachable=[C]), B: status(B), C: status(C)}
    assert said(assess_health(cut).problems) == [f"{A}: cannot reach {C}"]


def test_a_service_warns_of_work_that_gets_nowhere() -> None:
    rows = {"serving.row_pause": [("mail", ("x",), 2, 0, 0), ("mail", ("y",), 5, 0, 0)]}
    contents = (rows | {"serving.pending_call": [()]}).__getitem__
    service = service_status(SimpleNamespace(contents=contents, left_out=SkippedMatchFailures()))
    leader = status(A, silent=(C,), service=service, why_not_ready="it is stuck")
    assert said(assess_health({A: leader, B: status(B), C: "down"}).warnings) == [
        f"{A}: mail: 2 rows still due after up to 5 calls",
        f"{A}: 1 free call may be only on this replica's disk",
        f"{A}: cannot forget the ids of some calls until {C} is back or removed",
    ]


def test_a_new_machine_with_another_version_is_named() -> None:
    three = {name: status(name) for name in (A, B, C)}
    for name, one in three.items():
        one["logs"][0] |= {"version": "old" if name == C else "new", "votes": name != C}
    (problem,) = assess_health(three).problems
    assert problem.startswith(f"{C}: has no vote, and runs version old") and "run new" in problem


def test_a_backup_is_not_preferred_to_the_store_of_a_witness_that_may_answer() -> None:
    def fix(witness) -> str:
        two = {name: status(name) for name in (A, B)}
        two[A]["logs"][0]["voted_stale"] = [(B, C)]
        findings = assess_health(two | {C: witness}).findings
        return next(one.fix for one in findings if "has voted with" in one.text)

    assert "restore STORE" in fix(status(C))
    assert "restore" not in fix(NoAnswer("no answer", "wait"))
    assert "restore" not in fix("down").partition("If its disk is lost")[0]


def test_a_slow_node_is_told_from_a_dead_one(tmp_path, capsys) -> None:
    file = tmp_path / "cluster.toml"
    with socket.create_server(("127.0.0.1", 0)) as mute:
        ports = {A: mute.getsockname()[1], B: free_port()}
        file.write_text("[nodes]\n" + "".join(f'{n} = "127.0.0.1:{p}"\n' for n, p in ports.items()))
        assert run(["status", "--cluster", str(file), "--format=json", "--timeout=0.2"]) == 1
    slow, dead = json.loads(capsys.readouterr().out)["problems"]
    assert "it is slow" in slow and "help: look at the load" in slow
    assert "cannot reach" in dead and "help: start it again" in dead


def test_a_leader_that_is_cut_off_is_not_believed() -> None:
    service = {"still_due": {}, "pending": 0}
    for has_noticed in (True, False):
        three = {name: status(name, silent=(A,), unreachable=[A]) for name in (B, C)}
        three[A] = status(A, silent=(B, C), unreachable=[B, C], service=service)
        three[A]["logs"][0]["quorum"] = not has_noticed
        three[B]["logs"][0] |= {"leads": True, "slot": 21}
        shown = statuses_without_stale_claims(three)
        assert [name for name, one in shown.items() if node_state_label(one) == "leads"] == [B]
        assert shown[A]["logs"][0]["behind"] == 20
        assert not any("fix the problem of" in one.fix for one in assess_health(three).findings)


def test_the_command_s_own_slowness_does_not_count_against_a_node(monkeypatch) -> None:
    async def slowly(steps: int) -> None:
        async with idle_timeout.idle_timeout(0.1):
            for _ in range(steps):
                time.sleep(0.11)
                await asyncio.sleep(0)

    asyncio.run(slowly(4))
    monkeypatch.setattr(idle_timeout, "OWN_DELAY", 0.1)
    with pytest.raises(idle_timeout.Overloaded):
        asyncio.run(slowly(100))


def test_checking_and_loading_a_snapshot_count_as_progress() -> None:
    async def main(address: tuple[str, int]) -> None:
        advanced = asyncio.Event()
        progress = _ProgressReporter(address, advanced.set)
        for done, advances in ((5, True), (5, False), (9, True), (9, True)):
            progress.record_snapshot({"done": done, "total": 9})
            assert advanced.is_set() == advances
            advanced.clear()
        watching = asyncio.create_task(progress.report_while_loading())
        await asyncio.wait_for(advanced.wait(), 60)
        watching.cancel()

    with socket.create_server(("127.0.0.1", 0)) as loading:
        asyncio.run(main(loading.getsockname()))


def test_no_missing_answer_makes_a_statement_false_or_a_cure_harmful() -> None:
    names, late = (A, B, C, D, "replica-4"), NoAnswer("no answer", "wait")
    for size, foreign in product((3, 5), (None, A, C)):
        members = names[:size]
        whole = {
            n: status(n, members, identity="other" if n == foreign else "own") for n in members
        }
        for answers in product((True, False), repeat=size):
            given = {n: whole[n] if has else late for n, has in zip(members, answers, strict=True)}
            problems = assess_health(given).problems
            text = "\n".join(problems)
            assert bool(problems) == (foreign is not None or not all(answers))
            assert not any(word in text for word in ("restore", "no majority:", "no leader"))
            assert [n for n in members if f"members replace {n}" in text] in ([], [foreign])


def test_what_the_others_hear_of_an_unknown_node_is_told() -> None:
    given = {A: status(A), B: status(B, silent=(C,)), C: NoAnswer("no answer", "wait")}
    assert said(assess_health(given).problems) == [
        f"{C}: no answer; but its heartbeats have just reached {A}"
    ]


def test_only_a_member_that_is_down_may_be_removed() -> None:
    service = {"still_due": {}, "pending": 0}
    two = {A: status(A, silent=(C,), service=service), B: status(B)}
    assert not assess_health(two | {C: status(C)}).findings  # it was slow a moment ago
    for third, advice in (("down", True), (NoAnswer("no answer", "wait"), False)):
        (warning,) = assess_health(two | {C: third}).warnings
        assert (f"members remove {C}" in warning) == advice


def test_replicas_that_all_answer_and_suspect_each_other_are_not_called_down() -> None:
    three = {name: status(name, silent=tuple({A, B, C} - {name})) for name in (A, B, C)}
    for one in three.values():
        one["logs"][0]["quorum"] = False
    (problem,) = assess_health(three).problems
    assert "have not heard from a majority" in problem and "down" not in problem


@pytest.mark.parametrize(
    ("others", "removed"),
    [
        ({B: status(B), C: NoAnswer("nothing listens")}, [C]),
        ({B: NoAnswer("slow", "ask again"), C: NoAnswer("nothing listens")}, [C]),
        ({B: status(B), C: NoAnswer("its machine may be down", "look at it")}, [C]),
        ({B: status(B)}, [C]),
        ({B: status(B), C: status(C)}, []),
    ],
)
def test_a_stall_never_suggests_removing_a_member_that_answers(others, removed):
    stalled = status(A)
    stall = {"position": 3, "command": "put", "reason": "it failed", "missing": (B, C)}
    stalled["logs"][0]["stalls"] = [stall]
    problems = assess_health({A: stalled, **others}).problems
    (problem,) = (text for text in problems if "cannot finish the command" in text)
    assert [name for name in (A, B, C) if f"members remove {name}" in problem] == removed


def test_a_link_that_works_in_one_direction_is_named() -> None:
    one_way = f"{A}: cannot reach {B}; the link works only in one direction, from {B} to {A}"
    three = {name: status(name) for name in (A, B, C)}
    probed = {A: status(A, cut_off_from=[B, C]), B: status(B, reached=[A, C])}
    assert said(assess_health(three | probed).problems) == [f"{A}: cannot reach {B}, {C}"]
    no_logs = {name: one | {"logs": []} for name, one in (three | probed).items()}
    assert said(assess_health(no_logs).problems) == [f"{A}: cannot reach {C}", one_way]
    probed[B] = status(B, silent=(A,), reached=[A, C])
    assert said(assess_health(three | probed).problems) == [f"{A}: cannot reach {C}", one_way]
    # The console sends no probes.
    three[A]["unreachable"] = three[A]["logs"][0]["unheard_by"] = [B]
    assert said(assess_health(three).problems) == [one_way]


def test_a_replica_that_cannot_answer_is_a_problem() -> None:
    three = {name: status(name) for name in (A, B, C)}
    three[C]["why_not_ready"] = "its links are slow"
    assert said(assess_health(three).problems) == [f"{C}: is not ready: its links are slow"]
    three[C]["logs"][0]["quorum"] = False
    (problem,) = assess_health(three).problems
    assert problem.startswith(f"{C}: has not heard from a majority")
