"""The proof of a dependency follows a chain of any length."""

import pytest

from bloomish.analysis.dependency_graph_queries import AnalysisGraph
from bloomish.analysis.properties import functional_dependencies
from bloomish.analysis.properties.functional_dependencies import (
    DependencyScope,
    FunctionalDependencies,
)
from bloomish.notation.program import compile
from tests.runtime.evaluate.randomprograms import Features, case
from tests.runtime.simulation.coordinated.trials import cluster_in


def chain(length, key):
    lines = [
        "from bloomish import *",
        "k, v = variables('k v')",
        "class cluster(Program):",
        f"    t0 = table(k={key}, v=int)",
        "    put = input(k=int, v=int); t0(k, v) <= put(k, v)",
    ]
    for n in range(1, length + 1):
        lines.append(f"    t{n} = scratch(k=int, v=int); t{n}(k, v) <= t{n - 1}(k, v)")
    return compile(cluster_in("\n".join(lines))).program


@pytest.mark.parametrize(("key", "determined"), [("Key(int)", {0, 1}), ("int", {0})])
def test_a_key_is_followed_through_more_views_than_fit_on_the_stack(key, determined):
    system = AnalysisGraph(chain(600, key))
    last = next(id for id in system.nodes if id.endswith("t600"))
    found = FunctionalDependencies(system).determined_columns(last, [0], DependencyScope.NODE)
    assert found == determined


def test_a_proof_that_begins_again_has_the_same_result(monkeypatch):
    def proved(system):
        dependencies = FunctionalDependencies(system)
        return [
            dependencies.determined_columns(id, [0], scope)
            for id, node in system.nodes.items()
            if node.columns
            for scope in DependencyScope
        ]

    systems = [AnalysisGraph(case(seed, Features()).program) for seed in range(20)]
    expected = [*map(proved, systems)]
    assert any(len(columns) > 1 for found in expected for columns in found)
    monkeypatch.setattr(functional_dependencies, "MOST_NESTED", 0)
    assert [*map(proved, systems)] == expected
