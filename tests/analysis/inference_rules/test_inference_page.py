"""The page on the inference rules is up to date, and its examples get the modes that they name."""

from __future__ import annotations

import re
from pathlib import Path

import pytest

from bloomish.analysis.check_pipeline import analyse, load_for_analysis
from bloomish.analysis.dependency_graph_queries import AnalysisGraph
from bloomish.analysis.inference_rules import REFINEMENTS, TRANSFER
from bloomish.analysis.monotonicity_inference import infer_modes
from bloomish.analysis.monotonicity_modes import mode_label
from tests import inference_page
from tests.inference_page import SHOP, InferenceRule, examples, label

MODE = re.compile(r"# (Const|Grow|Event|Part|Retract|Det|Seq|Nondet)$")
RULES = (*TRANSFER, *REFINEMENTS)


def test_the_page_on_inference_rules_is_that_of_the_docstrings() -> None:
    assert inference_page.PAGE.read_text() == inference_page.page(), (
        "make it anew: python -m tests.inference_page"
    )


@pytest.mark.slow(quick=4)
@pytest.mark.parametrize("rule", RULES, ids=label)
def test_every_rule_has_an_example_that_it_decides(rule: InferenceRule, tmp_path: Path) -> None:
    lines = list(examples(rule))
    wanted = [(line, found[1]) for line in lines if (found := MODE.search(line))]
    assert wanted, f"{rule.__name__} has no example with a mode"
    names = re.findall(r"^    (\w+) = ", SHOP, re.MULTILINE)
    program = tmp_path / f"example_{rule.__name__}.py"
    program.write_text(
        SHOP
        + "".join(f"\n{name} = Shop.{name}" for name in names)
        + "\nfrom bloomish.programs.protocols.sealing import Receiver"
        + "\n\n\nclass Example(Shop):\n    "
        + "\n    ".join(lines)
        + "\n"
    )
    report = analyse(f"{program}:Example", explain=True)[1]
    inference = infer_modes(AnalysisGraph(load_for_analysis(f"{program}:Example").data))
    modes = {c.unit.rule.span.text.strip(): mode_label(c.mode.word) for c in inference.conclusions}
    if label(rule) == "T15":  # only the report has proofs
        modes = {one.text.strip(): mode_label(one.mode) for one in report.derivations}
    got = [(line, modes.get(MODE.sub("", line).strip(), "not found")) for line in lines]
    assert [(line, mode) for line, mode in got if MODE.search(line)] == wanted
    steps = {
        step.rule
        for derivation in report.derivations
        if any(derivation.text.strip() in line for line, _ in wanted)
        for step in derivation.steps
    }
    assert label(rule) in steps
