"""Unfolding: read a rule as if the views in its body were written out.

People put views between a table and the rule that uses it. `new(x) <= put(x) & notin(seen(x))` and
`kept(x) <= new(x)` mean the same as one rule with three atoms. A pattern that is looked for in the
unfolded rule is found in both styles.

Source: Tamaki and Sato, "Unfold/Fold Transformation of Logic Programs" (ICLP 1984).
"""

from collections.abc import Iterator, Set
from dataclasses import replace
from functools import cached_property

import networkx as nx

from bloomish import ir
from bloomish.analysis.dependency_graph_queries import AnalysisGraph, BodyAtom, RuleNode
from bloomish.ir import expression_rewriting
from bloomish.ir.walk import mentions, variables_of

MOST = 12
"""The maximum number of alternatives into which one rule is unfolded.  A rule that would need more
stays unchanged."""


class ViewUnfolder:
    """Unfolds the rules of one system."""

    def __init__(self, system: AnalysisGraph) -> None:
        self.system = system
        self._views: dict[str, bool] = {}
        self._fresh = 0
        self._unit = len(system.units)

    def unfolded_rules(
        self, rule_node: RuleNode, opaque_views: Set[str] = frozenset()
    ) -> tuple[RuleNode, ...]:
        """Return rules that read no views, and together derive the same rows as `rule_node`.

        Collections in `opaque_views` are not unfolded.
        """
        if rule_node.aggregates or not any(
            self._can_unfold(body_atom, opaque_views) for body_atom in rule_node.uses
        ):
            return (rule_node,)
        found = list(self._unfold_rule(rule_node, opaque_views, 0))
        return tuple(found) if 0 < len(found) <= MOST else (rule_node,)

    def _unfold_rule(
        self, rule_node: RuleNode, opaque_views: Set[str], depth: int
    ) -> Iterator[RuleNode]:
        body_atom = next(
            (
                body_atom
                for body_atom in rule_node.uses
                if self._can_unfold(body_atom, opaque_views)
            ),
            None,
        )
        if body_atom is None or depth > MOST:
            yield rule_node
            return
        if body_atom.atom.negated:
            yield from self._unfold_rule(
                self._without_negated_view(rule_node, body_atom), opaque_views, depth + 1
            )
            return
        for view in self.system.producers[body_atom.node]:
            reader = self._inline_view(rule_node, body_atom, view)
            if reader is not None:
                yield from self._unfold_rule(reader, opaque_views, depth + 1)

    # ---------------------------------------------------------------- views

    def _can_unfold(self, body_atom: BodyAtom, opaque_views: Set[str]) -> bool:
        if (
            body_atom.node in opaque_views
            or body_atom.atom.at is not None
            or not self.is_view(body_atom.node)
        ):
            return False
        return not body_atom.atom.negated or all(
            map(_is_projection, self.system.producers[body_atom.node])
        )

    def is_view(self, node: str) -> bool:
        """Return whether a collection is a plain view, which can be replaced by its rules' bodies.

        A view with an aggregate, a lattice column or `random()` cannot be replaced.
        """
        if node not in self._views:
            self._views[node] = self._is_view(node)
        return self._views[node]

    def _is_view(self, node: str) -> bool:
        system = self.system
        declared = self.system.nodes[node]
        units = system.producers[node]
        if declared.kind != "scratch" or declared.persisted or not units:
            return False
        if declared.lattices or node in system.given:
            return False
        return node not in self._recursive_collections and all(
            rule_node.op == "<="
            and not rule_node.aggregates
            and not any(
                mentions(part, ir.Random) for part in (*rule_node.rule.args, *rule_node.body)
            )
            for rule_node in units
        )

    @cached_property
    def _recursive_collections(self) -> frozenset[str]:
        """Collections that depend on themselves within one tick."""
        graph = nx.DiGraph()
        for rule_node in self.system.judged_rules:
            if rule_node.op == "<=":
                graph.add_edges_from(
                    (body_atom.node, rule_node.head) for body_atom in rule_node.uses
                )
        return frozenset(
            node
            for group in nx.strongly_connected_components(graph)
            for node in group
            if len(group) > 1 or graph.has_edge(node, node)
        )

    # ------------------------------------------------------------ rewriting

    def _inline_view(
        self, rule_node: RuleNode, body_atom: BodyAtom, view: RuleNode
    ) -> RuleNode | None:
        """Return the rule with one atom replaced by the body of a view, or None if none matches."""
        args, body = self.with_fresh_variables(view)
        terms = Substitution()
        tests: list[ir.Literal] = []
        for formal, actual in zip(args, body_atom.atom.args, strict=True):
            assert not isinstance(formal, ir.Aggregate)
            equal = terms.unify_expressions(actual, formal)
            if equal is False:
                return None
            if equal is None:
                tests.append(ir.Condition(ir.Binary("==", actual, formal)))
        literals = (
            *rule_node.body[: body_atom.index],
            *body,
            *tests,
            *rule_node.body[body_atom.index + 1 :],
        )
        return self.with_head_and_body(
            rule_node,
            tuple(
                expression_rewriting.transform_head_arg(arg, terms.substitute_part)
                for arg in rule_node.rule.args
            ),
            tuple(
                expression_rewriting.transform_literal(literal, terms.substitute_part)
                for literal in literals
            ),
        )

    def _without_negated_view(self, rule_node: RuleNode, body_atom: BodyAtom) -> RuleNode:
        """Return the rule with `notin` of a view replaced by `notin` of what the view copies."""
        denied: list[ir.Literal] = []
        for view in self.system.producers[body_atom.node]:
            (atom,) = view.body
            assert isinstance(atom, ir.Atom)
            given = dict(zip(view.rule.args, body_atom.atom.args, strict=True))
            args = tuple(
                argument if isinstance(argument, ir.Const) else given.get(argument, ir.Wild())
                for argument in atom.args
            )
            denied.append(replace(atom, args=args, negated=True))
        body = (*rule_node.body[: body_atom.index], *denied, *rule_node.body[body_atom.index + 1 :])
        return self.with_head_and_body(rule_node, rule_node.rule.args, body)

    def with_head_and_body(
        self, rule_node: RuleNode, args: tuple[ir.HeadArg, ...], body: tuple[ir.Literal, ...]
    ) -> RuleNode:
        """Return a rule with another head and body, under an id of its own."""
        self._unit += 1
        body = tuple(dict.fromkeys(body))
        rule = replace(rule_node.rule, args=args, body=body)
        return self.system.make_rule_node(self._unit, rule_node.role, rule, rule_node.op, body)

    def with_fresh_variables(
        self, rule_node: RuleNode
    ) -> tuple[tuple[ir.HeadArg, ...], tuple[ir.Literal, ...]]:
        """Return the head and body of a rule with variables that no other rule has."""
        self._fresh += 1
        number = self._fresh

        def change(part: ir.Expr) -> ir.Expr | None:
            return ir.Var(f"{part.name}~{number}") if isinstance(part, ir.Var) else None

        return (
            tuple(
                expression_rewriting.transform_head_arg(arg, change) for arg in rule_node.rule.args
            ),
            tuple(
                expression_rewriting.transform_literal(literal, change)
                for literal in rule_node.body
            ),
        )


def _is_projection(view: RuleNode) -> bool:
    """Return whether a rule only copies columns of one collection, each at most once."""
    if len(view.body) != 1 or len(view.positives) != 1:
        return False
    arguments = [arg for arg in view.positives[0].atom.args if not isinstance(arg, ir.Wild)]
    names = [argument for argument in arguments if isinstance(argument, ir.Var)]
    plain = all(isinstance(argument, (ir.Var, ir.Const)) for argument in arguments)
    heads = view.rule.args
    return (
        plain
        and len(set(names)) == len(names)
        and len(set(heads)) == len(heads)
        and all(isinstance(head, ir.Var) for head in heads)
    )


class Substitution:
    """Variables and the expressions that they stand for."""

    def __init__(self) -> None:
        self.values: dict[str, ir.Expr] = {}

    def substitute_part(self, part: ir.Expr) -> ir.Expr | None:
        """Replace a variable by its value, and `field((a, b), 0)` by `a`."""
        if isinstance(part, ir.Var) and part.name in self.values:
            return self.apply(self.values[part.name])
        if isinstance(part, ir.Field):
            inner = self.apply(part.of)
            if isinstance(inner, ir.TupleExpr) and part.place < len(inner.items):
                return inner.items[part.place]
        return None

    def apply(self, expr: ir.Expr) -> ir.Expr:
        """Return an expression with all known variables replaced."""
        return expression_rewriting.transform_expr(expr, self.substitute_part)

    def unify_expressions(self, first: ir.Expr, second: ir.Expr) -> bool | None:
        """Make two expressions equal; None if only a test at run time can tell."""
        a, b = self.apply(first), self.apply(second)
        if a == b or isinstance(a, ir.Wild) or isinstance(b, ir.Wild):
            return True
        for variable, value in ((a, b), (b, a)):
            if isinstance(variable, ir.Var) and variable.name not in variables_of(value):
                self.values[variable.name] = value
                return True
        if isinstance(a, ir.Const) and isinstance(b, ir.Const):
            return False
        if isinstance(a, ir.TupleExpr) and isinstance(b, ir.TupleExpr):
            if len(a.items) != len(b.items):
                return False
            parts = [self.unify_expressions(x, y) for x, y in zip(a.items, b.items, strict=True)]
            return False if False in parts else None if None in parts else True
        return None
