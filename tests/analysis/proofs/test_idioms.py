"""Few everyday programs are flagged although they need no coordination."""

from pathlib import Path

import pytest

from bloomish.analysis import check
from tests.analysis.nearmiss.shape import compiled
from tests.analysis.proofs.generator import IDIOMS, idiom
from tests.analysis.proofs.independent import tested

PARAGRAPHS = Path(__file__).with_name("more_idioms.txt").read_text().split("\n\n")[1:]
MORE = dict(paragraph.split("\n", 1) for paragraph in PARAGRAPHS)
NOT_PROVED = {
    "only the best three are kept",
    "a friend request becomes a friendship",
    "an upload is whole when no part is missing",
    "the newest by a pair of time and node wins",
    "the greatest offset of each partition is committed",
    "the shortest name wins",
    "a read repair sends the newer version",
}


def assert_proved(name, made):
    evidence = {verdict.evidence for verdict in check(made.program).verdicts}
    assert evidence == {"not proved" if name in NOT_PROVED else "proved"}


@pytest.mark.slow(quick=2)
@pytest.mark.parametrize("name", IDIOMS)
def test_an_everyday_idiom_is_proved(name):
    assert_proved(name, idiom(name))


@pytest.mark.slow(quick=1)
@pytest.mark.sample(
    "an average rating is materialised",
    "a budget in money is exceeded",
    "old samples are dropped by float time",
    "a board is keyed by rank",
    "a rank is never better again",
    "a load passes a weight",
    "the newest payload of any type is upserted",
    "required permissions are all granted",
    "a dependent is invalidated with its source",
    "a float total of two prices passes a limit",
    "an hourly maximum is rolled up",
    "a document keeps its longest draft",
    "a page is indexed by its words",
    "all shards have reported a sum",
    "all shards have reported, by a missing view",
    "a queue is drained into a table by a timer",
    "a score is the best of each level",
    "a file is complete when it has as many chunks as its head says",
)
@pytest.mark.parametrize("name", MORE)
def test_another_idiom_is_proved(name, consistent_axioms):
    text = f"from decimal import Decimal\nclass Near(Program):\n{MORE[name]}\n"
    assert_proved(name, compiled(text))


@pytest.mark.campaign
@pytest.mark.parametrize("name", sorted(IDIOMS.keys() - NOT_PROVED))
def test_runs_agree_with_the_proof_of_an_idiom(name):
    made = idiom(name)
    nodes = 2 if any(one.kind == "roster" for one in made.program.collections) else 1
    assert tested(made.program, made.externals, nodes, 0, workloads=10) == ""
