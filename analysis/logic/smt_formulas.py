"""Terms and formulas as SMT-LIB text, and the theory that declares their symbols.

Symbols are named by a counter.  So equal questions have equal text, which is the key of the cache.
"""

import re
from collections.abc import Callable, Hashable, Iterable, Sequence
from fractions import Fraction
from itertools import count
from typing import Literal, NamedTuple

Sort = Literal["Bool", "Int", "Real"]


class Term(NamedTuple):
    """A term; a formula is a term of the sort Bool."""

    text: str
    sort: Sort = "Bool"


Function = Callable[..., Term]
TRUE, FALSE = Term("true"), Term("false")


def apply_symbol(symbol: str, *args: Term, sort: Sort = "Bool") -> Term:
    """Return a symbol of SMT-LIB, or of a theory, applied to arguments."""
    return Term(f"({symbol} {' '.join([term.text for term in args])})" if args else symbol, sort)


def numeral(value: int | Fraction, sort: Sort = "Real") -> Term:
    """Return a numeral."""
    top = abs(value.numerator)
    bottom = value.denominator
    text = str(top) if sort == "Int" else f"{top}.0" if bottom == 1 else f"(/ {top}.0 {bottom}.0)"
    return Term(f"(- {text})" if value < 0 else text, sort)


def is_positive_number(term: Term) -> bool:
    """Return whether a term is a real numeral above 0, and within the range of floats."""
    return bool(re.fullmatch(r"[1-9]\d{,300}\.0|\(/ \d+\.0 \d+\.0\)", term.text))


def _simplified_connective(
    symbol: str, neutral: Term, deciding: Term, parts: Iterable[Term]
) -> Term:
    """Return a conjunction or disjunction, without the parts that make no difference."""
    retained: list[Term] = []
    for part in parts:
        if part == deciding:
            return deciding
        if part != neutral and part not in retained:
            retained.append(part)
    return (
        apply_symbol(symbol, *retained)
        if len(retained) > 1
        else retained[0]
        if retained
        else neutral
    )


def and_(*parts: Term) -> Term:
    """Return the formula that all parts hold."""
    return _simplified_connective("and", TRUE, FALSE, parts)


def or_(*parts: Term) -> Term:
    """Return the formula that some part holds."""
    return _simplified_connective("or", FALSE, TRUE, parts)


def lazy_or(parts: Iterable[Term]) -> Term:
    """Return `or_` of parts.  The iterable is not read past the first part that is true."""
    return _simplified_connective("or", FALSE, TRUE, parts)


def not_(part: Term) -> Term:
    """Return the formula that a formula does not hold."""
    return FALSE if part == TRUE else TRUE if part == FALSE else apply_symbol("not", part)


def implies(premise: Term, conclusion: Term) -> Term:
    """Return the formula that the conclusion holds if the premise does."""
    return or_(not_(premise), conclusion)


def if_(test: Term, then: Term, otherwise: Term) -> Term:
    """Return one of two terms."""
    if test in (TRUE, FALSE):
        return then if test == TRUE else otherwise
    return apply_symbol("ite", test, then, otherwise, sort=then.sort)


def compare(symbol: str, left: Term, right: Term) -> Term:
    """Return `left < right`, or the same with `<=`, `>` or `>=`.  False is less than true."""
    if left.sort == right.sort != "Bool":
        return apply_symbol(symbol, left, right)
    return apply_symbol(symbol, _to_real(left), _to_real(right))


def equal(left: Term, right: Term) -> Term:
    """Return the formula that two terms are equal.

    Terms of different sorts are compared as reals.
    """
    if left.sort != right.sort:
        left, right = _to_real(left), _to_real(right)
    return TRUE if left == right else apply_symbol("=", left, right)


def all_equal(left: Sequence[Term], right: Sequence[Term]) -> Term:
    """Return the formula that two rows of terms are equal."""
    return and_(*(equal(a, b) for a, b in zip(left, right, strict=True)))


def _to_real(term: Term) -> Term:
    """Return a term as a real.  False is 0, and true is 1."""
    if term.sort == "Bool":
        return if_(term, numeral(1), numeral(0))
    return apply_symbol("to_real", term, sort="Real") if term.sort == "Int" else term


def _binder_text(variables: Sequence[Term]) -> str:
    """Return the text that declares the variables of a quantifier."""
    return " ".join(f"({variable.text} {variable.sort})" for variable in variables)


def exists(variables: Sequence[Term], body: Term) -> Term:
    """Return the formula that a formula holds for some values of these variables."""
    if not variables or body in (TRUE, FALSE):
        return body
    return Term(f"(exists ({_binder_text(variables)}) {body.text})")


def forall(variables: Sequence[Term], body: Term, trigger: Sequence[Term] = ()) -> Term:
    """Return a universal formula.  The solver instantiates it where it meets all of `trigger`."""
    if not variables or body in (TRUE, FALSE):
        return body
    pattern = " ".join(term.text for term in trigger)
    text = f"(! {body.text} :pattern ({pattern}))" if trigger else body.text
    return Term(f"(forall ({_binder_text(variables)}) {text})")


def let(pairs: Sequence[tuple[Term, Term]], body: Term) -> Term:
    """Return the body with each variable replaced by its term."""
    if not pairs or body in (TRUE, FALSE):
        return body
    bound = " ".join(f"({variable.text} {term.text})" for variable, term in pairs)
    return Term(f"(let ({bound}) {body.text})", body.sort)


_DEFINED_NAME = re.compile(r"\bd\d+\b")


def expanded_length(script: str) -> int:
    """Return the length of a `Theory.script` if each use of a defined function had its body.

    The definitions count too, because z3 expands them even if no formula uses them.
    """
    lengths: dict[str, int] = {}
    total = 0
    for line in script.split("\n"):
        names = _DEFINED_NAME.findall(line)
        length = len(line) + sum(lengths.get(name, 0) for name in names)
        if line.startswith("(define-fun d"):
            lengths[names[0]] = length
        total += length
    return total


class Theory:
    """The symbols and axioms of one question."""

    def __init__(self) -> None:
        self.axioms: list[Term] = []
        self._declarations: list[str] = []
        self._numbers = count()
        self._shared: dict[Hashable, Function] = {}
        self._texts: dict[str | bytes, Term] = {}
        self._done: set[Hashable] = set()

    def new_variable(self, sort: Sort = "Real") -> Term:
        """Return a new variable.  The solver refuses a formula in which nothing binds it."""
        return Term(f"v{next(self._numbers)}", sort)

    def variables(self, sorts: Iterable[Sort]) -> list[Term]:
        """Return a new variable for each sort."""
        return [self.new_variable(sort) for sort in sorts]

    def constant(self, sort: Sort = "Real") -> Term:
        """Return a new unknown constant."""
        return self.declare_function((), sort)()

    def declare_function(
        self, sorts: Iterable[Sort], result: Sort, key: Hashable = None
    ) -> Function:
        """Return a new unknown function, or the one that has this `key` and these sorts."""
        signature = f"({' '.join(sorts)}) {result}"
        if (key, signature) in self._shared:
            return self._shared[key, signature]
        name = f"f{next(self._numbers)}"
        self._declarations.append(f"(declare-fun {name} {signature})")

        def function(*args: Term) -> Term:
            """Return the function, applied to arguments."""
            return apply_symbol(name, *args, sort=result)

        if key is not None:
            self._shared[key, signature] = function
        return function

    def unknown(self, key: Hashable, args: Sequence[Term], result: Sort) -> Term:
        """Return the unknown function that `key` names, applied to arguments."""
        return self.declare_function((arg.sort for arg in args), result, key)(*args)

    def define_function(self, parameters: Sequence[Term], body: Term) -> Function:
        """Return the function with this body.  The body is written only once."""
        if body in (TRUE, FALSE):
            return lambda *args: body
        name = f"d{next(self._numbers)}"
        head = f"{name} ({_binder_text(parameters)}) {body.sort}"
        self._declarations.append(f"(define-fun {head} {body.text})")
        return lambda *args: apply_symbol(name, *args, sort=body.sort)

    def encode_string(self, value: str | bytes) -> Term:
        """Return a string as a number.  Strings keep their order."""
        return self._texts.setdefault(value, Term(f"s{len(self._texts)}", "Real"))

    def string_constants(self) -> list[str | bytes]:
        """Return the strings of the theory.  The number of each is its place in this list."""
        return sorted(self._texts, key=lambda value: (isinstance(value, bytes), value))

    def assume_axiom(self, axiom: Term) -> None:
        """Add an axiom, which each later question may use."""
        if axiom != TRUE:
            self.axioms.append(axiom)

    def is_first_use(self, key: Hashable) -> bool:
        """Return whether this is the first call with a key, so that an axiom is stated once."""
        new = key not in self._done
        self._done.add(key)
        return new

    def script(self, formulas: Iterable[Term]) -> str:
        """Return SMT-LIB text that declares all symbols and asserts these formulas."""
        strings = (
            f"(define-fun {self._texts[value].text} () Real {place}.0)"
            for place, value in enumerate(self.string_constants())
        )
        asserted = (f"(assert {formula.text})" for formula in formulas)
        return "\n".join((*strings, *self._declarations, *asserted))
