"""Recognises a scratch that holds the paths of a graph, so that a call can walk from one node.

    above(folder, parent) <= folders(folder, parent)
    above(folder, ancestor) <= above(folder, parent) & folders(parent, ancestor)

The first rule states the *edges*.  The recursion may add an edge at either end of a path, or join
two paths.  All three give the same rows, so the compiler takes the form that keeps the end which a
call knows.
"""

from collections.abc import Sequence
from dataclasses import replace
from itertools import count
from typing import NamedTuple

from bloomish import ir
from bloomish.analysis.services.compiler.index_selection import inline_view
from bloomish.analysis.services.compiler.view_materialization import ViewProperties
from bloomish.analysis.services.key_determinism import has_one_row_per_key
from bloomish.ir import expression_rewriting
from bloomish.ir.service_structure import Written
from bloomish.ir.type_compatibility import without_none
from bloomish.ir.variable_binding import is_positive
from bloomish.ir.walk import atoms_of, variables_of
from bloomish.lattices.builtin_lattice_types import has_any, is_optional

ORIGIN = ir.Var("origin__")
_Shape = frozenset[ir.Literal]
"""The body of an edge, with names that do not depend on how it was written."""


class TransitiveClosure(NamedTuple):
    """A scratch with a row for each two nodes that a path of `edges` connects."""

    name: str
    edges: Sequence[ir.Rule]
    start: int
    """The column from which a walk is shorter.  In a tree, that is the child."""

    def path(self, column: int, node: ir.Expr, other: ir.Expr) -> ir.Atom:
        """Return an atom with `node` in one column, and `other` in the other."""
        return ir.Atom(self.name, (other, node) if column else (node, other))

    def rules_from(self, column: int) -> list[ir.Rule]:
        """Return rules for the scratch whose recursion keeps the value of a column."""
        rules = [*self.edges]
        for edge in self.edges:
            near = edge.args[column]
            far = edge.args[1 - column]
            assert isinstance(near, ir.Var) and isinstance(far, ir.Var)
            body = (self.path(column, ORIGIN, near), *edge.body)
            rules.append(replace(edge, args=self.path(column, ORIGIN, far).args, body=body))
        return rules


def transitive_closure(
    service: Written, views: ViewProperties, name: str
) -> TransitiveClosure | None:
    """Return a view as a transitive closure, if it is one and cannot fail."""
    columns = service.collections[name].columns
    if views.recursive_component(name) != [name] or len(columns) != 2:
        return None
    type_ = columns[0].type
    if type_ != columns[1].type or isinstance(type_, ir.Lattice) or has_any(type_):
        return None
    rules = views.rules(name)
    if not views.view_never_fails(name) or not all(
        _copies_nodes(service, rule, type_) for rule in rules
    ):
        return None
    edges = [rule for rule in rules if not _recursive_atoms(rule)]
    steps = [rule for rule in rules if _recursive_atoms(rule)]
    if not edges or not _derives_all_paths(edges, steps, type_):
        return None
    edges = [_with_views_inlined(service, views, edge) for edge in edges]
    backward = (replace(edge, args=edge.args[::-1]) for edge in edges)
    start = int(all(has_one_row_per_key(service, edge, 1) for edge in backward))
    return TransitiveClosure(name, edges, start)


def _recursive_atoms(rule: ir.Rule) -> list[ir.Atom]:
    return [atom for atom in atoms_of(rule) if atom.collection == rule.head]


def _copies_nodes(service: Written, rule: ir.Rule, type_: ir.Type) -> bool:
    """Return whether a head has two different variables, which come from columns of its type."""
    for arg in rule.args:
        types = {
            without_none(column.type)
            for atom in filter(is_positive, rule.body)
            for other, column in zip(
                atom.args, service.collections[atom.collection].columns, strict=True
            )
            if other == arg
        }
        if not isinstance(arg, ir.Var) or types != {without_none(type_)}:
            return False
    return rule.args[0] != rule.args[1]


def _derives_all_paths(edges: Sequence[ir.Rule], steps: Sequence[ir.Rule], type_: ir.Type) -> bool:
    """Return whether recursive rules derive each path of the edges, and nothing else."""
    if all(map(_joins_two_paths, steps)):
        return True
    shapes = {_edge_shape(edge.args, edge.body, type_) for edge in edges}
    return any({_added_edge(step, column, type_) for step in steps} == shapes for column in (0, 1))


def _joins_two_paths(rule: ir.Rule) -> bool:
    first, last = rule.args
    paths = {atom.args for atom in _recursive_atoms(rule)}
    middles = {*map(ir.Var, variables_of(rule))} - {first, last}
    return len(rule.body) == 2 and any(
        paths == {(first, middle), (middle, last)} for middle in middles
    )


def _added_edge(rule: ir.Rule, column: int, type_: ir.Type) -> _Shape | None:
    """Return the edge that a rule adds to a path, if it keeps the path's end in `column`."""
    path = _recursive_atoms(rule)[0]
    rest = [literal for literal in rule.body if literal != path]
    origin = path.args[column]
    middle = path.args[1 - column]
    if origin != rule.args[column] or not isinstance(middle, ir.Var) or middle in rule.args:
        return None
    if any(variables_of(origin) & variables_of(literal) for literal in rest):
        return None
    ends = [*rule.args]
    ends[column] = middle
    return _edge_shape(ends, rest, type_)


def _edge_shape(ends: Sequence[ir.HeadArg], body: Sequence[ir.Literal], type_: ir.Type) -> _Shape:
    """Rename the variables of a body, and leave out the tests that the type of its ends implies."""
    names = {end: ir.Var(str(number)) for number, end in enumerate(ends)}
    implied = {ir.Condition(ir.Binary("!=", name, ir.Const(None))) for name in names.values()}

    def rename(expr: ir.Expr) -> ir.Expr | None:
        return names.setdefault(expr, ir.Var(str(len(names)))) if isinstance(expr, ir.Var) else None

    shape = frozenset(expression_rewriting.transform_literal(literal, rename) for literal in body)
    return shape if is_optional(type_) else shape - implied


def _with_views_inlined(service: Written, views: ViewProperties, edge: ir.Rule) -> ir.Rule:
    for number in count():
        places = range(len(edge.body))
        inlined = (inline_view(service, views, edge, place, str(number)) for place in places)
        if (found := next(filter(None, inlined), None)) is None:
            break
        edge = found
    return edge
