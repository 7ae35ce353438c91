"""Real values as terms, with all that is true of them, so that a wrong law contradicts them."""

from itertools import pairwise

from bloomish.analysis.induction.quantifiers import universal_formula
from bloomish.analysis.induction.value_translation import encode_constant, flatten_terms
from bloomish.analysis.logic.smt_formulas import Term, all_equal, equal, numeral, or_
from bloomish.ir.value_order import order_key


class Pins:
    """Gives each opaque value one constant."""

    def __init__(self, values) -> None:
        self._values, self._sorts, self._theory = values, values.sorts, values.theory
        self._constants: dict[str, dict[tuple, Term]] = {}
        self._facts: list[Term] = []

    def is_value(self, term, value) -> Term:
        """Return the formula that a translated value is a real one."""
        if isinstance(term, list):
            return all_equal(flatten_terms(term), self._terms(value, _shape(term)))
        if self._values.is_any(term) or self._values.type_of(term):
            return equal(term, self._whole(value, term.sort))
        return self._values.equality_formula(term, encode_constant(value))

    def facts(self) -> list[Term]:
        """Return what is true of the constants so far: their parts, and their order."""
        for sort, constants in self._constants.items():
            ranks = [self._theory.rank_function(sort)(constants[key]) for key in sorted(constants)]
            self._facts += [
                self._values.less_than_formula(low, high) for low, high in pairwise(ranks)
            ]
        return self._facts

    def _terms(self, value, shape) -> list[Term]:
        if isinstance(shape, list):
            return [term for pair in zip(value, shape, strict=True) for term in self._terms(*pair)]
        if self._sorts.is_any(shape) or self._sorts.type_of(shape):
            return [self._whole(value, shape)]
        return [self._values.coerce_to_shape(encode_constant(value), shape)]

    def _whole(self, value, sort) -> Term:
        constants = self._constants.setdefault(sort, {})
        if order_key(value) not in constants:
            term = constants[order_key(value)] = self._theory.constant(sort)
            self._facts += list(self._parts(term, value))
        return constants[order_key(value)]

    def _parts(self, term: Term, value):
        opaque, sorts = self._values.opaque, self._sorts
        if fields := sorts.field_sorts(term.sort):
            terms = self._terms(value, fields)
            yield equal(term, opaque.make_record(term.sort, terms))
            return
        if sorts.is_any(term.sort) and not isinstance(value, tuple):
            if value is not None:
                yield equal(term, self._values.coerce_to_shape(encode_constant(value), term.sort))
            return
        shape, entries = opaque.key_shape(term), sorts.map_value_sorts(term.sort)
        keys = [self._terms(one[0] if entries else one, shape) for one in _ordered(value)]
        if sorts.is_any(term.sort):
            yield equal(term, opaque.make_tuple([key for (key,) in keys]))
        for key, (_, entry) in zip(keys, value, strict=True) if entries else ():
            yield all_equal(opaque.map_value(term, key), self._terms(entry, entries))
        key = flatten_terms(self._values.fresh_value(shape))
        yield universal_formula(
            key,
            equal(
                opaque.membership_formula(term, key), or_(*(all_equal(key, one) for one in keys))
            ),
        )
        yield from (opaque.membership_formula(term, one) for one in keys)
        yield equal(opaque.size(term), numeral(len(value), "Int"))


def _shape(value):
    return [_shape(item) for item in value] if isinstance(value, list) else value.sort


def _ordered(value):
    return value if isinstance(value, tuple) else sorted(value, key=order_key)
