"""The checker of proofs.  Only this file makes a `Theorem`.

A *place* is a collection as one role has it.  A *claim* says that a fact holds of a place, such as
"this table never loses a row".

A *step* is a generator that concludes a claim.  It tests its conditions with `require`, and yields
its premises: other claims, goals for the solver, and promises of the program.  `calm` in
`verdict_steps.py` is a short example.

The search in `prover.py` chooses the step, gives it hints, and finds a theorem for each premise.
`derive` checks that each theorem is about its premise.  So a bad choice only loses the proof.

A *run* delivers every message at least once, in any order and in any batches.  It is *quiescent* if
no empty tick, timer or repeated message changes anything.  The *end* of a collection is the set of
rows that it holds at quiescence.  For a collection of events, the end is the set of all rows that
it has ever had.  Each fact is about all runs with the same inputs and the same seed.
"""

from collections.abc import Callable, Hashable, Iterator, Sequence
from enum import StrEnum
from typing import NamedTuple

from bloomish.analysis.logic.smt_formulas import Term, Theory
from bloomish.analysis.logic.solver import Search, SolverAnswer, solve
from bloomish.analysis.logic.value_encoding import UnsupportedRule
from bloomish.analysis.proofs.normal_form import Place
from bloomish.analysis.proofs.protocol_promises import Promise


class Fact(StrEnum):
    """What can be proved about a place."""

    WORD = "has the facts that its word promises"
    ENDS = "ends the same in all runs with the same inputs and logs"
    FUNCTION = "ends as a function of the set of arrivals at its node"
    RISES = "has a rule that derives no less if certain places grow"
    KEEPS = "never loses a row or a part of a cell, or hands over events"
    KEY = "has no key conflict in any run"
    REJECTS = "rejects the same arrivals in all runs"
    GOES_ON = "never stops its node by a key conflict"
    PACED = "does not depend on the empty ticks between commands"
    IN_TIME = "hands a seal all that it needs before a part ends"
    SHARED = "gets the same rows at all nodes of its role"
    FOLLOWS = "ends as a function of the inputs, and of certain shared places"
    SAME = "ends the same at all nodes of its role"
    BELOW = "shows only what it would show if every message were kept"

    def __call__(self, place: Place, *about: Hashable) -> Claim:
        return Claim(self, place, about)


class Claim(NamedTuple):
    """The claim that a fact holds of a place.  A step gets `about` as further arguments."""

    fact: Fact
    place: Place
    about: tuple[Hashable, ...]


class SolverGoal(NamedTuple):
    """A goal for the solver: to show that the formula `failure` is impossible under `theory`.

    The axioms of `theory` rely on `promises`.
    """

    theory: Theory
    failure: Term
    promises: frozenset[Promise]


class Theorem(NamedTuple):
    """A claim or goal that holds if the `promises` do.  `methods` names the steps, for reports."""

    claim: Claim | SolverGoal
    methods: frozenset[str]
    promises: frozenset[Promise]
    step: Callable[..., Premises] | None = None
    """The step that concluded the claim.  None for a goal, which the solver proves."""
    premises: tuple[Theorem, ...] = ()


Premises = Iterator[Claim | SolverGoal | Promise | None]
STEPS: dict[Callable[..., Premises], tuple[tuple[Fact, ...], str]] = {}


def proves[ProofRule: Callable[..., Premises]](
    *facts: Fact, method: str = "core"
) -> Callable[[ProofRule], ProofRule]:
    """Declare a step that may conclude these `facts`.

    Reports name the step by `method`, or by its own name if it asks the solver.

    The docstring of a step has its statement, then its `Premises:`, then the `Reason:` why it is
    sound.  `check --explain` prints the statement.
    """

    def declare(step: ProofRule) -> ProofRule:
        """Note the facts that a step may conclude."""
        STEPS[step] = facts, method
        return step

    return declare


def require(condition: object, why: str = "") -> None:
    """Give up a step unless a condition holds.  `why` is for the report."""
    if not condition:
        raise UnsupportedRule(why)


def derive(
    claim: Claim,
    step: Callable[..., Premises],
    hints: Sequence[object],
    find: Callable[[Claim | SolverGoal], Theorem],
) -> Theorem:
    """Return the theorem that a step concludes; raise UnsupportedRule, or what `find` raises."""
    facts, method = STEPS[step]
    fact = claim.fact
    place = claim.place
    require(fact in facts)
    require(not place.opaque or fact not in (Fact.FUNCTION, Fact.RISES, Fact.SHARED), place.opaque)
    methods: set[str] = set()
    promises: set[Promise] = set()
    premises: list[Theorem] = []
    for premise in step(place, *claim.about, *hints):
        if isinstance(premise, (Claim, SolverGoal)):
            theorem = find(premise)
            require(theorem.claim == premise)
            premises.append(theorem)
            methods |= theorem.methods
            promises |= theorem.promises
            method = step.__name__.replace("_", " ") if isinstance(premise, SolverGoal) else method
        elif premise is not None:
            promises.add(premise)
    return Theorem(claim, frozenset({*methods, method}), frozenset(promises), step, tuple(premises))


def refute(goal: SolverGoal, steps: int, search: Search) -> tuple[Theorem | None, SolverAnswer]:
    """Ask the solver about a goal.  Only "unsat" is a proof."""
    answer = solve(goal.theory, goal.failure, steps, search)
    return Theorem(goal, frozenset(), goal.promises) if answer.result == "unsat" else None, answer
