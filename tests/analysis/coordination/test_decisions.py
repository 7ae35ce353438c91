"""What is inserted into every program, and proof that no wording affects it."""

from dataclasses import fields
from typing import Any

import pytest

from bloomish import check, coordinate
from bloomish.analysis.check_pipeline import load_for_analysis
from bloomish.analysis.check_result import Fix
from bloomish.analysis.compile_target_services import target_for_cluster
from bloomish.analysis.coordination.plan.coordination_plan import InsertionRefusal
from bloomish.analysis.points_of_order import OrderFinding, RetractionOrigin
from bloomish.ir.service_structure import is_uncompiled_service
from bloomish.targets.target_spec import TargetSpec
from tests.analysis.coordination.sample import sampled
from tests.programs.decisions import (
    ORDINARY,
    decisions,
    digest,
    golden,
    golden_digests,
    target,
    targets,
)

TEXTS = {OrderFinding: "why", RetractionOrigin: "why", Fix: "text", InsertionRefusal: "why"}
GOLDEN = golden()
CLUSTERS = [n for n in GOLDEN if n.startswith("programs.") and n.partition(":")[2].islower()]
"""The names of the shipped clusters."""


@pytest.fixture
def seen(monkeypatch: pytest.MonkeyPatch) -> dict[type, int]:
    """Replace every explanatory text by `x`, and count them."""
    seen = dict.fromkeys(TEXTS, 0)
    for kind, text in TEXTS.items():
        assert text in {field.name for field in fields(kind)}
        monkeypatch.setattr(kind, "__init__", _silenced(kind, text, seen))
    return seen


def is_shipped_with_a_plan(name: str) -> bool:
    return name in CLUSTERS and len(GOLDEN[name]) > 1


@pytest.mark.slow
@pytest.mark.sample(5)
@pytest.mark.parametrize("name", sampled(GOLDEN, 40, is_shipped_with_a_plan))
def test_every_program_gets_the_coordination_that_it_had(name: str, seen: dict[type, int]) -> None:
    """No decision can depend on a text, because all are the same."""
    made = coordinate(target(name))
    assert decisions(made) == GOLDEN[name]
    assert digest(made) == golden_digests()[name]


def test_every_golden_plan_has_a_digest() -> None:
    assert [*golden_digests()] == [*GOLDEN, *ORDINARY]


@pytest.mark.slow
@pytest.mark.sample("programs.user_names:cluster")
@pytest.mark.parametrize("name", [*filter(is_shipped_with_a_plan, GOLDEN)])
def test_the_verdicts_on_paxos_that_the_planner_leaves_out_change_nothing(name: str) -> None:
    made = coordinate(target(name))
    whole = check(target_for_cluster(TargetSpec(name), made.deployed))
    words = {verdict.collection: verdict.word for verdict in whole.verdicts}
    assert all(words.pop(verdict.collection) == verdict.word for verdict in made.after.verdicts)
    assert all(".log." in name for name in words) and whole.status == made.after.status


@pytest.mark.campaign
def test_the_golden_file_has_all_programs() -> None:
    services = {
        n
        for n, v in targets().items()
        if any(is_uncompiled_service(p) for p, _ in load_for_analysis(v).programs)
    }
    assert GOLDEN.keys() == targets().keys() - services


def test_every_kind_of_text_is_replaced(seen: dict[type, int]) -> None:
    for name in ("racing:M10", "unsettled:M25"):
        coordinate(target(f"tests.programs.micro.{name}"), log="contract")
    assert all(seen.values())


def _silenced(kind: type, text: str, seen: dict[type, int]) -> Any:
    """Return a constructor that forgets its text."""
    original: Any = kind.__init__

    def silenced(self: Any, *args: Any, **named: Any) -> None:
        original(self, *args, **named)
        object.__setattr__(self, text, "x")
        seen[kind] += 1

    return silenced
