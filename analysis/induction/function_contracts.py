"""The functions that claims expose with `calls`, so that contracts can constrain them.

Such a function is a symbol, of which the prover knows only that equal arguments give equal results.
A relation holds the calls that a step is sure to make, and contracts are statements about that
relation.  So a contract says nothing about arguments for which the function fails.

The prover applies a contract only to the calls that a rule makes unconditionally.  That leaves out
calls inside `when`, `notin`, the later parts of `either`, and the arguments of an atom in a body.
With `calls` and no contract, the prover knows that equal arguments give equal results.
"""

from collections.abc import Callable, Mapping, Sequence
from typing import Any, NamedTuple

from bloomish import ir
from bloomish.analysis.induction.sort_inference import ColumnEncoding, Untranslatable, flatten_sorts
from bloomish.analysis.induction.symbolic_relations import RelationFactory, SymbolicRows
from bloomish.analysis.induction.value_translation import Value, flatten_terms, nest_terms
from bloomish.analysis.logic.smt_formulas import Term
from bloomish.notation.prover_hints import ContractedFunction


class SymbolicCall(NamedTuple):
    """A call of a function: its result, and the formula that says the call raised no error."""

    result: Value
    returned: Term


class ContractedFunctions:
    """The functions with contracts, in one step."""

    def __init__(self, relations: RelationFactory, shown: Mapping[str, ContractedFunction]) -> None:
        self._values = relations.values
        self._names = {called.python: name for name, called in shown.items()}
        self.relations: dict[str, SymbolicRows] = {}
        for name, (declared, *_) in shown.items():
            layout = []
            for place, type_ in enumerate((*declared.params, declared.result)):
                shape = relations.theory.sorts.argument_sorts(("calls", name, place), type_)
                layout.append(ColumnEncoding("plain", shape, ir.Column("", type_)))
            key = relations.fresh_key_variables(tuple(layout))
            self.relations[name] = SymbolicRows(
                tuple(layout), relations.theory.new_function_symbol(key), {}
            )

    def translate_call(
        self, python: Callable[..., Any], arguments: Sequence[Value]
    ) -> SymbolicCall | None:
        """Return the call of a function, or None if the claims do not expose the function."""
        if (name := self._names.get(python)) is None:
            return None
        relation = self.relations[name]
        theory = self._values.theory
        *parameters, result = relation.layout
        if isinstance(type_ := result.declared.type, ir.Lattice) and type_.name != "SetUnion":
            raise Untranslatable("a function that may return a bottom")
        given = flatten_terms(
            self._values.coerce_to_shape(
                list(arguments), [parameter.shape for parameter in parameters]
            )
        )
        sorts = enumerate(flatten_sorts(result.shape))
        terms = [theory.unknown(("calls", name, at), given, sort) for at, sort in sorts]
        return SymbolicCall(nest_terms(result.shape, iter(terms)), relation.has(*given, *terms))
