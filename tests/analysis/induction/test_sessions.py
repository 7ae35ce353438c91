"""The proof refuses a log whose sessions deliver a command twice, never, or too early."""

import sys
from types import ModuleType
from unittest.mock import patch

import pytest

from bloomish import Cluster
from bloomish.analysis.induction.lemma_proofs import LemmaProver
from bloomish.programs.log import ordering
from bloomish.programs.log.proof import sessions
from tests.analysis.induction.subjects import PROGRAMS

BELOW_LOW = "applying(_, session, number, _, _) & Remembering.lows(session, low) & (number < low)"
MISTAKES = {
    "lows stops one short": (
        "number_forgotten",
        "gapless_round(session, last + 1)",
        "gapless_round(session, last)",
    ),
    "the next number counts as a repetition": (
        "never_delivered",
        BELOW_LOW,
        BELOW_LOW.replace("<", "<="),
    ),
    "the last number counts as new": (
        "delivered_twice",
        BELOW_LOW,
        BELOW_LOW.replace("< low", "< low - 1"),
    ),
    "lows goes one too far": (
        "gap_passed",
        "gapless_round(session, last + 1)",
        "gapless_round(session, last + 2)",
    ),
    "a round may have a gap": (
        "gap_passed",
        "count_ == last + 1 - first",
        "count_ == last - first",
    ),
    "seen may have a gap": ("gap_passed", "first - 1, first - low)", "first - 1, first - low - 1)"),
    "seen is cleaned too early": (
        "number_forgotten",
        "seen(session, number) & lows(session, low) & (number < low)\n    seen",
        "seen(session, number) & lows(session, low) & (number <= low)\n    seen",
    ),
    "a repetition is delivered": (
        "delivered_twice",
        "_, command) & notin(repeated(session, number))",
        "_, command)",
    ),
    "a command is early only if it is a repetition": (
        "delivered_early",
        "FOLLOWS, _)\n        & notin(repeated(session, number))",
        "FOLLOWS, _)\n        & repeated(session, number)",
    ),
    "a snapshot lacks the seen numbers": (
        "wrong_sessions",
        "log.part(Saved(SEEN, session, number))",
        'log.part(Saved("other", session, number))',
    ),
    "a snapshot's low is one too high": (
        "wrong_sessions",
        "log.part(Saved(LOWS, session, low))",
        "log.part(Saved(LOWS, session, low + 1))",
    ),
    "an installed low is one too low": (
        "low_forgotten",
        "lows(as_record(row, Saved).session, as_record(row, Saved).number)",
        "lows(as_record(row, Saved).session, as_record(row, Saved).number - 1)",
    ),
}


def imported(folder, name, text):
    module = ModuleType(name)
    path = folder / f"{name.rpartition('.')[2]}.py"
    path.write_text(text)
    with patch.dict(sys.modules, {name: module}):
        exec(compile(text, path, "exec"), vars(module))
    return module


def prover_with(folder, right, wrong):
    text = (PROGRAMS / "log/ordering.py").read_text()
    assert text.count(right) == 1
    planted = imported(folder, ordering.__name__, text.replace(right, wrong))
    with patch.dict(sys.modules, {ordering.__name__: planted}):
        proof = imported(
            folder, sessions.__name__, (PROGRAMS / "log/proof/sessions.py").read_text()
        )
    cluster = Cluster(deliverer=proof.RecordingSessions * 3).claiming(proof.SessionClaims).compile()
    return LemmaProver(cluster, cluster.claims, lambda candidate: None)


@pytest.mark.slow
@pytest.mark.sample(
    "the next number counts as a repetition", "a command is early only if it is a repetition"
)
@pytest.mark.parametrize("mistake", MISTAKES)
def test_a_mistake_in_the_sessions_is_not_proved(mistake, tmp_path):
    lemma, right, wrong = MISTAKES[mistake]
    # The search for a whole counterexample is dear, and cannot make a lemma proved.
    with patch.object(LemmaProver, "_find_counterexample", return_value=None):
        assert prover_with(tmp_path, right, wrong).failure(lemma).word == "unknown"


@pytest.mark.slow
def test_without_a_mistake_each_of_these_lemmas_is_proved(tmp_path):
    assert list(prover_with(tmp_path, BELOW_LOW, BELOW_LOW).failures()) == []
