"""Chooses the premises that a claim may need.

With fewer premises, the solver never proves more, but it often finds a proof sooner.
"""

import re
from collections.abc import Iterator, Sequence
from copy import copy
from functools import cache

from bloomish.analysis.logic.smt_formulas import Term, Theory

_SYMBOL = re.compile(r"\b[df]\d+\b")
_DEFINITION = re.compile(r"^\(define-fun (d\d+) (.*)$", re.MULTILINE)
_CONSTANT = re.compile(r"^\(declare-fun (f\d+) \(\)", re.MULTILINE)


def theories_by_relevance(theory: Theory, given: Sequence[Term], claim: Term) -> Iterator[Theory]:
    """Yield theories with more and more of the axioms and of what is given.

    At first, only the functions in the claim count as *known*.  Each theory has the axioms about
    the known functions, and the functions in these axioms become known for the next theory.  An
    axiom is about the newest function in its trigger, or else in its formula.  A formula of `given`
    is added once all its functions are known.
    """
    script = theory.script(())
    bodies = dict(_DEFINITION.findall(script))
    known = {"", *_CONSTANT.findall(script)}

    @cache
    def functions(text: str) -> frozenset[str]:
        names = {*_SYMBOL.findall(text)}
        inside = (functions(bodies[name]) for name in names & bodies.keys())
        return frozenset(names - bodies.keys()).union(*inside)

    def subject(axiom: Term) -> str:
        trigger = axiom.text.rpartition(":pattern")[2]
        return max(functions(trigger), key=lambda name: int(name[1:]), default="")

    def with_only(premises: list[Term]) -> Theory:
        smaller = copy(theory)
        smaller.axioms = premises
        return smaller

    known |= functions(claim.text)
    axioms = None
    while axioms != (axioms := [term for term in theory.axioms if subject(term) in known]):
        known.update(*(functions(term.text) for term in axioms))
        yield with_only([*axioms, *(term for term in given if functions(term.text) <= known)])
    yield with_only([*axioms, *given])
