"""Lets an acknowledgement name the whole row.

    st(to, k, x) <~ have(k, x) & peers(to) & notin(acked(to, k))
    ack(to, here, k) <~ st(_, k, _) & peers(to)
    acked(who, k) <= ack(_, who, k)

If `have` gets a second row with the same `k`, that row is never sent.  So the fix adds the missing
column to `ack` and `acked`.  The rules that fill them take the column from `st`, and all other
rules ignore it.
"""

from collections.abc import Collection, Iterator
from dataclasses import dataclass, field, replace

from bloomish import ir
from bloomish.analysis.check_result import Edit, Fix
from bloomish.analysis.dependency_graph_queries import AnalysisGraph, RuleNode
from bloomish.ir.walk import variables_of


def full_row_ack_fixes(system: AnalysisGraph, rule_node: RuleNode) -> Iterator[Fix]:
    """Yield fixes for a rule that sends rows until they are acknowledged.

    The first fix only adds the receiver, which is enough if the rest of the row follows from a key.
    """
    for negative in rule_node.negatives:
        missing = [
            number
            for number, arg in enumerate(rule_node.rule.args)
            if isinstance(arg, ir.Var) and arg not in negative.atom.args
        ]
        for added in dict.fromkeys((tuple(missing[: missing[:1] == [0]]), tuple(missing))):
            widening = _AckWidening(system, rule_node, [*added])
            if added and widening.mark_for_widening(negative.node):
                columns = system.nodes[rule_node.head].columns
                names = " and ".join(f"`{columns[number].name}`" for number in added)
                where = " and ".join(system.nodes[id].collection.name for id in widening.widened)
                title = "acknowledge the whole row"
                receiver = "let the acknowledgement say who has received the row"
                yield Fix(
                    "rewrite",
                    f"{title if len(added) == len(missing) else receiver}: add {names} to {where}",
                    edits=tuple(widening.widening_edits()),
                )


@dataclass
class _AckWidening:
    """Adds the `missing` columns to the collections that acknowledge the rule `sending`."""

    system: AnalysisGraph
    sending: RuleNode
    missing: list[int]
    widened: dict[str, None] = field(default_factory=dict)

    def mark_for_widening(self, id: str) -> bool:
        """Mark a collection to get the missing columns, along with the collections that feed it.

        Return whether they can all be filled.
        """
        node = self.system.nodes[id]
        if id in self.widened:
            return True
        if node.keys or id in self.system.facts or not self.system.producers[id]:
            return False
        self.widened[id] = None
        return all(
            self._can_fill_missing_columns(rule_node) for rule_node in self.system.producers[id]
        )

    def _can_fill_missing_columns(self, rule_node: RuleNode) -> bool:
        """Return whether a rule can fill the missing columns, perhaps from widened inputs."""
        if any(body_atom.node == self.sending.head for body_atom in rule_node.positives):
            return True
        return any(self.mark_for_widening(body_atom.node) for body_atom in rule_node.positives)

    def missing_column_names(self, taken: Collection[str]) -> list[str]:
        """Return a name for each missing column.  A name that is in `taken` gets an underscore."""
        names = [
            self.system.nodes[self.sending.head].columns[position].name for position in self.missing
        ]
        return [f"{name}_" if name in taken else name for name in names]

    def widening_edits(self) -> Iterator[Edit]:
        """Yield the wider declarations, and the rules that use them."""
        head = self.system.nodes[self.sending.head]
        for role in self.system.roles.values():
            for collection in role.program.collections:
                if self.system.collection_id(role.name, collection.name) in self.widened:
                    names = self.missing_column_names(
                        [column.name for column in collection.columns]
                    )
                    added = (
                        replace(head.columns[number], name=name, key=False)
                        for number, name in zip(self.missing, names, strict=True)
                    )
                    columns = (*collection.columns, *added)
                    yield Edit(role.name, replace(collection, columns=columns))
        for rule_node in self.system.units:
            rule = self._widened_rule(rule_node)
            if rule != rule_node.rule:
                yield Edit(rule_node.role, rule)

    def _widened_rule(self, rule_node: RuleNode) -> ir.Rule:
        variables = tuple(map(ir.Var, self.missing_column_names(variables_of(rule_node.rule))))
        values: tuple[ir.Expr, ...] = variables
        derives = rule_node.head in self.widened
        body = list(rule_node.rule.body)
        named = False
        for body_atom in rule_node.uses:
            atom = body_atom.atom
            if derives and not named and body_atom.node == self.sending.head and not atom.negated:
                args = list(atom.args)
                for number, variable in zip(self.missing, variables, strict=True):
                    if isinstance(args[number], ir.Wild):
                        args[number] = variable
                values = tuple(args[number] for number in self.missing)
                body[body_atom.index] = replace(atom, args=tuple(args))
                named = True
            elif body_atom.node in self.widened:
                added: tuple[ir.Expr, ...] = tuple(ir.Wild() for _ in self.missing)
                if rule_node.id == self.sending.id:
                    added = tuple(
                        _as_expression(rule_node.rule.args[number]) for number in self.missing
                    )
                elif derives and not named and not atom.negated:
                    added = variables
                    named = True
                body[body_atom.index] = replace(atom, args=(*atom.args, *added))
        head = (*rule_node.rule.args, *values) if derives else rule_node.rule.args
        return replace(rule_node.rule, args=head, body=tuple(body))


def _as_expression(arg: ir.HeadArg) -> ir.Expr:
    assert not isinstance(arg, ir.Aggregate), "only variables are acknowledged"
    return arg
