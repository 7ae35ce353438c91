"""Functional dependencies: which columns of a collection determine the others.

If the key determines the whole row, rows never compete for a key (see `r4_once_per_key`). A proof
follows the variables through the body of a rule, as in database theory (Armstrong, 1974). Users may
state a dependency with `assume("fd", ...)`.
"""

from collections.abc import Collection, Iterable, Iterator
from contextlib import suppress
from enum import Enum
from itertools import combinations

from bloomish import ir
from bloomish.analysis.dependency_graph_queries import AnalysisGraph, BodyAtom, RuleNode
from bloomish.ir.walk import conjuncts, is_ranking, mentions, variables_of

MOST_RULES = 20
"""The rules of a collection are compared only if there are at most this many."""
MOST_NESTED = 30
"""How many proofs may be nested on Python's stack.  A chain of collections may be much longer."""


class DependencyScope(Enum):
    """The set of rows within which a functional dependency holds."""

    TICK = "tick"
    """Among the rows that a collection has in one tick, which is what a `Key` enforces."""
    NODE = "node"
    """Among all rows that the collection ever has at one node."""
    RUN = "run"
    """Among all rows that the collection ever has at any node."""


_Goal = tuple[str, frozenset[int], DependencyScope]
"""A collection, the columns that are given, and the scope."""


class _TooDeep(Exception):
    """Empties Python's stack.  The open proofs then begin again, the innermost first."""


class FunctionalDependencies:
    """Proves functional dependencies in one system, and remembers the proofs."""

    def __init__(self, system: AnalysisGraph) -> None:
        self.system = system
        self._proofs: dict[_Goal, frozenset[int]] = {}
        self._open: list[_Goal] = []  # each of these proofs waits for the next one
        self._most_open = 0
        self._assumed: dict[str, list[tuple[frozenset[int], frozenset[int]]]] = {}
        for role in system.roles.values():
            for assumption in role.program.assumptions:
                if assumption.kind == "fd":
                    self._add_assumption(
                        system.collection_id(role.name, assumption.collection), assumption
                    )

    def _add_assumption(self, node: str, assumption: ir.Assume) -> None:
        names = [column.name for column in self.system.nodes[node].columns]
        key = frozenset(names.index(name) for name in assumption.key)
        value = frozenset(names.index(name) for name in assumption.value or names)
        self._assumed.setdefault(node, []).append((key, value))

    def determined_columns(
        self, node: str, columns: Iterable[int], level: DependencyScope
    ) -> frozenset[int]:
        """Return the columns of a collection whose values follow from the given `columns`."""
        start = frozenset(columns)
        goal = (node, start, level)
        if goal not in self._proofs:
            self._proofs[goal] = start  # a recursive proof must not rely on its own result
            self._open.append(goal)
            if len(self._open) == 1:
                self._finish_all_proofs()
            elif len(self._open) > self._most_open:
                raise _TooDeep
            else:
                self._finish_innermost_proof()
        return self._proofs[goal]

    def _finish_all_proofs(self) -> None:
        try:
            while self._open:
                self._most_open = len(self._open) + MOST_NESTED
                with suppress(_TooDeep):
                    self._finish_innermost_proof()
        finally:
            self._open.clear()

    def _finish_innermost_proof(self) -> None:
        goal = self._open[-1]
        self._proofs[goal] = self._compute_determined_columns(*goal)
        self._open.pop()

    def _compute_determined_columns(
        self, node: str, start: frozenset[int], level: DependencyScope
    ) -> frozenset[int]:
        determined = self._declared_closure(node, start)
        declared = self.system.nodes[node]
        everything = frozenset(range(len(declared.columns)))
        keys = frozenset(declared.keys)
        if keys and keys <= start and self._is_key_enforced(node, level):
            if level is DependencyScope.TICK or declared.kind == "const":
                return everything
            # A lattice value has one value per key in a tick, and may grow until the next one.
            determined |= everything - frozenset(declared.lattices)
        if declared.kind == "roster" or determined == everything:
            return determined
        return determined | self._proved_closure(node, start, level)

    def _declared_closure(self, node: str, start: frozenset[int]) -> frozenset[int]:
        """Return `start`, and the columns that follow from it by the user's declarations."""
        stated = (value for key, value in self._assumed.get(node, ()) if key <= start)
        return start.union(*stated)

    def _is_key_enforced(self, node: str, level: DependencyScope) -> bool:
        """Return whether a declared key holds at this level."""
        declared = self.system.nodes[node]
        if level is DependencyScope.TICK or declared.kind == "const":
            return True
        if node in self.system.external_collections:  # the sender promises it
            return level is DependencyScope.NODE or declared.kind == "channel"
        if not declared.persisted:
            return False
        if level is DependencyScope.NODE:  # the table rejects a second row of a key
            return all(rule_node.op in ("<=", "<+") for rule_node in self.system.producers[node])
        return not self.system.producers[
            node
        ]  # only facts of the program, which are the same at every node

    def _proved_closure(
        self, node: str, start: frozenset[int], level: DependencyScope
    ) -> frozenset[int]:
        units = [rule_node for rule_node in self.system.producers[node] if rule_node.op != "<-"]
        facts = self.system.facts.get(node, ())
        if not units:
            if not facts or self.system.nodes[node].kind in ("input", "channel"):
                return frozenset()
            return _determined_in_rows([row for part in facts for row in part.rows], start)
        if (
            facts
            or node in self.system.external_collections
            or self.system.nodes[node].kind == "input"
        ):
            return frozenset()
        if len(units) > MOST_RULES:
            return frozenset()
        if units[0].op == "<~":
            level = (
                DependencyScope.RUN
            )  # what arrives in a tick was sent by any node, in any of its ticks
        elif level is DependencyScope.TICK and (
            self.system.nodes[node].persisted or len({rule_node.op for rule_node in units}) > 1
        ):
            level = DependencyScope.NODE  # the collection's rows come from several ticks
        found = frozenset(range(len(self.system.nodes[node].columns)))
        for rule_node in units:
            found &= self.determined_head_columns(rule_node, start, level)
        for first, second in combinations(units, 2):
            if found <= start:
                break
            found &= self.agreeing_columns(first, second, start, level)
        return found

    # ----------------------------------------------------- between two rules

    def agreeing_columns(
        self, first: RuleNode, second: RuleNode, start: Iterable[int], level: DependencyScope
    ) -> frozenset[int]:
        """Return the columns in which rows of two rules must agree if they agree in `start`.

        For example, both rules below copy `text` from `todo`.  If `n` determines `text` there,
        their rows with the same `n` have the same `text`:

            task(to, n, text) <~ todo(n, text) & workers(to)
            task(to, n, text) <~ late(n) & todo(n, text) & others(to)
        """
        start = frozenset(start)
        if len(self.system.producers[first.head]) > MOST_RULES:
            return start
        pairs = list(zip(first.rule.args, second.rule.args, strict=True))
        if level is DependencyScope.RUN and self._come_from_same_node(first, second, start):
            level = DependencyScope.NODE
        matching = _VariableEqualities(level)
        for i in start:
            matching.equate_terms(*pairs[i])
        grown = True
        while grown:
            before = len(matching.equal)
            for body_atom in first.positives:
                for other in second.positives:
                    if body_atom.node == other.node:
                        self._match_atoms(matching, body_atom, other)
            grown = len(matching.equal) > before
        found = {i for i, pair in enumerate(pairs) if matching.is_equal(*pair)}
        return self._declared_closure(first.head, start) | found

    def _match_atoms(
        self, matching: _VariableEqualities, body_atom: BodyAtom, other: BodyAtom
    ) -> None:
        pairs = list(zip(body_atom.atom.args, other.atom.args, strict=True))
        columns = [i for i, pair in enumerate(pairs) if matching.is_equal(*pair)]
        if (
            self.system.nodes[body_atom.node].kind == "channel"
            and matching.level is not DependencyScope.RUN
        ):
            columns.append(0)  # all messages that a node reads carry its own address
        for i in self.determined_columns(body_atom.node, columns, matching.level):
            matching.equate_terms(*pairs[i])

    # ------------------------------------------------------------ in a rule

    def determined_head_columns(
        self,
        rule_node: RuleNode,
        start: frozenset[int],
        level: DependencyScope,
        settled: frozenset[int] = frozenset(),
    ) -> frozenset[int]:
        """Return the columns of a rule's head whose values follow from the given head columns.

        `settled` has the indices of atoms whose rows are the same in all ticks that matter.
        """
        args = rule_node.rule.args
        if level is DependencyScope.RUN and self._come_from_same_node(rule_node, rule_node, start):
            level = DependencyScope.NODE
        group = [i for i, arg in enumerate(args) if not isinstance(arg, ir.Aggregate)]
        known = self.variable_closure(
            rule_node, variables_determined_by(args, start), level, settled
        )
        determined = {i for i in group if i in start or self._is_known(args[i], known, level)}
        ranked = is_ranking(rule_node.rule)
        if (
            determined >= set(group)
            and not ranked
            and self._has_one_value_per_group(rule_node, level, settled)
        ):
            determined |= {i for i, _ in rule_node.aggregates}
        if ranked and level is DependencyScope.TICK:
            determined |= self._rank_determined_columns(rule_node, start, known)
        return frozenset(determined) | self._declared_closure(rule_node.head, start)

    def _rank_determined_columns(
        self, rule_node: RuleNode, start: frozenset[int], known: frozenset[str]
    ) -> set[int]:
        """Return the head columns that are determined within a tick because of an `index`.

        A rank determines the ranked value, and the value determines its rank.
        """
        found = set()
        level = DependencyScope.TICK
        for i, rank in rule_node.aggregates:
            if not rank.kind.ranks or rank.value is None:
                continue
            if rank.by is not None and not self._is_known(rank.by, known, level):
                continue
            if self._is_known(rank.value, known, level):
                found.add(i)
            if i in start:
                more = self.variable_closure(
                    rule_node, {*known, *_variables_determined_by(rank.value)}, level
                )
                args = enumerate(rule_node.rule.args)
                found |= {j for j, arg in args if self._is_known(arg, more, level)}
        return found

    def _come_from_same_node(self, first: RuleNode, second: RuleNode, start: Iterable[int]) -> bool:
        """Return whether two rules' rows must come from the same node if they agree in `start`."""
        by_address = any(
            isinstance(item, ir.Here) and isinstance(rival, ir.Here)
            for i in start
            for item, rival in _item_pairs(first.rule.args[i], second.rule.args[i])
        )
        alone = self.system.closed and self.system.roles[first.role].size == 1
        return by_address or (alone and first.role == second.role)

    def _has_one_value_per_group(
        self, rule_node: RuleNode, level: DependencyScope, settled: frozenset[int]
    ) -> bool:
        """Return whether an aggregate has one value per group among all rows of this level.

        Within one tick, that is always so. Over a run, it is so if nothing in the rule changes from
        tick to tick or from node to node.
        """
        if level is DependencyScope.TICK:
            return True
        if any(
            mentions(part, *_varying_expression_types(level))
            for part in (*rule_node.rule.args, *rule_node.body)
        ):
            return False
        return all(
            body_atom.index in settled or self._never_changes(body_atom.node)
            for body_atom in rule_node.uses
        )

    def _never_changes(self, node: str) -> bool:
        system = self.system
        return (
            system.nodes[node].kind in ("const", "roster", "table")
            and not system.producers[node]
            and not system.has_late_facts(node)
            and node not in system.given
        )

    def variable_closure(
        self,
        rule_node: RuleNode,
        known: Iterable[str],
        level: DependencyScope,
        settled: frozenset[int] = frozenset(),
    ) -> frozenset[str]:
        """Return all variables of the body whose values follow from the given variables."""
        names = set(known)
        grown = True
        while grown:
            before = len(names)
            for body_atom in rule_node.positives:
                within = DependencyScope.TICK if body_atom.index in settled else level
                names |= self._variables_from_atom(body_atom, names, within)
            for condition in rule_node.conditions:
                names |= self._variables_from_condition(condition.test, names, level)
            for part in rule_node.body:
                if isinstance(part, ir.Each):
                    names.update(self._variables_from_each(part, names, level))
            grown = len(names) > before
        return frozenset(names)

    def _variables_from_atom(
        self, body_atom: BodyAtom, names: set[str], level: DependencyScope
    ) -> set[str]:
        columns = [
            i for i, arg in enumerate(body_atom.atom.args) if self._is_known(arg, names, level)
        ]
        if self.system.nodes[body_atom.node].kind == "channel" and level is not DependencyScope.RUN:
            columns.append(0)  # all messages that a node reads carry its own address
        determined = self.determined_columns(body_atom.node, columns, level)
        return {
            argument.name
            for i, argument in enumerate(body_atom.atom.args)
            if i in determined and isinstance(argument, ir.Var)
        }

    def _variables_from_condition(
        self, test: ir.Expr, names: set[str], level: DependencyScope
    ) -> set[str]:
        return {
            name
            for part in conjuncts(test)
            for side, value in _equality_sides(part)
            if self._is_known(value, names, level)
            for name in _variables_determined_by(side)
        }

    def _variables_from_each(
        self, part: ir.Each, names: set[str], level: DependencyScope
    ) -> Iterable[str]:
        """Return the variables that `each` binds to a map's value, if the map and key are known."""
        fixed = all(self._is_known(expr, names, level) for expr in (part.source, part.items[0]))
        return _variables_determined_by(part.items[1]) if fixed and len(part.items) == 2 else ()

    def _is_known(self, term: ir.HeadArg, names: Collection[str], level: DependencyScope) -> bool:
        if isinstance(term, ir.Var):  # by far the most frequent term
            return term.name in names
        return _is_determined_by_variables(term, level) and variables_of(term) <= set(names)


class _VariableEqualities:
    """Knows which variables of two rules have equal values."""

    def __init__(self, level: DependencyScope) -> None:
        self.level = level
        self.equal: set[tuple[str, str]] = set()

    def equate_terms(self, arg: ir.HeadArg, other: ir.HeadArg) -> None:
        """Record that two terms are equal. For tuples, record that their items are equal."""
        for item, rival in _item_pairs(arg, other):
            if isinstance(item, ir.Var) and isinstance(rival, ir.Var):
                self.equal.add((item.name, rival.name))

    def is_equal(self, arg: ir.HeadArg, other: ir.HeadArg) -> bool:
        """Return whether two terms have equal values."""
        return _is_determined_by_variables(arg, self.level) and all(
            (item.name, rival.name) in self.equal
            if isinstance(item, ir.Var) and isinstance(rival, ir.Var)
            else item == rival and not variables_of(item)
            for item, rival in _item_pairs(arg, other)
        )


def _is_determined_by_variables(term: ir.HeadArg, level: DependencyScope) -> bool:
    """Return whether the variables of a term determine its value among the rows of a level."""
    return not isinstance(term, (ir.Wild, ir.Aggregate)) and not mentions(
        term, *_varying_expression_types(level)
    )


def _varying_expression_types(level: DependencyScope) -> tuple[type, ...]:
    """Return the kinds of expressions, such as `now()`, whose value varies within a `level`."""
    moving: tuple[type, ...] = (ir.Random,)
    if level is not DependencyScope.TICK:
        moving = (ir.Random, ir.Now, ir.TickNumber)
    if level is DependencyScope.RUN:
        moving = (*moving, ir.Here)
    return moving


def _equality_sides(test: ir.Expr) -> Iterator[tuple[ir.Expr, ir.Expr]]:
    """Yield the sides of an equality, in both orders."""
    if isinstance(test, ir.Binary) and test.op == "==":
        yield test.left, test.right
        yield test.right, test.left


def variables_determined_by(args: tuple[ir.HeadArg, ...], columns: frozenset[int]) -> set[str]:
    """Return the variables whose values follow from these `columns` of a rule's head."""
    return {name for i in columns for name in _variables_determined_by(args[i])}


def _variables_determined_by(term: ir.HeadArg) -> Iterator[str]:
    """Yield the variables whose values follow from the value of a term."""
    return (item.name for item in _flatten_tuple(term) if isinstance(item, ir.Var))


def _flatten_tuple(term: ir.HeadArg) -> Iterator[ir.HeadArg]:
    """Yield the items of a tuple, and of the tuples in it; anything else is its own item."""
    if isinstance(term, ir.TupleExpr):
        for item in term.items:
            yield from _flatten_tuple(item)
    else:
        yield term


def _item_pairs(arg: ir.HeadArg, other: ir.HeadArg) -> Iterator[tuple[ir.HeadArg, ir.HeadArg]]:
    """Yield the corresponding parts of two terms; tuples of equal length pair item by item."""
    if (
        isinstance(arg, ir.TupleExpr)
        and isinstance(other, ir.TupleExpr)
        and len(arg.items) == len(other.items)
    ):
        for item, rival in zip(arg.items, other.items, strict=True):
            yield from _item_pairs(item, rival)
    else:
        yield arg, other


def _determined_in_rows(rows: list[tuple[object, ...]], start: frozenset[int]) -> frozenset[int]:
    """Return the columns whose values follow from the columns `start` in these `rows`."""
    if not rows:
        return start
    determined = set(start)
    order = sorted(start)
    for column in set(range(len(rows[0]))) - start:
        values: dict[tuple[object, ...], object] = {}
        if all(
            values.setdefault(tuple(row[i] for i in order), row[column]) == row[column]
            for row in rows
        ):
            determined.add(column)
    return frozenset(determined)
