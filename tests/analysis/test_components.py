"""`check` searches, caches and reports each component of a program alone."""

import json
from collections import Counter

import pytest
from click.testing import CliRunner

from bloomish import check
from bloomish.analysis import result_cache
from bloomish.analysis.check_pipeline import as_deployment
from bloomish.analysis.components import components
from bloomish.analysis.dependency_graph import DependencyGraph
from bloomish.cli.check import check as command
from bloomish.runtime.simulation.explore import check_with_counterexamples
from tests.analysis.coordination.case_files import Case
from tests.ordinary.composition import composed, feature

TWO = """  server * 2:
    value(k, v) <+- a(_, k, v){first}
    other(k, v) <+- b(_, k, v){second}
  client:
    a(x, k, v) <~ put(k, v) & servers(x)
    b(x, k, v) <~ drop(k, v) & servers(x)
"""
FEATURE = """
class Shop#(Program):
    sell# = input(item=str, amount=int)
    stock# = table(item=Key(str), left=int, durable=True)
    stock#(item, n - amount - #) <+- sell#(item, amount) & stock#(item, n)
    stock#(item, 1 // amount) <+ sell#(item, amount) & notin(stock#(item, _))
"""
HEAD = 'from bloomish import *\namount, item, n = variables("amount item n")\n'


def shops(count):
    roles = ", ".join(f"shop{number}=Shop{number}" for number in range(count))
    classes = "".join(FEATURE.replace("#", str(number)) for number in range(count))
    return f"{HEAD}{classes}\ncluster = Cluster({roles})\n"


@pytest.fixture
def checked(tmp_path, monkeypatch):
    """Return a function that checks a text with the command, and with a cache of some name."""

    def run(text, *options, cache="cache"):
        monkeypatch.setattr(result_cache, "cache_folder", lambda: tmp_path / cache)
        (tmp_path / "shops.py").write_text(text)
        result = CliRunner().invoke(command, [str(tmp_path / "shops.py"), *options])
        assert result.exception is None, result.exception
        return result.stdout

    return run


@pytest.fixture
def searched(monkeypatch):
    """Return the list of the collections whose components have been searched."""
    names = []
    search = check_with_counterexamples._search

    def noted(part, **options):
        names.extend(verdict.collection for verdict in part.report.verdicts)
        return search(part, **options)

    monkeypatch.setattr(check_with_counterexamples, "_search", noted)
    return names


@pytest.mark.parametrize(
    ("first", "second", "count"),
    [
        ("", "", 2),
        (" & fixed(k, _)", " & fixed(k, _)", 2),
        (" & view(k, _); view(k, v) <= fixed(k, v)", " & view(k, _)", 2),
        (" & view(k, _); view(k, v) <= ask(k, v)", " & view(k, _)", 1),
        (" & beat(_)", " & beat(_)", 1),
        ("", " & notin(value(k, _))", 1),
        ("", '; assume("copies", value, other)', 1),
        ("", '; protocol(by="luck")', 1),
    ],
    ids="roster constant derived arrival timer negation line protocol".split(),
)
def test_what_connects_two_features(first, second, count):
    cluster = Case("", TWO.format(first=first, second=second), {}).cluster()
    graph = DependencyGraph(as_deployment(cluster).deployment)
    found = components(graph)
    assert len(found) == count
    assert sorted(id for one in found for id in one.own) == sorted(graph.nodes)
    for one in found:  # each has all that its rules read
        assert DependencyGraph(one.target).units


@pytest.mark.slow
@pytest.mark.sample("shared roles")
@pytest.mark.parametrize("is_shared", [True, False], ids=["shared roles", "own roles"])
def test_features_show_the_harms_that_they_show_alone(is_shared):
    names = ["third.library_loans", "third.shift_swap", "first.doors", "timers.turnstiles"]

    def harms(cluster):
        return Counter((one.kind, one.span.file, one.span.line) for one in check(cluster).harms)

    alone = sum((harms(feature(name).cluster) for name in names), Counter())
    assert len(alone) > len(names) and harms(composed(names, is_shared)) >= alone


@pytest.mark.slow
def test_an_edit_searches_only_its_component_again(checked, searched):
    checked(shops(3), "--format", "json")
    searched.clear()
    # The edit moves all lines, and adds a point of order before all others.
    rule = "    stock0(item, 1 // amount) <+ sell0"
    edited = shops(3).replace(rule, f"    stock0(item, n) <- sell0(item, n)\n{rule}")
    report = checked(edited, "--format", "json")
    assert searched == ["shop0.stock0"]
    assert json.loads(report)["harms"] and report == checked(edited, "--format", "json", cache="b")


@pytest.mark.slow
def test_an_edit_of_a_function_searches_its_component_again(checked, searched):
    function = "@function\ndef fee(amount: int) -> int:\n    return amount + 1\n"
    text = shops(2).replace("amount - 1", "fee(amount)").replace(HEAD, HEAD + function)
    checked(text)
    searched.clear()
    checked(text.replace("amount + 1", "amount + 2"))
    assert searched == ["shop1.stock1"]
    impure = text.replace("amount + 1", "amount + len(FEES)") + "FEES = []\n"
    checked(impure), checked(impure)
    assert searched == ["shop1.stock1"] * 3


@pytest.mark.slow
def test_a_long_report_has_a_line_for_each_component(checked):
    lines = checked(shops(10)).splitlines()
    assert len(lines) <= 40
    for number in range(10):
        assert sum(line.startswith(f"shop{number}.stock{number} ") for line in lines) == 1
    assert checked(shops(10), "--why", "all").count("\n== shop") == 10


@pytest.mark.slow
def test_the_causes_of_connected_features_are_grouped_by_file(checked, tmp_path):
    for number in range(10):
        text = FEATURE.replace("#", str(number))
        (tmp_path / f"till{number}.py").write_text(HEAD + text)
    imports = "".join(f"from till{number} import Shop{number}\n" for number in range(10))
    bases = ", ".join(f"Shop{number}" for number in range(10))
    sums = "".join(f"    every(item) <= Shop{at}.stock{at}(item, _)\n" for at in range(10))
    text = f"{HEAD}{imports}class All({bases}):\n    every = output(item=str)\n{sums}"
    assert checked(text, "--why", "all", "--no-explore").count("\n== till") == 10
    chosen = checked(text, "--why", "till3.py", "--no-explore")
    assert "till3.py:" in chosen and "till4.py:" not in chosen
