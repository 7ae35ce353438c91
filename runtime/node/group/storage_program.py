"""The storage program, which a group's members run.  It carries the hosted node's program.

That program is a fact of the storage program, which declares its functions.  So a change of the
hosted program is an upgrade of the log.  The members switch together, once all have the new one.
"""

from collections.abc import Mapping
from dataclasses import replace
from typing import Any, NamedTuple

from bloomish import ir
from bloomish.analysis.result_cache import cached_object
from bloomish.ir.errors import BloomishError
from bloomish.ir.json import parse_stored_program, serialize_program
from bloomish.ir.memoization import once_per_program
from bloomish.ir.python_references import Externals
from bloomish.runtime.evaluate.evaluator import Evaluator
from bloomish.runtime.node.pipes.pipe_rules import add_pipe_rules
from bloomish.runtime.node.replica.code_digests import short_hash
from bloomish.runtime.node.replica.log_discovery import log_prefixes
from bloomish.runtime.node.replica.program_versions import Version, program_version
from bloomish.targets.python_reference_lookup import find_external
from bloomish.targets.roles_and_nodes import Roles, TargetRole

ROLE = "replica"
"""The role of the members in the storage node's rules."""
LOG = "order.log."
"""The path of the storage node's log."""
CLAIM = "claim"
COMMIT = "commit"
HOSTING = "hosting"
HEAD = "head"
STORED = "stored"
STAGED = "staged"
VACANCY = "vacancy"
ACCEPT, DECIDE, SUSPECT = (LOG + name for name in ("accept", "decide", "detector.suspect"))
"""The collections of the storage node that the runtime uses."""
PROGRAM = "hosted_program"
"""The const with the text of the hosted program."""
_PREFIX = "hosted."
"""The storage node declares each function of the hosted program under its name with this prefix."""


class LogHead(NamedTuple):
    """The present term, the claim that began it, and the number of its last command."""

    term: int
    holder: str
    life: str
    number: int

    @staticmethod
    def from_storage_node(keeper: Evaluator) -> LogHead:
        """Return the head, as far as a member has applied the log."""
        rows: list[Any] = keeper.contents(HEAD)
        return LogHead(*rows[0][1:]) if rows else LogHead(0, "", "", 0)


def require_replicable(role: TargetRole) -> None:
    """Raise BloomishError if a replicated role keeps a log of its own."""
    if role.groups and log_prefixes(role.program):
        raise BloomishError(
            f"the nodes of the role {role.name} keep a log together, so they are replicas already",
            fix="remove `replicated` from that role. Or write "
            f"`{role.name}=replicated({role.program.name}, 3)` for one node, which needs no log",
        )


def hosted_version(declared: Roles, role: TargetRole) -> Version:
    """Return the program that the primaries of a replicated role run."""
    version = program_version(role.program, role.externals)
    return replace(version, program=add_pipe_rules(version.program, declared))


@once_per_program  # a member asks at its start, and again in each term
def machine_independent_text(program: ir.Program) -> str:
    """Return a hosted program without the parts that may differ between machines."""
    collections = tuple(replace(collection, doc="") for collection in program.collections)
    return serialize_program(
        replace(program, collections=collections, doc="", classes=(), modules=())
    )


def machine_independent_version_name(version: Version) -> str:
    """Return a name of a version that is the same on all machines.  A replica's own name is."""
    return short_hash(machine_independent_text(version.program))


def storage_program_for(hosted: Version) -> Version:
    """Return the program with which the members of a group host a program."""
    program = cached_object("the keeper of a group", _storage_program_ir)
    functions = {function.name: find_external(function) for function in program.functions}
    functions |= {_PREFIX + name: function for name, function in hosted.externals.functions.items()}
    carried = (
        replace(function, name=_PREFIX + function.name) for function in hosted.program.functions
    )
    text = ir.Collection(PROGRAM, "const", (ir.Column("text", ir.Plain("str")),))
    program = replace(
        program,
        name=hosted.program.name,
        collections=(*program.collections, text),
        facts=(*program.facts, ir.Facts(PROGRAM, ((machine_independent_text(hosted.program),),))),
        functions=(*program.functions, *carried),
        lattices=hosted.program.lattices,
    )
    keeper = program_version(program, Externals(functions, hosted.externals.lattices))
    return replace(hosted, program=keeper.program, externals=keeper.externals, hosted=hosted)


def _storage_program_ir() -> ir.Program:
    # This import builds the rules of the log, which takes longer than reading them from the cache.
    from bloomish.programs.protocols.keeper import Keeper

    return Keeper.ir


def hosted_program_text(keeper: ir.Program) -> str:
    """Return the text of the program that a storage node hosts; "" if it is no storage node."""
    is_keeper = any(collection.name.startswith(LOG) for collection in keeper.collections)
    found = (facts.rows[0][0] for facts in keeper.facts if facts.collection == PROGRAM)
    return str(next(found, "")) if is_keeper else ""


def program_of_node(stored: ir.Program) -> ir.Program:
    """Return the program that a storage node hosts, or else the stored program itself."""
    text = hosted_program_text(stored)
    hosted: ir.Program = parse_stored_program(text) if text else stored
    return hosted


def hosted_program(keeper: Version, newest: Version) -> Version:
    """Return the hosted program.  That is `newest`, unless an upgrade is under way."""
    functions: Mapping[str, Any] = {
        name.removeprefix(_PREFIX): function
        for name, function in keeper.externals.functions.items()
        if name.startswith(_PREFIX)
    }
    externals = Externals(functions, keeper.externals.lattices)
    text = hosted_program_text(keeper.program)
    # Only the program that was loaded from its source knows the lines of its rules.
    is_newest = text == machine_independent_text(newest.program)
    program = newest.program if is_newest else parse_stored_program(text)
    return replace(newest, program=program, externals=externals)


def expand_groups(declared: Roles) -> Roles:
    """Return a cluster as its processes see it: each group is a role of storage nodes."""
    found: list[TargetRole] = []
    for role in declared.roles:
        require_replicable(role)
        if role.groups:
            keeper = storage_program_for(hosted_version(declared, role))
            layout = (keeper.program, keeper.externals)
            found += (TargetRole(node, *layout, members) for node, members in role.groups.items())
        else:
            found.append(role)
    return replace(declared, roles=tuple(found))
