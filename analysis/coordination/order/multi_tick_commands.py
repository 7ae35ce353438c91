"""Let a log wait until a command has taken full effect, if that takes several ticks.

Without the wait, a replica that applies the next command at once would see a different state than a
replica that pauses in between.  The wait costs a tick per command.  It is left out only if the
prover shows that a pause changes nothing.
"""

from collections.abc import Iterable, Sequence
from dataclasses import replace

from bloomish import ir
from bloomish.analysis.coordination.editing.program_editing import role_of, with_role
from bloomish.analysis.coordination.editing.steps import plan_step
from bloomish.analysis.coordination.editing.template_instantiation import (
    insert_rules,
    instantiate_template,
)
from bloomish.analysis.coordination.order.downstream_rules import (
    effect_rules,
    may_delay_effects,
    multi_tick_rules,
    rules_behind_log,
)
from bloomish.analysis.coordination.templates import log as templates
from bloomish.analysis.dependency_graph_queries import RuleNode
from bloomish.analysis.monotonicity_inference import Inference
from bloomish.ir.rule_origins import ORDER
from bloomish.ir.walk import atoms_of, conjuncts
from bloomish.notation.cluster import CompiledCluster
from bloomish.notation.program import Program


def rules_to_wait_for(after: Inference, role: str, commands: Iterable[str]) -> list[RuleNode]:
    """Return the rules for which a log waits, because they may change the state in a later tick.

    `commands` are the collections with the rows that the log delivers.  A command's own changes of
    tables are complete in the next tick.  So are the rows that a table gets from constants at the
    start.
    """
    system = after.system
    behind = (*rules_behind_log(system, role, commands), *multi_tick_rules(after, role))
    staged = {
        rule_node.id: rule_node for rule_node in behind if may_delay_effects(after, rule_node)
    }
    later = {rule_node.id for rule_node in effect_rules(after, role)}

    def is_done_at_once(rule_node: RuleNode) -> bool:
        if rule_node.id in later or not system.nodes[rule_node.head].persisted:
            return False
        reached = system.downstream_collections([rule_node.head])
        others = (other for other in staged.values() if other is not rule_node)
        return not any(body_atom.node in reached for other in others for body_atom in other.uses)

    return [staged[id] for id in sorted(staged) if not is_done_at_once(staged[id])]


def find_endless_rule(after: Inference, rules: Iterable[RuleNode]) -> RuleNode | None:
    """Return one of these rules that may change the state again and again without any message.

    A log that waited for such a rule would never deliver again.  A cycle of rules is assumed to end
    if it only moves rows, counts up to a limit, or empties a queue.  A cycle that computes other
    values may never end.
    """
    system = after.system
    for rule_node in rules:
        if _refills_emptied_table(after, rule_node):
            return rule_node
        if not any(
            system.is_recursive_use(rule_node, body_atom) for body_atom in rule_node.positives
        ):
            continue
        # The rule passes on a one-tick row.  It is endless only if no other literal can stop it.
        if after.known.lineage.is_event_triggered(rule_node):
            if len(rule_node.body) == 1 and rule_node.positives[0].node == rule_node.head:
                return rule_node
        elif not all(_is_bounded(rule_node, arg) for arg in rule_node.rule.args):
            if not any(
                _is_consumed_from_queue(after, body_atom.node) for body_atom in rule_node.positives
            ):
                return rule_node
    return None


def _refills_emptied_table(after: Inference, rule_node: RuleNode) -> bool:
    """Return whether a rule puts back the missing rows of a table that each tick empties."""
    misses = any(body_atom.node == rule_node.head for body_atom in rule_node.negatives)
    if not misses or rule_node.op == "<-" or after.known.lineage.is_event_triggered(rule_node):
        return False
    if any(_is_consumed_from_queue(after, body_atom.node) for body_atom in rule_node.positives):
        return False
    removing = (rule for rule in after.system.producers[rule_node.head] if rule.op == "<-")
    return any(
        len(rule.body) == 1 and after.system.is_own_row(rule, rule.uses[0])
        for rule in removing
        if rule.uses
    )


def _is_consumed_from_queue(after: Inference, node: str) -> bool:
    """Return whether the rows of `node` come from a queue, and are then deleted from that queue.

    Only commands add rows to a queue, so it is empty in the end.
    """
    system = after.system
    for taking in system.readers[node]:
        queue = taking.head
        read = {body_atom.node for body_atom in taking.positives}
        if taking.op != "<-" or len(taking.positives) < len(taking.body) or read - {node, queue}:
            continue
        makers = [] if node == queue else system.producers[node]
        adding = (rule_node for rule_node in system.producers[queue] if rule_node.op != "<-")
        if all(map(after.known.lineage.is_event_triggered, adding)) and all(
            not system.nodes[node].persisted
            and any(body_atom.node == queue for body_atom in maker.positives)
            for maker in makers
        ):
            return True
    return False


def _is_bounded(rule_node: RuleNode, arg: ir.HeadArg) -> bool:
    """Return whether a rule only moves a value, or counts it towards a limit."""
    match arg:
        case ir.Var() | ir.Const():
            return True
        case ir.Aggregate(_, value) if arg.kind.picks and value is not None:
            return _is_bounded(rule_node, value)
        case ir.Binary("+" | "-" as op, ir.Var() as number, ir.Const(int(step))) if step > 0:
            tests = (
                test for condition in rule_node.conditions for test in conjuncts(condition.test)
            )
            limits = (_bound_from_test(test, number, op == "+") for test in tests)
            own = {
                expr
                for body_atom in rule_node.positives
                if body_atom.node == rule_node.head
                for expr in body_atom.atom.args
            }
            fixed = {*rule_node.rule.args} | {
                expr
                for body_atom in rule_node.positives
                for expr in body_atom.atom.args
                if expr not in own
            }
            return any(isinstance(limit, ir.Const) or limit in fixed for limit in limits)
    return False


def _bound_from_test(test: ir.Expr, number: ir.Var, above: bool) -> ir.Expr | None:
    """Return the upper limit that a test sets for `number`, or the lower one if not `above`."""
    if isinstance(test, ir.Binary) and test.op in ("<", "<=", ">", ">="):
        low, high = (test.left, test.right) if "<" in test.op else (test.right, test.left)
        mine, limit = (low, high) if above else (high, low)
        if mine == number != limit and isinstance(limit, (ir.Var, ir.Const)):
            return limit
    return None


def with_waiting_logs(
    deployed: CompiledCluster,
    after: Inference,
    rules: Sequence[RuleNode],
    role: str,
    paths: Sequence[str],
) -> CompiledCluster:
    """Return the deployment with logs that wait until these rules change nothing any more."""
    is_passing = after.known.lineage.is_event_triggered
    awaited = tuple((rule_node.rule, bool(is_passing(rule_node))) for rule_node in rules)
    return _wait_between_commands(deployed, role=role, paths=tuple(paths), rules=awaited)


@plan_step("wait between commands")
def _wait_between_commands(
    deployed: CompiledCluster,
    *,
    role: str,
    paths: tuple[str, ...],
    rules: tuple[tuple[ir.Rule, bool], ...],
) -> CompiledCluster:
    """Let the logs wait for some rules.  Each comes with whether an event triggers it."""
    spans = {rule.name: rule.span for rule in role_of(deployed, role).program.rules}
    located = [
        (replace(rule, span=spans.get(rule.name, rule.span)), event) for rule, event in rules
    ]
    for path in paths:
        deployed = _with_one_waiting_log(deployed, located, role, path)
    return deployed


def _with_one_waiting_log(
    deployed: CompiledCluster, rules: Sequence[tuple[ir.Rule, bool]], role: str, path: str
) -> CompiledCluster:
    """Let one log wait for these rules."""
    program = role_of(deployed, role).program
    declared = {collection.name: collection for collection in program.collections}
    parts = [instantiate_template(templates.Settled, path, {})]
    if f"{path}.installed" in declared:
        parts.append(instantiate_template(templates.SettledImage, path, {}))
    own: list[ir.Rule] = []
    for number, (rule, is_event_triggered) in enumerate(rules, 1):
        head = declared[rule.head]
        if head.kind != "table" and is_event_triggered:
            parts.append(
                instantiate_template(
                    templates.Passing, path, {"passing": head.name}, {"row": head.columns}
                )
            )
            continue
        template: type[Program] = templates.Removing if rule.op == "<-" else templates.Adding
        template = template if head.kind == "table" else templates.Copying
        following = f"{path}.next_{number}"
        names = {"next": following, "last": f"{path}.last_{number}", "state": head.name}
        parts.append(instantiate_template(template, path, names, {"row": head.columns}))
        merges = any(isinstance(column.type, ir.Lattice) for column in head.columns)
        if template is templates.Removing and not merges:
            again = (
                rule_number
                for rule_number, (other, _) in enumerate(rules, 1)
                if other.head == rule.head and other.op != "<-"
            )
            parts[-1] = _deletion_skipping_readded_rows(
                parts[-1], [f"{path}.next_{rule_number}" for rule_number in again]
            )
        own.append(replace(rule, head=following, op="<="))
        if template is templates.Adding and rule.op == "<+" and merges:
            row = tuple(ir.Var(column.name) for column in head.columns)
            own.append(
                replace(
                    rule,
                    head=following,
                    op="<=",
                    args=row,
                    body=(ir.Atom(head.name, row),),
                )
            )
    deployed = insert_rules(
        deployed,
        role,
        [collection for part in parts for collection in part.collections],
        [*(rule for part in parts for rule in part.rules), *own],
        ORDER,
    )
    program = role_of(deployed, role).program
    first = ir.Facts(f"{path}.phase", ((0, 2),))
    return with_role(
        deployed,
        role,
        replace(program, facts=(*program.facts, first)),
        deployed.externals[role],
    )


def _deletion_skipping_readded_rows(removing: ir.Program, added: Sequence[str]) -> ir.Program:
    """Return the template for a deletion, changed to skip rows that the same tick adds again."""
    (rule,) = removing.rules
    absent = (replace(atoms_of(rule)[0], collection=name, negated=True) for name in added)
    return replace(removing, rules=(replace(rule, body=(*rule.body, *absent)),))
