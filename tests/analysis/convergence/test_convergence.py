"""Do replicas agree, although the outcome depends on what each had seen when it acted?"""

from dataclasses import replace

import pytest

from bloomish import Program, check, ir
from tests.analysis.convergence.programs import cases, false_friends, systems

FLAGGED = "needs coordination"


def durable(program: type[Program]) -> ir.Program:
    """Return a program whose channels lose nothing."""
    return replace(
        program.ir,
        collections=tuple(
            replace(c, durable=True) if c.kind == "channel" else c for c in program.ir.collections
        ),
    )


@pytest.mark.slow
@pytest.mark.parametrize(
    ("program", "collection", "word"),
    [
        (cases.StoredAndTold, "gone", "convergent"),
        (cases.ChoiceOfChoices, "have", "convergent"),
        (cases.DrawnOnce, "got", FLAGGED),
        (cases.ToldOnce, "gone", FLAGGED),
        (cases.ToldToOthers, "gone", FLAGGED),
        (cases.NeverTold, "gone", FLAGGED),
        (cases.ToldToOne, "gone", FLAGGED),
        (cases.DrawnForEach, "got", FLAGGED),
        (cases.AlwaysNow, "got", FLAGGED),
        (cases.DeletionRaces, "gone", FLAGGED),
        (cases.FirstValue, "reg", FLAGGED),
        (cases.FirstValue, "have", "convergent"),
    ],
)
def test_only_what_all_nodes_are_told_may_depend_on_the_order(
    program: type[Program], collection: str, word: str
) -> None:
    assert check(program).verdict(collection).word == word


@pytest.mark.slow
@pytest.mark.parametrize(
    ("program", "collection", "word"),
    [
        (cases.DrawnOnce, "got", "convergent"),
        (cases.ToldOnce, "gone", "convergent"),
        (cases.ToldToOthers, "gone", FLAGGED),
        (cases.ToldToOne, "gone", FLAGGED),
        (cases.DrawnForEach, "got", FLAGGED),
        (cases.AlwaysNow, "got", FLAGGED),
        (cases.DeletionRaces, "gone", FLAGGED),
    ],
)
def test_a_durable_channel_tells_each_row(
    program: type[Program], collection: str, word: str
) -> None:
    assert check(durable(program)).verdict(collection).word == word


@pytest.mark.parametrize("program", [cases.OnlyForMe, cases.Addressed])
def test_a_collection_may_differ_from_node_to_node(program: type[Program]) -> None:
    report = check(program)
    assert (report.verdict("mine").word, report.verdict("mine").own) == ("monotone", True)
    assert not report.verdict("have").own


SYSTEMS = {
    systems.ObservedRemove: "items",
    systems.Deltas: "shown",
    systems.OneWire: "removed",
    systems.PairOfSets: "removed",
    systems.Text: "visible",
    systems.Siblings: "current",
    systems.SiblingsInALattice: "register",
    systems.Gossip: "known",
    systems.GossipByChance: "known",
    systems.Pull: "known",
    systems.LastWriter: "register",
    systems.CounterByRegister: "total",
}


@pytest.mark.slow(quick=1)
@pytest.mark.sample("ObservedRemove", "Text", "Siblings", "GossipByChance", "Pull", "LastWriter")
@pytest.mark.parametrize("program", SYSTEMS, ids=lambda program: program.__name__)
def test_replicated_data_types_converge(program: type[Program]) -> None:
    report = check(program, replicas=3)
    verdict = report.verdict(SYSTEMS[program])
    assert (verdict.word, verdict.own, verdict.label) == ("convergent", False, "Run")
    assert not report.points


@pytest.mark.slow
def test_a_key_that_only_a_counter_makes_unique_is_not_proved() -> None:
    verdict = check(cases.Numbered, replicas=3, explore=False).verdict("rows")
    assert (verdict.word, verdict.evidence) == (FLAGGED, "not proved")


@pytest.mark.slow
def test_a_total_of_what_only_grows_has_one_outcome() -> None:
    assert check(systems.Counter).verdict("total").word == "eventual"


FALSE_FRIENDS = {
    false_friends.Lamport: "clock",
    false_friends.StandIn: "store",
    false_friends.CausalByNumbers: "delivered",
    false_friends.FirstCome: "owner",
    false_friends.FirstComeAlone: "owner",
    false_friends.ToldToOne: "removed",
    false_friends.AlwaysNow: "seen",
    false_friends.DeletionRaces: "items",
    false_friends.DeletedAndGossiped: "items",
    false_friends.FirstValue: "register",
    false_friends.OnlyTheLarge: "chosen",
    false_friends.Acknowledged: "chosen",
    false_friends.GossipToAFriend: "known",
}


@pytest.mark.slow(quick=2)
@pytest.mark.parametrize("program", FALSE_FRIENDS, ids=lambda program: program.__name__)
def test_what_only_looks_convergent_is_flagged(program: type[Program]) -> None:
    for one in (program, durable(program)):
        assert check(one, explore=False).verdict(FALSE_FRIENDS[program]).word == FLAGGED


@pytest.mark.slow
def test_a_role_of_one_node_tells_nobody() -> None:
    alone = ir.Deployment("alone", (ir.Role("node", cases.StoredAndTold.ir, 1),))
    several = ir.Deployment("several", (ir.Role("node", cases.StoredAndTold.ir, 3),))
    assert check(alone).verdict("gone").word == FLAGGED
    assert check(several).verdict("gone").word == "convergent"
