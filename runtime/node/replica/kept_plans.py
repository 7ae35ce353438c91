"""Lets a node keep the coordination that an earlier release has inserted into its program.

A later release may plan otherwise: it proves that some messages need no log, or prefers a log to a
seal.  But the inserted tables hold data, such as commands that only some replicas have applied.  So
a node goes on with the program in its store, for as long as the user's rules are the same.

If the new plan only adds coordination, no data is lost.  So all nodes use the new plan, including
nodes without a store.
"""

from __future__ import annotations

import logging
from collections import Counter
from collections.abc import Iterator
from pathlib import Path

from bloomish import ir
from bloomish.ir.walk import atoms_of, walk
from bloomish.runtime.network.cluster_file import ClusterFile
from bloomish.runtime.node.replica.versions import Version, saved_version
from bloomish.runtime.store.upgrade import saved_program
from bloomish.targets.load import load
from bloomish.targets.roles import roles

log = logging.getLogger("bloomish.coordination")


def with_kept_plan(newest: Version, file: ClusterFile, name: str, data: Path | None) -> Version:
    """Return the stored version of the program if `newest` drops some of its coordination.

    Otherwise return `newest`.
    """
    if data is None or not file.spec.coordinate or file.spec.mechanism:
        return newest
    path = data / f"{name}.sqlite"
    saved = saved_program(path)
    if saved is None:
        return newest
    before, after = _commands(saved), _commands(newest.program)
    gone = _modules(saved) - _modules(newest.program) or before - after
    if not gone:
        if after and not before:
            log.warning(
                "%s gets a log, and keeps the rows that it stored without one\n"
                "  help: if the nodes of its role hold different rows, they go on to differ; move "
                "one node's data to a new cluster, with `bloomish data export` and `import`",
                name,
            )
        return newest
    source = roles(load(file.spec.text), tuple(file.nodes)).of(name).program
    if not _was_made_of(saved, source):
        return newest  # `open_version` reports what does not fit
    log.warning(
        "%s keeps the coordination that its data was written with (%s), which this release would "
        "not insert\n  help: to change the program or to add a node, first move the data to a new "
        "cluster, with `bloomish data export` and `import`",
        name,
        ", ".join(sorted(gone)),
    )
    return saved_version(path, saved, newest)


def _modules(program: ir.Program) -> set[str]:
    """Return the names of the embedded programs that have durable tables."""
    return {c.name.partition(".")[0] for c in program.collections if c.durable and "." in c.name}


def _commands(program: ir.Program) -> set[str]:
    """Return the kinds of commands that a program submits to an inserted log, or reads from one."""
    found: set[object] = set()
    for rule in (rule for rule in program.rules if rule.origin == "coordination: order"):
        submits = rule.head.endswith((".submit", ".keep"))
        if submits or any(atom.collection.endswith(".deliver") for atom in atoms_of(rule)):
            found |= {part.value for part in walk(rule) if isinstance(part, ir.Const)}
    return {label for label in found if isinstance(label, str)}


def _was_made_of(coordinated: ir.Program, source: ir.Program) -> bool:
    """Return whether `coordinated` is `source` with only its messaging changed."""
    own = {c.name for c in source.collections if c.kind not in ("channel", "roster")}
    durable = {c.name for c in source.collections if c.durable}

    def declared(program: ir.Program) -> set[object]:
        # An inserted log makes the tables that depend on it durable.
        found = {
            (c.name, c.kind, c.columns, c.durable and c.name in durable)
            for c in program.collections
            if c.name in own
        }
        return {*found, *((f.collection, f.rows) for f in program.facts if f.collection in own)}

    def local(rule: ir.Rule) -> tuple[object, ...]:
        return tuple(x for x in rule.body if not isinstance(x, ir.Atom) or x.collection in own)

    def deriving(program: ir.Program) -> Iterator[object]:
        for rule in program.rules:
            read = (x.collection for x in rule.body if isinstance(x, ir.Atom))
            installs = any(one.endswith(".installed") for one in read)
            if rule.head in own and (program is source or not installs):
                yield rule.head, rule.op, rule.args, local(rule)

    def reading(rule: ir.Rule) -> tuple[object, ...]:
        """Return a rule's body without the atoms' arguments, which a sending rule renames."""
        return tuple(getattr(literal, "collection", literal) for literal in local(rule))

    return (
        declared(source) == declared(coordinated)
        and Counter(deriving(source)) == Counter(deriving(coordinated))
        and {*map(reading, source.rules)} <= {*map(reading, coordinated.rules)}
    )
