"""Reads a program as if its plan had inserted no queue at a node.

Such a queue only gives each arrival its own tick.  Suppose that each arrival has all its effects
in that tick.  Then a fetched row beside it is like a message whose turn came just before.  So the
queue changes neither which repetitions a node absorbs, nor which tables it may merge.
"""

from dataclasses import replace

from bloomish import ir
from bloomish.checks.ephemeral_collections import is_ephemeral
from bloomish.ir.collection_renaming import rename_rule
from bloomish.ir.inserted_waits import outermost_path
from bloomish.ir.memoization import once_per_program
from bloomish.ir.rule_origins import ORDER
from bloomish.ir.walk import atoms_of


def local_queues(program: ir.Program) -> set[str]:
    """Return the paths of the inserted queues.  Unlike a log, they have no channel and no timer."""
    heads = (rule.head for rule in program.rules if rule.origin == ORDER)
    paths = {outermost_path(head) for head in heads if head.partition(".")[2] == "submit"}
    others = (one.name for one in program.collections if one.kind in ("channel", "periodic"))
    return paths - {*map(outermost_path, others)}


def without_local_queues(program: ir.Program) -> ir.Program:
    """Return a program whose rules read their arrivals directly, unless that changes more."""
    return _bypassed_alike(program) or program


@once_per_program
def bypassed(program: ir.Program) -> ir.Program | None:
    """Return a program whose rules read their arrivals directly, if it has queues to leave out."""
    if not (paths := local_queues(program)):
        return None
    sources = {
        f"{path}.ordered_{atom.collection.replace('.', '_')}": atom.collection
        for path in paths
        for rule in program.rules
        if rule.head == f"{path}.submit"
        for atom in atoms_of(rule)
    }
    declared = {
        one.name: one for one in program.collections if outermost_path(one.name) not in paths
    }
    rules = tuple(
        rename_rule(rule, lambda name: sources.get(name, name))
        for rule in program.rules
        if rule.head in declared
    )
    if any(atom.collection not in declared for rule in rules for atom in atoms_of(rule)):
        return None
    guards = tuple(one for one in program.guards if outermost_path(f"{one.scope}.") not in paths)
    return replace(program, collections=tuple(declared.values()), rules=rules, guards=guards)


@once_per_program
def _bypassed_alike(program: ir.Program) -> ir.Program | None:
    if (bare := bypassed(program)) is None:
        return None
    paths = local_queues(program)
    declared = {one.name: one for one in bare.collections}
    protocols = tuple(f"{one.scope}." for one in bare.guards)
    deferred = (rule for rule in bare.rules if rule.op not in ("<=", "<~"))
    takes_one_tick = all(
        declared[rule.head].kind == "table" and is_ephemeral(bare, rule)
        for rule in deferred
        if not rule.head.startswith(protocols)
    )
    is_busy = any(rule.head == f"{path}.busy" for path in paths for rule in program.rules)
    return bare if takes_one_tick and not is_busy else None
