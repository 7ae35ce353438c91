"""Which rules and collections a property or a question depends on."""
# fmt: off

from bloomish import (
    Program,
    SetUnion,
    _,
    assume,
    each,
    eventually,
    input,
    invariant,
    notin,
    roster,
    scratch,
    size,
    table,
    variables,
)
from bloomish.runtime.simulation.world.coverage_probes import invariant_rules, premises
from bloomish.runtime.simulation.world.program_slicing import Dependencies, slice_cluster
from bloomish.runtime.simulation.world.property_collections import property_collections
from bloomish.runtime.simulation.world.simulated_cluster import SimulatedCluster, cluster_of_target
from bloomish.targets.program_loading import load

item, n, node, what, who, words = variables("item n node what who words")


def simulated(name: str) -> SimulatedCluster:
    return cluster_of_target(load(f"{__file__}:{name}"))


class Watched(Program):
    """Properties that look through views."""

    shops = roster("watched")
    order = input(item=str, n=int)
    orders = table(item=str, n=int)
    log = table(item=str)
    large = scratch(item=str)
    odd = scratch(item=str)
    shared = scratch(item=str)
    kept = table(item=str, n=int)
    wrong = invariant(item=str)
    some = eventually(item=str)

    kept <= [("a", 1)]
    assume("fd", kept, key="item", value="n")
    orders(item, n) <= order(item, n)
    log(item) <= order(item, _)
    large(item) <= orders(item, n) & (n > 9)
    odd(item) <= orders(item, n) & (n % 2 == 1)
    shared(item) <= orders(item, _)
    kept(item, size(shops)) <= shared(item)
    some(item) <= shared(item)
    wrong(item) <= large(item) & log(item)
    wrong(item) <= odd(item) & orders(item, n) & (n > 0) & (10 // n > 1) & notin(shared(item))


def test_what_only_serves_a_property() -> None:
    assert property_collections(Watched.ir) - {"pre", "post"} == {"wrong", "some", "large", "odd"}
    joined, denying, viewed = invariant_rules(Watched.ir)
    assert [rule.head for rule in (joined, denying, viewed)] == ["wrong", "wrong", "large"]
    assert premises(joined) is None and premises(viewed) == [viewed.body[0]]
    assert premises(denying) == list(denying.body[:3])  # a probe must not divide


class Probed(Program):
    """Invariants whose premises are hard to tell from the rest."""

    rows = table(n=int, words=SetUnion(str))
    edge = table(n=int, node=int)
    path = scratch(n=int, node=int)
    missing = invariant(n=int)
    empty = invariant(n=int)
    computed = invariant(n=int)
    circle = invariant(n=int)

    missing(n) <= rows(n, _) & notin(edge(n, _))
    empty(0) <= notin(edge(_, _))
    computed(n) <= (
        rows(n, words) & each(what, words) & notin(edge(n, _)) & words.contains("x") & (what != "")
    )
    circle(n) <= path(n, n) & rows(_, words) & each(what, words)
    path(n, node) <= edge(n, node)
    path(n, node) <= path(n, who) & edge(who, node)


def test_a_premise_is_an_atom_or_a_comparison_of_its_values() -> None:
    missing, empty, computed, circle, *paths = invariant_rules(Probed.ir)
    assert [rule.head for rule in paths] == ["path", "path"]
    assert premises(missing) == [missing.body[0]] and premises(computed) == [computed.body[0]]
    assert premises(empty) is None and premises(circle) is None


def test_a_part_has_its_own_facts_and_assumptions_and_the_groups_that_it_counts() -> None:
    whole = simulated("Watched")
    assert Dependencies(whole).count_rules([("watched-0", "wrong")]) == 2
    for wanted, names in (("kept", "shops order orders shared kept"), ("log", "order log")):
        (part,) = slice_cluster(
            whole, Dependencies(whole).transitive_dependencies([("watched-0", wanted)])
        ).members
        assert [c.name for c in part.program.collections] == names.split()
        assert len(part.program.facts) == len(part.program.assumptions) == (wanted == "kept")
