"""Plans as text, as `bloomish show TARGET --format plan` prints them.

`python -m tests.runtime.test_plans` writes the golden files anew; read the difference before you
commit it.
"""

from __future__ import annotations

from pathlib import Path

import pytest

from bloomish.runtime.plan.text import plans_text
from bloomish.targets.load import load
from bloomish.targets.roles import roles

GOLDEN = Path(__file__).parent.parent / "golden" / "plan"
TARGETS = {
    "cart": "bloomish.programs.cart:lattice",
    "closure": "bloomish.programs.closure",
    "shortest_path": "bloomish.programs.shortest_path",
}


def printed(target: str) -> str:
    return plans_text(roles(load(target)))


@pytest.mark.parametrize("name", TARGETS)
def test_plan(name: str) -> None:
    assert printed(TARGETS[name]) == (GOLDEN / f"{name}.txt").read_text()


def test_a_changed_total_is_found_without_reading_the_others() -> None:
    assert "find total #2(c0, c1, _) by key" in printed("benchmarks.growth.changes:Totals")


def test_a_lookup_does_not_copy_its_map_for_python() -> None:
    assert "at(whole, key, None)" in printed("benchmarks.growth.changes:Mapped")


if __name__ == "__main__":
    GOLDEN.mkdir(exist_ok=True)
    for name, target in TARGETS.items():
        (GOLDEN / f"{name}.txt").write_text(printed(target))
