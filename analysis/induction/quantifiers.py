"""Quantified formulas: their triggers, the signs of their symbols, and their expansion."""

import re
from collections.abc import Iterator, Mapping, Sequence
from functools import lru_cache
from typing import cast

from bloomish.analysis.logic.smt_formulas import (
    FALSE,
    TRUE,
    Sort,
    Term,
    and_,
    exists,
    forall,
    let,
    or_,
)

Use = tuple[str, bool]
"""A pair `(symbol, polarity)`.  The polarity is True if a formula may need the symbol to be true,
and False if it may need the symbol to be false."""
type Tree = str | list[Tree]
"""A parsed term."""


def universal_formula(variables: Sequence[Term], body: Term, asked: Sequence[Term] = ()) -> Term:
    """Return a universal formula, in which both cases of each bool are spelled out.

    The solver instantiates the formula only once it has all rows of the premise, just as a rule
    fires.  Without that trigger, the solver would also work backwards, and invent ever more rows.
    The terms `asked` are added to the trigger.
    """
    others = [variable for variable in variables if variable.sort != "Bool"]
    premises = [
        *_required_subformulas(parse_term(body.text)),
        *(parse_term(term.text) for term in asked),
    ]
    trigger = [
        Term(text) for text in dict.fromkeys(map(_tree_text, filter(_is_trigger_pattern, premises)))
    ]
    wanted = {(term.text, True) for term in others}
    trigger = [term for term in trigger if wanted & symbol_polarities(term.text)]
    is_complete = wanted <= {use for term in trigger for use in symbol_polarities(term.text)}
    formula = forall(others, body, trigger if is_complete else ())
    for variable in variables:
        if variable.sort == "Bool":
            formula = and_(let([(variable, TRUE)], formula), let([(variable, FALSE)], formula))
    return formula


def _required_subformulas(tree: Tree, holds: bool = False) -> Iterator[Tree]:
    """Yield the subformulas that must all be true if `tree` is to have the truth value `holds`."""
    match tree:
        case ["not", part]:
            yield from _required_subformulas(part, not holds)
        case [connective, *parts] if connective == ("and" if holds else "or"):
            for part in parts:
                yield from _required_subformulas(part, holds)
        case _ if holds:
            yield tree


def _is_trigger_pattern(tree: Tree) -> bool:
    """Return whether a term has only variables and the symbols of a theory."""
    if isinstance(tree, list):
        return all(map(_is_trigger_pattern, tree))
    return bool(re.fullmatch(r"[fv]\d+|true|false", tree))


def _tree_text(tree: Tree) -> str:
    return f"({' '.join(map(_tree_text, tree))})" if isinstance(tree, list) else tree


def existential_formula(variables: Sequence[Term], body: Term) -> Term:
    """Return an existential formula, in which both cases of each bool are spelled out."""
    for variable in variables:
        if variable.sort == "Bool":
            body = or_(let([(variable, TRUE)], body), let([(variable, FALSE)], body))
    return exists([variable for variable in variables if variable.sort != "Bool"], body)


@lru_cache(1 << 14)
def symbol_polarities(text: str) -> frozenset[Use]:
    """Return the symbols and variables of a formula, each with its polarity: see `Use`."""
    return frozenset(_polarities_in_tree(parse_term(text), (True,)))


def parse_term(text: str) -> Tree:
    """Return the text of a term as a tree."""
    stack: list[list[Tree]] = [[]]
    for token in re.findall(r"[()]|[^\s()]+", text):
        if token == "(":
            stack.append([])
        else:
            done = stack.pop() if token == ")" else token
            stack[-1].append(done)
    return stack[0][0]


def rename_required_predicates(formula: Term, holds: bool, names: Mapping[str, str]) -> Term:
    """Rename the predicates that must be true for a formula to have the truth value `holds`."""
    return Term(_tree_text(_rename_in_tree(parse_term(formula.text), holds, names)))


def _rename_in_tree(tree: Tree, holds: bool, names: Mapping[str, str]) -> Tree:
    match tree:
        case ["not", part]:
            return ["not", _rename_in_tree(part, not holds, names)]
        case ["forall" | "exists" | "let" as binder, bindings, body]:
            return [binder, bindings, _rename_in_tree(body, holds, names)]
        case ["!", body, *trigger]:
            return ["!", _rename_in_tree(body, holds, names), *trigger]
        case ["and" | "or" as connective, *parts]:
            return [connective, *(_rename_in_tree(part, holds, names) for part in parts)]
        case [str(symbol), *arguments] if holds:
            return [names.get(symbol, symbol), *arguments]
    return names.get(tree, tree) if holds and isinstance(tree, str) else tree


def _polarities_in_tree(tree: Tree, signs: tuple[bool, ...]) -> Iterator[Use]:
    match tree:
        case str():
            yield from ((tree, sign) for sign in signs)
        case ["not", part]:
            yield from _polarities_in_tree(part, tuple(not sign for sign in signs))
        case ["forall" | "exists", _, body] | ["!", body, *_]:
            yield from _polarities_in_tree(body, signs)
        case ["let", bindings, body]:
            yield from _polarities_in_tree(bindings, (True, False))
            yield from _polarities_in_tree(body, signs)
        case ["and" | "or", *parts]:
            for part in parts:
                yield from _polarities_in_tree(part, signs)
        case [symbol, *arguments]:
            yield from _polarities_in_tree(symbol, signs)
            for part in arguments:
                yield from _polarities_in_tree(part, (True, False))


class QuantifierExpander:
    """Spells out the quantifiers of formulas over finite sorts.

    Each variable becomes the parameter of a definition.  So the text stays short, and the solver
    does the copying.
    """

    def __init__(self, elements: Mapping[Sort, Sequence[Term]], sorts: Mapping[str, Sort]) -> None:
        self._elements = elements
        self._sorts = sorts
        """The sort of each variable."""
        self._defined = 0

    def assert_commands(self, formula: Term) -> tuple[list[str], int]:
        """Return the commands that assert a formula, and the size of what they expand to."""
        commands: list[str] = []
        tree, size = self._expand(parse_term(formula.text), commands)
        return [*commands, f"(assert {_tree_text(tree)})"], size

    def _expand(self, tree: Tree, commands: list[str]) -> tuple[Tree, int]:
        match tree:
            case str():
                return tree, 0
            case ["!", body, *_]:
                return self._expand(body, commands)
            case ["forall" | "exists" as quantifier, list(binders), body]:
                body, size = self._expand(body, commands)
                for binder in reversed(binders):
                    name = cast(str, binder[0])
                    if name not in (free := list(dict.fromkeys(self._free_variables(body)))):
                        continue
                    symbol = f"q{self._defined}"
                    self._defined = self._defined + 1
                    parameters = " ".join(
                        f"({variable} {self._sorts[variable]})" for variable in free
                    )
                    commands.append(f"(define-fun {symbol} ({parameters}) Bool {_tree_text(body)})")
                    elements = self._elements[self._sorts[name]]
                    body = ["and" if quantifier == "forall" else "or"]
                    for element in elements:
                        body.append(
                            [
                                symbol,
                                *(
                                    element.text if variable == name else variable
                                    for variable in free
                                ),
                            ]
                        )
                    size *= len(elements)
                return body, size
        parts = [self._expand(part, commands) for part in tree]
        return [part for part, _ in parts], 1 + sum(size for _, size in parts)

    def _free_variables(self, tree: Tree) -> Iterator[str]:
        """Yield the free variables of a term that has no quantifiers."""
        match tree:
            case str():
                yield from [tree] if tree in self._sorts else []
            case ["let", list(pairs), body]:
                yield from (name for pair in pairs for name in self._free_variables(pair[1]))
                yield from (
                    name
                    for name in self._free_variables(body)
                    if all(name != pair[0] for pair in pairs)
                )
            case _:
                yield from (name for part in tree for name in self._free_variables(part))
