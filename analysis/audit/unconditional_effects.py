"""Whether a row always has some effect, whatever its values and the state of its node are.

`guards_of` has only the tests of the state.  A part of a transaction is also lost if a test
of its own values fails, or if it looks up a key that is missing.
"""

from collections.abc import Iterable, Sequence, Set

from bloomish.analysis.audit.row_effects import VIEWS, Effect, Rules, reachable
from bloomish.analysis.audit.symbolic_terms import Test, contradict
from bloomish.analysis.audit.write_commutativity import guards_of, must_succeed


def conditions_of(rules: Rules, effect: Effect) -> set[Test]:
    """Return all tests of an effect that may fail."""
    passed = {
        test
        for test in effect.tests
        if _is_own_row(rules, effect, test) or must_succeed(rules, effect, test)
    }
    failing = {test for test in effect.tests if test not in passed and _may_fail(rules, test)}
    return failing | guards_of(rules, effect)


def _is_own_row(rules: Rules, effect: Effect, test: Test) -> bool:
    """Return whether a test asks for the row that has arrived, or that the effect deletes."""
    name = test.collection
    if name in rules.events and rules.kind(name) in VIEWS:
        return any(rules.declared[name].name == rule.head for rule in effect.rules[:-1])
    return name in rules.events or (effect.rule.op == "<-" and name == effect.head)


def _may_fail(rules: Rules, test: Test) -> bool:
    name = test.collection
    if not name or name in rules.events:
        return True
    if name not in rules.changing:
        # A view of a roster chooses a node.  A lookup by no value of the row reads a setting.
        sources = reachable([name], rules.sources)
        return test.has("column") and all(rules.kind(source) != "roster" for source in sources)
    constants = {at: term.name for at, term in enumerate(test.terms) if term.kind == "constant"}
    return test.has("column") or not any(
        all(repr(fact[at]) == value for at, value in constants.items())
        for fact in rules.facts[name]
    )


def key_lookups_of(rules: Rules, effect: Effect) -> set[Test]:
    """Return the conditions that only fetch the value of a key from a changing collection."""
    tests = conditions_of(rules, effect) - guards_of(rules, effect)
    return {test for test in tests if test.collection in rules.changing - rules.events}


def one_happens(rules: Rules, effects: Iterable[Effect], given: Iterable[Test] = ()) -> bool:
    """Return whether each row that passes the tests `given` has one of some effects."""
    known = set(given)
    return one_holds([conditions_of(rules, effect) - known for effect in effects])


def one_holds(cases: Sequence[Set[Test]]) -> bool:
    """Return whether all tests of some case hold.  Try both outcomes of one test after another."""
    if not (cases and all(cases)):
        return bool(cases)
    test = min(cases[0], key=repr)
    opposites = {other for case in cases for other in case if _are_opposites(test, other)}
    if_passed = [case - {test} for case in cases if case.isdisjoint(opposites)]
    if_failed = [case - opposites for case in cases if test not in case]
    return one_holds(if_failed) and one_holds(if_passed)


def _are_opposites(left: Test, other: Test) -> bool:
    """Return whether one of two tests holds whenever the other fails."""
    if left.collection:
        return contradict(left, other)
    return contradict(left, other) and contradict(
        left._replace(negated=not left.negated), other._replace(negated=not other.negated)
    )


def missable_writes(rules: Rules, writes: Sequence[Effect]) -> list[Effect]:
    """Return the writes to those tables that some row leaves unchanged."""
    return [
        write
        for write in writes
        if not one_happens(rules, (other for other in writes if other.head == write.head))
    ]
