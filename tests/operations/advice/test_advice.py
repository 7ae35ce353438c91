"""Runs the scenarios, and compares them with the advice in the source."""

import ast
from importlib import import_module
from pathlib import Path

import pytest

from bloomish.cli.advice import CLUSTER, add_cluster_option
from tests.operations.advice import inventory
from tests.operations.advice.scenario import SCENARIOS
from tests.operations.advice.site import Site
from tests.waiting import until

for path in sorted(Path(__file__).parent.glob("[!_]*.py")):
    if not path.stem.startswith(("test_", "conftest")):
        import_module(f"tests.operations.advice.{path.stem}")

CASES = {
    f"{scenario.play.__name__}-{kind.name}": (scenario, kind)
    for scenario in SCENARIOS
    for kind in scenario.kinds
}
CASES = dict(sorted(CASES.items(), key=lambda case: (case[1][1].source, case[1][1].name)))
"""Cases with one program follow each other, so that it is loaded and planned only once."""
IN_CI = [
    name
    for name, (scenario, kind) in CASES.items()
    if scenario.is_in_ci and kind is scenario.kinds[0]
]


@pytest.mark.slow
@pytest.mark.sample(*IN_CI)
@pytest.mark.parametrize("case", CASES)
def test_advice_leads_to_a_healthy_cluster(case, site_of):
    scenario, kind = CASES[case]
    with site_of(Site, kind) as site:
        if scenario.begins:
            site.begin()
        scenario.play(site)
        assert site.followed == scenario.phrases
        site.wait_for_health()
        site.put("last")
        until(site.has_all_words)


@pytest.mark.slow
def test_each_advice_has_a_scenario():
    phrases = {phrase for scenario in SCENARIOS for phrase in scenario.phrases}
    followed = {phrase: inventory.advice_of(phrase) for phrase in phrases}
    assert not [phrase for phrase, advice in followed.items() if advice is None]
    untested = [
        f"{file}: {advice.command} in {advice.text!r}"
        for advice, file in inventory.inventory().items()
        if not any(inventory.is_part_of(advice, whole) for whole in followed.values())
    ]
    assert not untested, "add a scenario to tests/operations/advice:\n" + "\n".join(untested)


def test_the_inventory_finds_advice_however_it_is_written():
    tree = ast.parse(
        '''"""See `bloomish a`."""
FIX = "run `bloomish b`"
def fix(name): return f"first {FIX}, then `bloomish c {name}`"
option(help="like `bloomish d`")
raise OldError("`bloomish e` has failed", fix=f"or {fix(name)}")
log.warning("`bloomish f` is late\\n  help: `bloomish g`")
'''
    )
    texts = [*filter(None, inventory._texts(tree, inventory._named_texts([tree])))]
    both = "first run `bloomish b`, then `bloomish c {}`"
    assert texts == ["run `bloomish b`", both, f"or {both}", "`bloomish g`"]


def test_only_commands_of_a_help_get_the_cluster_file(monkeypatch):
    text = "`bloomish found` fails\n  help: `bloomish admin skip`, `bloomish query --store s`"
    monkeypatch.delenv(CLUSTER, raising=False)
    completed = text.replace("skip`", "skip --cluster 'a b\\1.toml'`")
    assert add_cluster_option(text, "a b\\1.toml") == completed
    monkeypatch.setenv(CLUSTER, "a.toml")
    assert add_cluster_option(text, "a.toml") == text
