"""Five protocols are proved, and their mistakes are not."""

import time
from pathlib import Path

import pytest

from bloomish.runtime.simulation.claims.prover_replay import claims_prover
from bloomish.targets.program_loading import load
from tests.analysis.induction.subjects import PROGRAMS, changed, words
from tests.programs.planted import Bug, paxos, two_phase_commit

REGISTER = "book/chapter2/cap/system"
PROVED = ["lock_server", "election", "two_phase_commit", "paxos", "book/chapter2/cap/proof"]


def volatile(program: str, declaration: str) -> Bug:
    wrong = declaration.replace(", durable=True", "")
    return Bug(f"{declaration.split()[0]} is volatile", program, [(declaration, wrong)], "")


def without(program: str, text: str) -> Bug:
    return Bug(f"without {text.strip()}", program, [(text, "")], "")


BUGS = [
    *two_phase_commit.BUGS,
    without("two_phase_commit", "    past_decision(tx, False) <+ rejected(tx)\n"),
    without("two_phase_commit", " & notin(past_decision(tx, True))"),
    *paxos.BUGS,
    volatile(
        "lock_server", "lent = table(lock=Key(str), client=Address, number=int, durable=True)"
    ),
    volatile("lock_server", "returned = table(lock=Key(str), number=Max(int), durable=True)"),
    without("lock_server", " & notin(stale(lock, number))"),
    without(
        "lock_server", "    holds(lock, number) <- holds(lock, number) & notin(wanted(lock))\n"
    ),
    Bug(
        "any return ends a loan",
        "lock_server",
        [
            (
                "<- Locks.give_back(_, lock, number,",
                "<- lent(lock, _, number) & Locks.give_back(_, lock, _,",
            )
        ],
        "",
    ),
    volatile("election", "voted = table(term=Key(int), candidate=Address, durable=True)"),
    Bug("half is enough", "election", [("tally(term, n) & (n >", "tally(term, n) & (n >=")], ""),
    Bug(
        "all votes count",
        "election",
        [("<= received(term, voter)", "<= received(term, _) & received(_, voter)")],
        "",
    ),
    Bug(
        "a vote for all",
        "election",
        [("<~ voted(term, candidate)", "<~ ask(_, term, candidate)")],
        "",
    ),
    volatile(REGISTER, "store = table(one=Key(int), last=Version, durable=True)"),
    Bug("half is a quorum", REGISTER, [("// 2 + 1", "// 2")], ""),
    Bug("a write is no newer", REGISTER, [("0, int) + 1, here)", "0, int), here)")], ""),
    without(REGISTER, "    store(1, last) <= copy(_, _, _, last)\n"),
]


@pytest.mark.slow
@pytest.mark.sample("lock_server", "two_phase_commit", "election", "book/chapter2/cap/proof")
@pytest.mark.parametrize("program", PROVED)
def test_it_is_proved(program: str) -> None:
    assert set(words(str(PROGRAMS / f"{program}.py")).values()) == {"proved"}


@pytest.mark.campaign
@pytest.mark.timeout(600)
@pytest.mark.parametrize("seed", range(1, 6))
@pytest.mark.parametrize("program", PROVED)
def test_it_is_proved_quickly_with_any_seed(program: str, seed: int, record_property) -> None:
    start = time.process_time()
    assert set(words(str(PROGRAMS / f"{program}.py"), seed).values()) == {"proved"}
    record_property("seconds", seconds := time.process_time() - start)
    assert seconds < 30


@pytest.mark.slow
@pytest.mark.sample(
    "lock_server: without holds(lock, number) <- holds(lock, number) & notin(wanted(lock))",
    "two_phase_commit: the vote not logged",
)
@pytest.mark.parametrize("bug", BUGS, ids=lambda bug: f"{bug.program}: {bug.name}")
def test_a_planted_bug_breaks_an_invariant(bug: Bug, tmp_path: Path) -> None:
    prover = claims_prover(load(changed(tmp_path, bug.program, bug.changes)))
    assert next(prover.failures()).word == "broken"
