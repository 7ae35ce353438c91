"""Few everyday programs are flagged although they need no coordination."""

import pytest

from bloomish.analysis import check
from tests.analysis.proofs.generator import IDIOMS, idiom
from tests.analysis.proofs.independent import tested

NOT_PROVED = {"only the best three are kept"}


@pytest.mark.parametrize("name", IDIOMS)
def test_an_everyday_idiom_is_proved(name):
    evidence = {verdict.evidence for verdict in check(idiom(name).program).verdicts}
    assert evidence == {"not proved" if name in NOT_PROVED else "proved"}


@pytest.mark.campaign
@pytest.mark.parametrize("name", sorted(IDIOMS.keys() - NOT_PROVED))
def test_runs_agree_with_the_proof_of_an_idiom(name):
    made = idiom(name)
    assert tested(made.program, made.externals, 2, 0, workloads=10) == ""
