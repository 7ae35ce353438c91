"""A second translation of tables, in which a rule has variables only for the key of a row.

The solver must guess a value for each variable.  With wide tables, it may run out of steps before
it finds that the key decides the other columns.  Both translations mean the same.
"""

from collections.abc import Mapping

from bloomish import ir
from bloomish.analysis.logic.rule_encoding import Clause, SymbolicRelation
from bloomish.analysis.logic.service_rule_encoding import IntegerEncoder
from bloomish.analysis.logic.smt_formulas import (
    Function,
    Term,
    Theory,
    all_equal,
    and_,
    forall,
    implies,
    let,
)
from bloomish.analysis.logic.value_encoding import SymbolicValue, carrier


class KeyEncoder(IntegerEncoder):
    """Reads the rows of some relations by their keys."""

    def __init__(self, for_examples: bool) -> None:
        super().__init__(for_examples)
        self.tables: dict[Function, tuple[Function, Mapping[int, Function]]] = {}
        """Maps the `has` of each relation that is read by key to a pair: a predicate on the key,
        and a function of the key for each other column."""

    def rows(
        self, collection: ir.Collection, relation: SymbolicRelation, known: Mapping[int, Term] = {}
    ) -> Clause:
        """Return the clause that has the rows of a relation."""
        if known or relation.has not in self.tables:
            return super().rows(collection, relation, known)
        has, columns = self.tables[relation.has]
        key = self.theory.variables(self.column_sorts(collection)[: min(columns)])
        terms = [*key, *(column(*key) for column in columns.values())]
        types = (carrier(column.type) for column in collection.columns)
        return Clause(key, has(*key), [*map(SymbolicValue, terms, types)])


def row_with_key(theory: Theory, clause: Clause, key: list[Term]) -> tuple[Term, list[Term]]:
    """Return the formula that a clause has a row with the given key, and one such row.

    Unknown functions of the key choose one match of the clause.  Such functions always exist, so
    assuming them rules out no real call.  A clause uses the same functions in all states.
    """
    own = clause.terms(range(len(key)))
    row = [value.term for value in clause.row]
    name = "choice", clause.condition, *own
    choices = [
        (variable, theory.unknown((name, variable), key, variable.sort))
        for variable in clause.variables
    ]
    has = theory.define_function(key, let(choices, and_(clause.condition, all_equal(own, key))))
    if choices and theory.is_first_use(name):
        theory.assume_axiom(forall(clause.variables, implies(clause.condition, has(*own))))
    return has(*key), [let(choices, term) for term in row]
