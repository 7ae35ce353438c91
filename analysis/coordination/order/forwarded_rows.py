"""Rows that a replica forwards to the others when the log delivers a command to it.

A replica takes a row from its own client, and tells all other replicas of it.  The two effects of
the row belong together.  If the second message were a command of its own, it would come later in
the log.  If two replicas then took rows at the same time, each would end with the row of the other.

So the first command serves both purposes.  Every replica sees that command.  From the command, each
other replica derives the row that the receiving replica would have forwarded.
"""

from collections.abc import Collection, Sequence
from dataclasses import dataclass, replace

from bloomish import ir
from bloomish.checks.ephemeral_collections import is_volatile
from bloomish.checks.expression_types import COMPARISONS
from bloomish.ir import expression_rewriting
from bloomish.ir.walk import atoms_of, variables_of, walk_expressions

RECEIVER = ir.Var("origin_")
"""In the rules of the other replicas, this variable holds the replica that a command is for."""


@dataclass(frozen=True, slots=True)
class ForwardingRule:
    """A rule that forwards the rows of its body atom `trigger`, and reads no other state."""

    rule: ir.Rule
    trigger: ir.Atom

    def rule_at_other_replicas(self, head: str, seen: str) -> ir.Rule:
        """Return the sending rule as the other replicas evaluate it.

        `seen` holds the rows of the trigger, each with the replica that it is for.  That replica
        takes the place of `here`.  `head` gets the rows that this replica would have been sent.
        """
        to = self.rule.args[0]
        assert isinstance(to, ir.Var)

        def at_receiver(part: ir.Expr) -> ir.Expr | None:
            return RECEIVER if isinstance(part, ir.Here) else None

        body: list[ir.Literal] = []
        for part in self.rule.body:
            literal = expression_rewriting.transform_literal(part, at_receiver)
            if part is self.trigger and isinstance(literal, ir.Atom):
                literal = ir.Atom(seen, (RECEIVER, *literal.args))
            body.append(literal)
        body.append(ir.Condition(ir.Binary("==", to, ir.Here())))
        args = tuple(
            expression_rewriting.transform_head_arg(arg, at_receiver) for arg in self.rule.args
        )
        return replace(self.rule, head=head, op="<=", args=args, body=tuple(body))


def match_forwarding_rule(
    program: ir.Program, rule: ir.Rule, role: str, triggers: Collection[str]
) -> ForwardingRule | None:
    """Recognize a rule that forwards a row of `triggers` to all other nodes of its role."""
    declared = {collection.name: collection for collection in program.collections}
    to = rule.args[0]
    atoms = [part for part in rule.body if isinstance(part, ir.Atom)]
    prompts = [atom for atom in atoms if atom.collection in triggers and not atom.negated]
    rest = [atom for atom in atoms if atom not in prompts]
    if len(prompts) != 1 or not isinstance(to, ir.Var) or is_volatile(rule):
        return None
    if any(declared[atom.collection].kind not in ("roster", "const") for atom in rest):
        return None
    if any(isinstance(arg, ir.Aggregate) for arg in rule.args):
        return None
    if RECEIVER.name in variables_of(rule):
        return None
    to_the_role = any(
        declared[atom.collection].role == role and atom.args == (to,) and not atom.negated
        for atom in rest
        if declared[atom.collection].kind == "roster"
    )
    not_to_itself = any(
        part.test in (ir.Binary("!=", to, ir.Here()), ir.Binary("!=", ir.Here(), to))
        for part in rule.body
        if isinstance(part, ir.Condition)
    )
    return ForwardingRule(rule, prompts[0]) if to_the_role and not_to_itself else None


def keeps_its_key(forward: ForwardingRule, trigger: Sequence[int], sent: Sequence[int]) -> bool:
    """Return whether a forwarded row has the same key as its trigger.

    `trigger` and `sent` list the key columns of the two rows.
    """
    received = forward.trigger.args
    args = forward.rule.args
    return all(
        isinstance(received[a], ir.Var) and received[a] == args[b]
        for a, b in zip(trigger, sent, strict=True)
    )


def may_overtake(program: ir.Program, rule: ir.Rule) -> bool:
    """Return whether a forwarded row could overtake another row of its sender's FIFO channels.

    The other row is a command of its own, and so comes later in the log than its trigger.
    """
    fifo = {collection.name for collection in program.collections if collection.fifo}
    read = {atom.collection for other in program.rules for atom in atoms_of(other)}
    others = (other for other in program.rules if other.op == "<~" and other.name != rule.name)
    return rule.head in fifo and any(other.head in fifo & read for other in others)


def may_fail_alone(program: ir.Program, trigger: str, sent: str) -> bool:
    """Return whether the receiver of a trigger may skip its command, while the others take it.

    The others would then get a row that the receiver never sent.  This can happen only if the
    trigger reaches a rule that can fail, and the forwarded row reaches no rule of the same form.
    """
    keyed = {
        collection.name
        for collection in program.collections
        if any(column.key for column in collection.columns)
        if not all(
            column.key or isinstance(column.type, ir.Lattice) for column in collection.columns
        )
    }

    def may_conflict(rule: ir.Rule, rules: Sequence[ir.Rule]) -> bool:
        is_alone = all(
            other is rule or other.head != rule.head or other.op == "<-" for other in rules
        )
        replaces_one_row = rule.op == "<+-" and len(rule.body) == 1 and is_alone
        return rule.head in keyed and rule.op not in ("<-", "<~") and not replaces_one_row

    def failing(source: str) -> set[object]:
        rules = [rule for rule in _same_tick_rules_from(program, source) if rule.head != sent]
        return {
            (
                rule.head,
                rule.op,
                rule.args,
                *(literal for literal in rule.body if not _is_atom_of(literal, source)),
            )
            for rule in rules
            if may_conflict(rule, rules) or any(map(_is_partial, walk_expressions(rule)))
        }

    return bool(failing(trigger) - failing(sent))


def _is_atom_of(literal: ir.Literal, collection: str) -> bool:
    return isinstance(literal, ir.Atom) and literal.collection == collection


def _same_tick_rules_from(program: ir.Program, source: str) -> list[ir.Rule]:
    """Return the rules that a row of a collection can fire in its own tick."""
    names = [source]
    rules = list[ir.Rule]()
    for name in names:
        for rule in program.rules:
            if rule not in rules and any(_is_atom_of(literal, name) for literal in rule.body):
                rules.append(rule)
                names += [rule.head] * (rule.op == "<=")
    return rules


def _is_partial(part: ir.HeadArg) -> bool:
    """Return whether an expression has no value for some arguments."""
    match part:
        case ir.Binary("/" | "//" | "%" | "div", _, ir.Const()):
            return False
        case ir.Binary(op):
            return op not in (*COMPARISONS, "and", "or")
        case ir.Aggregate():
            return part.kind.can_fail
    return isinstance(part, ir.Call)
