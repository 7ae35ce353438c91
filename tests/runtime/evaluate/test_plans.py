"""Plans as text, as `bloomish show TARGET --format plan` prints them.

`python -m tests.runtime.evaluate.test_plans` writes the golden files anew; read the difference
before you commit it.
"""

import re
from pathlib import Path

import pytest

from bloomish import Program, function, input, output, variables
from bloomish.ir.python_references import Externals
from bloomish.programs.log.packing import with_set_marks
from bloomish.runtime.evaluate.evaluators import make_evaluator
from bloomish.runtime.evaluate.plan.plan_printer import plans_text
from bloomish.targets.program_loading import load
from bloomish.targets.roles_and_nodes import target_roles
from tests.runtime.evaluate.test_agreement import needs_engine

GOLDEN = Path(__file__).parents[2] / "golden" / "plan"
TARGETS = {
    "cart": "bloomish.programs.cart:lattice",
    "closure": "bloomish.programs.closure",
    "shortest_path": "bloomish.programs.shortest_path",
}


def printed(target: str) -> str:
    """Return a plan without the remarks on its source, whose lines move."""
    return re.sub(r"(?m)^    (from|note:|help:) .*\n", "", plans_text(target_roles(load(target))))


@pytest.mark.parametrize("name", TARGETS)
def test_plan(name: str) -> None:
    assert printed(TARGETS[name]) == (GOLDEN / f"{name}.txt").read_text()


def test_a_changed_total_is_found_without_reading_the_others() -> None:
    assert "find total #2(c0, c1, _) by key" in printed("benchmarks.growth.changes:Totals")


def test_a_lookup_does_not_copy_its_map_for_python() -> None:
    assert "at(whole, key, None)" in printed("benchmarks.growth.changes:Mapped")


@function
def changed(n: int) -> int:
    return n + 1


n = variables("n")


class Changing(Program):
    put = input(n=int)
    got = output(n=int)
    got(changed(n)) <= put(n)


@needs_engine
def test_evaluators_share_a_plan_but_not_its_functions() -> None:
    def evaluator(given):
        return make_evaluator(Changing.ir, Externals({"changed": given}), which="engine")

    made = [evaluator(lambda n, step=step: n + step) for step in (1, 2)]
    for one in made:
        one.insert("put", [(1,)])
        one.tick(0.0)
    assert [one.contents("got") for one in made] == [[(2,)], [(3,)]]
    assert made[0].plan is made[1].plan
    assert evaluator(with_set_marks.__wrapped__).plan != made[0].plan, "the engine has this one"


if __name__ == "__main__":
    GOLDEN.mkdir(exist_ok=True)
    for name, target in TARGETS.items():
        (GOLDEN / f"{name}.txt").write_text(printed(target))
