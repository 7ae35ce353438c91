"""No mutant of the log is proved, and yet breaks safety in a run."""

from dataclasses import replace
from itertools import islice

import pytest

from bloomish import ir
from bloomish.notation.elaborate import compiled
from bloomish.programs.log.paxos import Reads
from tests.analysis.induction.log_mutants import GAVE_UP, UNSAFE, Mutant, Proofs, harm, mutants

pytestmark = pytest.mark.slow


@pytest.fixture(scope="module")
def proofs() -> Proofs:
    return Proofs()


@pytest.mark.sample("3", "4")
@pytest.mark.parametrize("number", range(200))
def test_a_mutant_is_unproved_or_safe(number: int, proofs: Proofs) -> None:
    mutant = next(islice(mutants(), number, None))
    outcome, detail = proofs.failure(mutant) or harm(mutant)
    assert outcome != UNSAFE, detail


def test_both_the_proof_and_the_runs_notice_a_decision_without_a_majority(proofs: Proofs) -> None:
    (right,) = (one for one in compiled(Reads).program.rules if one.head == "decided")
    body = tuple(one for one in right.body if not isinstance(one, ir.Condition))
    mutant = Mutant(right, replace(right, body=body))
    assert proofs.failure(mutant) == (GAVE_UP, "decided_badly")
    assert harm(mutant)[0] == UNSAFE
