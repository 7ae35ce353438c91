"""The checker of proofs.  Only this file makes a `Theorem`.

A *step* concludes a fact about a place.  It tests its conditions with `require`, and yields what it
rests on: other claims, goals for the solver, and promises of the program.  A search chooses the
step, gives it hints, and finds a theorem for each premise.  A bad choice only loses the proof.
"""

from __future__ import annotations

from collections.abc import Callable, Hashable, Iterator, Sequence
from enum import StrEnum
from typing import NamedTuple, TypeVar

from bloomish.analysis.logic.formulas import Term, Theory
from bloomish.analysis.logic.solver import Answer, Search, solve
from bloomish.analysis.logic.values import Unsupported
from bloomish.analysis.proofs.normal import Place, Promise


class Fact(StrEnum):
    """What can be proved about a place."""

    WORD = "a word of a verdict is right for it"
    ENDS = "it ends the same in all runs with the same inputs and logs"
    FUNCTION = "its end is a function of the set of arrivals at its node"
    RISES = "one of its rules derives no less if certain places grow"
    KEEPS = "it never loses a row, and no cell falls; or it hands over events"
    KEY = "no run has a key conflict in it that another run lacks"
    GOES_ON = "a key conflict in it only rejects arrivals, and never stops the node"
    SHARED = "all nodes of its role get the same rows for it"
    FOLLOWS = "it ends as a function of the inputs, and of certain shared places"
    SAME = "it ends the same at all nodes of its role"
    BELOW = "it shows only what it would show if every message were kept"

    def __call__(self, place: Place, *about: Hashable) -> Claim:
        return Claim(self, place, about)


class Claim(NamedTuple):
    """That a fact holds.  Its steps get `about` as further arguments."""

    fact: Fact
    place: Place
    about: tuple[Hashable, ...]


class Goal(NamedTuple):
    """That a formula contradicts a theory, whose axioms contain `promises`."""

    theory: Theory
    failure: Term
    promises: frozenset[Promise]


class Theorem(NamedTuple):
    """A claim or goal that holds if the `promises` do.  `methods` names the steps, for reports."""

    claim: Claim | Goal
    methods: frozenset[str]
    promises: frozenset[Promise]


Premises = Iterator[Claim | Goal | Promise | None]
Step = TypeVar("Step", bound=Callable[..., Premises])
STEPS: dict[Callable[..., Premises], tuple[Fact, str]] = {}


def proves(fact: Fact, method: str = "core") -> Callable[[Step], Step]:
    """Declare a step.  If it asks the solver, its own name is that of its method."""

    def declare(step: Step) -> Step:
        STEPS[step] = fact, method
        return step

    return declare


def require(condition: object, why: str = "") -> None:
    if not condition:
        raise Unsupported(why)


def derive(
    claim: Claim,
    step: Callable[..., Premises],
    hints: Sequence[object],
    find: Callable[[Claim | Goal], Theorem],
) -> Theorem:
    """Return the theorem that a step concludes; raise Unsupported, or whatever `find` raises."""
    (fact, method), place = STEPS[step], claim.place
    require(fact is claim.fact)
    require(not place.opaque or fact not in (Fact.FUNCTION, Fact.RISES, Fact.SHARED), place.opaque)
    methods: set[str] = set()
    promises: set[Promise] = set()
    for premise in step(place, *claim.about, *hints):
        if isinstance(premise, (Claim, Goal)):
            theorem = find(premise)
            require(theorem.claim == premise)
            methods |= theorem.methods
            promises |= theorem.promises
            method = step.__name__.replace("_", " ") if isinstance(premise, Goal) else method
        elif premise is not None:
            promises.add(premise)
    return Theorem(claim, frozenset({*methods, method}), frozenset(promises))


def refute(goal: Goal, steps: int, search: Search) -> tuple[Theorem | None, Answer]:
    """Ask the solver about a goal.  Only "unsat" is a proof."""
    answer = solve(goal.theory, goal.failure, steps, search)
    return Theorem(goal, frozenset(), goal.promises) if answer.result == "unsat" else None, answer
