"""Programs that were written from the manual alone, in batches of ten.

Each has a model-labelled plan in `ORDERS`, which was noted before any plan was seen, and an oracle
of its own in `play`.  The lines that the first plan proposed were added afterwards.

The folder `classic` is no such batch.  It has well-known systems, which also run on processes.
Nor is `timers`.  It has kinds of programs that are easy to refuse, or to coordinate too dearly.
"""

import importlib
from pathlib import Path

import pytest

from bloomish import coordinate, simulate
from tests.ordinary.processes import played
from tests.programs.decisions import digest, golden_digests
from tests.runtime.node.support import async_test

NAMES = sorted(
    f"{path.parent.name}.{path.stem}" for path in Path(__file__).parent.glob("*/[a-z]*.py")
)
WORDS = {"consensus": "log", "local order": "queue", "atomic commit": "commit"}


def program(name):
    return importlib.import_module(f"tests.ordinary.{name}")


@pytest.mark.slow
@pytest.mark.sample(3)
@pytest.mark.parametrize("name", NAMES)
def test_the_plan_is_the_expected_one(name):
    made = coordinate(program(name).cluster)
    assert made.runs and not any(one.answers for one in made.plan.questions)
    orders = [one for one in made.plan.insertions if one.mechanism in WORDS]
    found = {one.role: WORDS[one.mechanism] for one in reversed(orders)}  # a log comes first
    expected = program(name).ORDERS
    if "commit" in found.values():  # a commit is listed only at the role of its coordinator
        found = {role: word for role, word in expected.items() if word == "commit"} | found
    # A queue makes no node wait for another, so not all authors list the queues of clients.
    assert dict.fromkeys(found, "queue") | expected == found
    assert not made.plan.warnings
    assert digest(made) == golden_digests()[f"tests.ordinary.{name}:cluster"]


@pytest.mark.slow
@pytest.mark.sample(3)
@pytest.mark.parametrize("name", NAMES)
def test_the_oracle_holds_under_faults(name):
    simulate(program(name).cluster, coordinate=True, seeds=3, faults="network")(
        program(name).play
    )()


@pytest.mark.slow
@pytest.mark.sample("classic.sharded_bank")
@pytest.mark.parametrize("name", [name for name in NAMES if name.startswith("classic.")])
@async_test
async def test_the_oracle_holds_on_processes_that_are_killed(name, tmp_path):
    await played(program(name).__file__, program(name).play, program(name).VICTIMS, tmp_path)
