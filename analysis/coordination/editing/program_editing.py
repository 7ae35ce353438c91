"""Change the programs of a deployment: embed modules, add rules, replace rules."""

import importlib
from collections.abc import Callable, Container, Iterable, Iterator, Mapping, Set
from contextlib import contextmanager
from contextvars import ContextVar
from dataclasses import replace
from itertools import chain, count
from typing import Literal

from bloomish import ir
from bloomish.analysis.coordination.editing.steps import plan_step
from bloomish.ir.embedding import Columns, embedded_program, merge_programs, union_by_name
from bloomish.ir.python_references import Externals
from bloomish.ir.stored_names import present_path
from bloomish.notation.cluster import CompiledCluster
from bloomish.notation.elaborate import Compiled
from bloomish.notation.printer_layout import INSERTED
from bloomish.targets.program_loading import load

_AVOIDED: ContextVar[Set[str]] = ContextVar("avoided paths", default=frozenset())


def load_protocol_module(name: str) -> Compiled:
    """Return a coordination module, such as `bloomish.programs.log.ordering:Outbox`."""
    (compiled,) = load(":".join(present_path(name))).programs
    return compiled


def with_function(deployed: CompiledCluster, role: str, path: str) -> CompiledCluster:
    """Let the rules of a role call a `@function`, which is found at `path`."""
    name, attribute = present_path(path)
    function = getattr(importlib.import_module(name), attribute)
    program = role_of(deployed, role).program
    python = deployed.externals[role]
    functions = union_by_name(program.functions, (function._decl,), "function")
    more = Externals({attribute: function.__wrapped__}, {})
    return with_role(
        deployed, role, replace(program, functions=functions), merge_externals(python, more)
    )


def with_role(
    deployed: CompiledCluster, name: str, program: ir.Program, externals: Externals
) -> CompiledCluster:
    """Return the deployment with another program for a role."""
    roles = tuple(
        replace(role, program=program) if role.name == name else role
        for role in deployed.deployment.roles
    )
    return CompiledCluster(
        replace(deployed.deployment, roles=roles), {**deployed.externals, name: externals}
    )


def role_of(deployed: CompiledCluster, name: str) -> ir.Role:
    return next(role for role in deployed.deployment.roles if role.name == name)


def embed_module(
    deployed: CompiledCluster,
    role: str,
    path: str,
    source: str,
    roles: Mapping[str, str],
    origin: str,
) -> CompiledCluster:
    """Embed a module in a role's program under `path`, as `use(Module, replica="server")` does.

    `source` names the module: "bloomish.programs.log.ordering:Outbox". `roles` maps the roles in
    its rosters to roles of the deployment. Several modules may be embedded under one path. Then the
    declarations that they share, such as channels, are there once.
    """
    inner = instantiate_module(path, source, roles, {}, origin)
    outer = role_of(deployed, role).program
    return with_role(
        deployed,
        role,
        merge_programs(outer, inner.program),
        merge_externals(deployed.externals[role], inner.externals),
    )


def instantiate_module(
    path: str, source: str, roles: Mapping[str, str], columns: Columns, origin: str
) -> Compiled:
    """Return a module with its names moved under `path`, and its roles and columns filled in."""
    compiled = load_protocol_module(source)
    used = ir.Module(path, source, tuple(roles.items()), tuple(columns.items()))
    inner = embedded_program(compiled.program, used)
    rules = tuple(replace(rule, origin=origin) for rule in inner.rules)
    return Compiled(replace(inner, rules=rules), compiled.externals)


def merge_externals(mine: Externals, others: Externals) -> Externals:
    """Return the union of the functions and lattices of two programs."""
    return Externals({**mine.functions, **others.functions}, {**mine.lattices, **others.lattices})


def add_to_role(
    deployed: CompiledCluster,
    role: str,
    collections: Iterable[ir.Collection] = (),
    rules: Iterable[ir.Rule] = (),
) -> CompiledCluster:
    """Add declarations and rules to the program of a role."""
    program = role_of(deployed, role).program
    program = replace(
        program,
        collections=union_by_name(tuple(collections), program.collections, "collection"),
        rules=union_by_name(program.rules, tuple(rules), "rule"),
    )
    return with_role(deployed, role, program, deployed.externals[role])


def replace_rules(
    deployed: CompiledCluster, role: str, changed: Mapping[str, Iterable[ir.Rule]]
) -> CompiledCluster:
    """Replace each named rule of a role by a list of rules.  An empty list removes the rule."""
    program = role_of(deployed, role).program
    rules: list[ir.Rule] = []
    for rule in program.rules:
        rules += changed.get(rule.name, (rule,))
    return with_role(deployed, role, replace(program, rules=tuple(rules)), deployed.externals[role])


def with_durable(deployed: CompiledCluster, role: str, names: Container[str]) -> CompiledCluster:
    """Make some tables of a role durable."""
    program = role_of(deployed, role).program
    collections = tuple(
        replace(collection, durable=True) if collection.name in names else collection
        for collection in program.collections
    )
    program = replace(program, collections=collections)
    return with_role(deployed, role, program, deployed.externals[role])


@plan_step("durable tables")
def make_tables_durable(
    deployed: CompiledCluster, *, role: str, tables: tuple[str, ...]
) -> CompiledCluster:
    return with_durable(deployed, role, tables)


def with_channels(
    deployed: CompiledCluster, wires: Set[str], change: Callable[[ir.Collection], ir.Collection]
) -> CompiledCluster:
    """Change the declarations of these channels in all roles."""
    roles = []
    for role in deployed.deployment.roles:
        collections = tuple(
            change(collection)
            if collection.kind == "channel" and row_label(collection) in wires
            else collection
            for collection in role.program.collections
        )
        roles.append(replace(role, program=replace(role.program, collections=collections)))
    return replace(deployed, deployment=replace(deployed.deployment, roles=tuple(roles)))


def with_fifo(deployed: CompiledCluster, wires: Set[str]) -> CompiledCluster:
    """Make these channels FIFO in all roles."""
    return with_channels(
        deployed, wires, lambda collection: replace(collection, durable=True, fifo=True)
    )


@plan_step("delivery")
def guarantee_delivery(
    deployed: CompiledCluster, *, channel: str, is_fifo: bool = False
) -> CompiledCluster:
    """Make a channel durable or FIFO in all roles."""
    if is_fifo:
        return with_fifo(deployed, {channel})
    return with_channels(deployed, {channel}, lambda collection: replace(collection, durable=True))


@plan_step("loss")
def allow_loss(
    deployed: CompiledCluster, *, channel: str, loss: Literal["lossy", "bounded"]
) -> CompiledCluster:
    """Make a channel lossy, or bound its backlog, in all roles."""
    return with_channels(deployed, {channel}, lambda collection: replace(collection, loss=loss))


def added_rule_names(before: CompiledCluster, after: CompiledCluster) -> list[str]:
    """Return the names of the rules that were added, role by role."""
    known = {
        (role.name, rule.name) for role in before.deployment.roles for rule in role.program.rules
    }
    return [
        rule.name
        for role in after.deployment.roles
        for rule in role.program.rules
        if (role.name, rule.name) not in known
    ]


def with_inserted_by(before: CompiledCluster, after: CompiledCluster) -> CompiledCluster:
    """Note in each inserted collection which mechanism has inserted it.  This ends a plan."""
    for role in after.deployment.roles:
        written = {collection.name for collection in role_of(before, role.name).program.collections}
        origins: dict[str, str] = {}
        for rule in role.program.rules:
            if not rule.origin.startswith(INSERTED):
                continue
            origins.setdefault(rule.head, rule.origin)
            origins.setdefault(rule.head.partition(".")[0], rule.origin)
        collections = tuple(
            collection
            if collection.name in written
            else replace(collection, inserted_by=origin or INSERTED)
            for collection in role.program.collections
            for origin in (
                origins.get(collection.name) or origins.get(collection.name.partition(".")[0]),
            )
        )
        if any(collection.inserted_by for collection in collections):
            program = replace(role.program, collections=collections)
            after = with_role(after, role.name, program, after.externals[role.name])
    return CompiledCluster(after.deployment, after.externals, after.claims)


def row_label(collection: ir.Collection) -> str:
    """Return the label that distinguishes a collection's rows from other collections' rows."""
    return collection.wire or collection.name


def without_unused_channels(before: CompiledCluster, after: CompiledCluster) -> CompiledCluster:
    """Remove the channels that an insertion has left without any rule.

    Otherwise the analyser would assume that clients send on these channels, because no role does.
    A channel on which a user's rule still sends stays everywhere.  Its rows may reach the role
    that has stopped reading them, and a node holds back a durable message that it cannot read.
    """
    sent = {
        collection.wire
        for role in after.deployment.roles
        for rule in role.program.rules
        if rule.op == "<~" and not rule.origin.startswith(INSERTED)
        for collection in role.program.collections
        if collection.name == rule.head
    }
    taken = {
        collection.wire
        for role in after.deployment.roles
        for collection in _unused_channels(role.program)
        if collection.name in _referenced_collections(role_of(before, role.name).program)
    }
    return _drop_channels(after, channels=tuple(sorted(taken - sent)))


@plan_step("drop channels")
def _drop_channels(deployed: CompiledCluster, *, channels: tuple[str, ...]) -> CompiledCluster:
    """Remove some channels from the roles that do not use them."""
    roles = []
    for role in deployed.deployment.roles:
        idle = {
            collection.name
            for collection in _unused_channels(role.program)
            if collection.wire in channels
        }
        collections = tuple(
            collection for collection in role.program.collections if collection.name not in idle
        )
        assumptions = tuple(
            assumption
            for assumption in role.program.assumptions
            if assumption.collection not in idle
        )
        intents = tuple(
            intent for intent in role.program.intents if idle.isdisjoint(intent.collections)
        )
        program = replace(
            role.program, collections=collections, assumptions=assumptions, intents=intents
        )
        roles.append(replace(role, program=program))
    return replace(deployed, deployment=replace(deployed.deployment, roles=tuple(roles)))


def _unused_channels(program: ir.Program) -> list[ir.Collection]:
    """Return the channels that no rule sends on or reads."""
    named = _referenced_collections(program)
    return [
        collection
        for collection in program.collections
        if collection.kind == "channel" and collection.name not in named
    ]


def _referenced_collections(program: ir.Program) -> set[str]:
    """Return the collections that rules derive or read."""
    named = {rule.head for rule in program.rules}
    for rule in program.rules:
        named |= {part.collection for part in rule.body if isinstance(part, ir.Atom)}
    return named


@contextmanager
def avoiding_paths(paths: Set[str]) -> Iterator[None]:
    """Within the `with` block, let these paths count as used.  Other components have them."""
    before = _AVOIDED.set(paths)
    try:
        yield
    finally:
        _AVOIDED.reset(before)


def avoided_paths() -> Set[str]:
    return _AVOIDED.get()


def module_paths(deployed: CompiledCluster) -> set[str]:
    """Return the first part of the name of each collection."""
    return {
        collection.name.split(".")[0]
        for role in deployed.deployment.roles
        for collection in role.program.collections
    }


def unused_module_path(
    deployed: CompiledCluster, wanted: str, reserved: Set[str] = frozenset()
) -> str:
    """Return a path that is neither used nor reserved: `wanted`, or `wanted` and a number."""
    taken = {*reserved, *avoided_paths(), *module_paths(deployed)}
    numbered = (f"{wanted}{number}" for number in count(2))
    return next(path for path in chain([wanted], numbered) if path not in taken)
