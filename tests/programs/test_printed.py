"""What `bloomish coordinate TARGET -o file.py` writes: the user's program, short and unchanged."""

import re
from collections import Counter
from collections.abc import Mapping
from dataclasses import replace
from pathlib import Path

import pytest

from bloomish import ir
from bloomish.analysis.check_pipeline import check
from bloomish.analysis.coordinate import Coordinated, coordinate
from bloomish.notation.printer import deployment_text
from bloomish.runtime.simulation.world.simulated_cluster import load_cluster
from bloomish.targets.program_loading import load
from tests.programs.applications import APPLICATIONS, Application
from tests.programs.plans import coordinated

LINES = {
    "bank": 220,
    "cart:destructive": 111,
    "concatenation": 75,
    "first_come_lock": 335,
    "garbage": 90,
    "promotion": 110,
    "register": 310,
    "user_names": 285,
    "word_count": 80,
}
"""The maximum number of lines, including the comments of the program.

The log changes the rules of one voice, so a program with replies has these written out.
"""

every = pytest.mark.parametrize("application", APPLICATIONS, ids=lambda one: one.name)


def content(program: ir.Program) -> Mapping[str, object]:
    """Return all that a program says, without the order in which it says it."""
    return {
        "collections": Counter(program.collections),
        "rules": Counter(replace(rule, name="", origin="") for rule in program.rules),
        "facts": Counter(program.facts),
        "guards": Counter(program.guards),
        "assumptions": Counter(program.assumptions),
        "functions": Counter(program.functions),
        "lattices": Counter(program.lattices),
    }


def printed(made: Coordinated, file: Path) -> str:
    """Write a coordinated program to a file; return the text, which says the same when loaded."""
    text = deployment_text(made.deployed.deployment)
    file.write_text(text)
    loaded = load(str(file)).cluster
    assert loaded is not None
    for role, again in zip(made.deployed.deployment.roles, loaded.deployment.roles, strict=True):
        assert (again.name, again.size) == (role.name, role.size)
        assert again.program.name == role.program.name
        assert content(again.program) == content(role.program)
    assert deployment_text(loaded.deployment) == text
    return text


@pytest.mark.slow(quick=1)
@pytest.mark.sample("word_count", "register", "bank")
@every
def test_what_is_printed_is_short_and_the_same(application: Application, tmp_path: Path) -> None:
    made = coordinated(application.target)
    lines = printed(made, tmp_path / "printed.py").splitlines()
    assert len(lines) <= LINES[application.name]
    assert max(map(len, lines)) <= 100
    report = check(str(tmp_path / "printed.py"))
    assert report.status == 0
    assert report.modes == made.after.modes


@pytest.mark.slow(quick=1)
@pytest.mark.sample(4)
@every
def test_what_is_printed_runs(application: Application, tmp_path: Path) -> None:
    file = tmp_path / "printed.py"
    file.write_text(deployment_text(coordinated(application.target).deployed.deployment))
    world = application.played(load_cluster(str(file)), more=application.ends)
    assert not application.wrong(world)
    assert application.answered(world)


@pytest.mark.slow
def test_modules_are_imported_and_classes_keep_their_names() -> None:
    text = deployment_text(coordinate("bloomish.programs.user_names").deployed.deployment)
    assert "from bloomish.programs.log.ordering import Replicated\n" in text
    assert "from bloomish.programs.log.outboxes import DurableDetectingOutbox\n" in text
    assert '    order = use(Replicated, replica="registry")\n' in text
    assert 'class Names(Program):\n    """' in text
    names = re.findall(r"(?m)^class .*", re.sub(r'digest="\w{16}"', "digest", text))
    # Only the client has the FIFO channel on which it hands each reply to itself.
    assert names == [
        "class Names(Program):",
        "class Registry(Names, digest):",
        "class Names_2(Program):",
        "class Client(Names_2):",
    ]


@pytest.mark.slow
def test_two_modules_share_a_name(tmp_path: Path) -> None:
    text = printed(coordinate("tests.programs.worlds.banks:answering"), tmp_path / "printed.py")
    assert '    commit = use(RowKeeper, Submitter, keeper="bank")\n' in text


@pytest.mark.slow
def test_a_module_that_was_changed_is_written_out() -> None:
    deployment = coordinate("bloomish.programs.user_names").deployed.deployment
    registry = next(role for role in deployment.roles if role.name == "registry")
    rules = tuple(
        rule for rule in registry.program.rules if rule.name != "order.log.detector.told_2"
    )
    changed = replace(registry, program=replace(registry.program, rules=rules))
    roles = tuple(changed if role is registry else role for role in deployment.roles)
    text = deployment_text(replace(deployment, roles=roles))
    assert "    order = use()\n" in text
    assert 'path="order.log.detector"' in text
