"""The examples in the docstrings of the inference rules get the modes that they name."""

import inspect
import re
from pathlib import Path

import pytest

from bloomish.analysis.check_pipeline import analyse, load_for_analysis
from bloomish.analysis.dependency_graph_queries import AnalysisGraph
from bloomish.analysis.inference_rules import REFINEMENTS, TRANSFER
from bloomish.analysis.monotonicity_inference import infer_modes
from bloomish.analysis.monotonicity_modes import MEANING, mode_label
from tests.pages import ROOT

MODE = re.compile(r"# (Const|Grow|Event|Part|Retract|Det|Seq|Nondet)$")
RULES = (*TRANSFER, *REFINEMENTS)
SHOP = """\
from bloomish import *
from bloomish import _

item, n, to, x = variables("item n to x")


class Shop(Program):
    order = channel(to=Address, item=str, n=int)     # Event: messages
    cancel = channel(to=Address, item=str, n=int)    # Event
    orders = table(item=str, n=int)                  # Grow: all orders that have arrived
    cancels = table(item=str, n=int)                 # Grow
    most = table(item=Key(str), n=Max(int))          # Grow: the largest order of each item
    pending = scratch(item=str, n=int)               # Retract: orders that are not cancelled
    price = const(item=str, n=int)                   # Const
    shops = roster("shop")                           # Const
    timer = periodic(1.0)

    view = scratch(item=str, n=int)                  # the examples fill these
    late = scratch(item=str, at=float)
    kept = table(item=str, n=int)
    stock = table(item=Key(str), n=int)
    sent = channel(to=Address, item=str, n=int)
    best = channel(to=Key(Address), item=Key(str), n=Max(int))

    price <= [("apple", 1), ("pear", 2)]
    orders(item, n) <= order(_, item, n)
    cancels(item, n) <= cancel(_, item, n)
    most(item, n) <= order(_, item, n)
    pending(item, n) <= orders(item, n) & notin(cancels(item, n))
"""
"""The program to which the examples in the docstrings add their rules."""


def label(rule):
    """Return the name of a rule in reports, such as `T8`."""
    return rule.__name__.partition("_")[0].upper()


def test_the_manual_has_the_meaning_of_each_mode() -> None:
    page = (ROOT / "docs/reference/verdicts.md").read_text()
    for mode, meaning in MEANING.items():
        assert f"| `{mode_label(mode.word)}` | {meaning} |" in page


@pytest.mark.slow(quick=4)
@pytest.mark.parametrize("rule", RULES, ids=label)
def test_every_rule_has_an_example_that_it_decides(rule, tmp_path: Path) -> None:
    lines = [line[4:] for line in inspect.getdoc(rule).splitlines() if line.startswith("    ")]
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
