"""Finds the logs of a program.  `programs/log/interface.py` names their collections."""

from bloomish import ir
from bloomish.programs.log.interface import NEW_DISK, SKIP
from bloomish.targets.roles_and_nodes import Roles, TargetRole


def log_prefixes(program: ir.Program) -> list[str]:
    """Return the name prefix of each log's collections: "" if the program inherits the log."""
    names = {collection.name for collection in program.collections}
    prefixes = {f"{guard.scope}." if guard.scope else "" for guard in program.guards}
    return sorted(prefix for prefix in prefixes if prefix + NEW_DISK in names)


def membership_inputs(program: ir.Program, *names: str) -> tuple[str, ...]:
    """Return the collections with these names, one for each log of the program."""
    return tuple(prefix + name for prefix in log_prefixes(program) for name in names)


def log_collections_named(program: ir.Program, name: str) -> list[str]:
    """Return each log's collection of this name.  Older logs may lack the collection."""
    names = {collection.name for collection in program.collections}
    return [input_name for input_name in membership_inputs(program, name) if input_name in names]


def skip_inputs(program: ir.Program) -> tuple[str, ...]:
    """Return the inputs that make the program's logs skip a command."""
    scopes = {guard.scope for guard in program.guards if guard.ordered}
    names = {f"{scope}.{SKIP}" if scope else SKIP for scope in scopes}
    return tuple(
        collection.name
        for collection in program.collections
        if collection.kind == "input" and collection.name in names
    )


def needs_founding(declared: Roles, role: TargetRole) -> bool:
    """Return whether a role's nodes would begin a second history if all disks were empty."""
    return bool(log_prefixes(role.program) or role.groups or (declared.groups and role.durable))
