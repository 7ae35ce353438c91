"""Finds the program that all nodes run.

Inserting coordination takes seconds of processor time.  Maelstrom starts many nodes at once, and
waits only ten seconds for them.  So one node inserts the coordination, and the other nodes read the
result from a file.
"""

import fcntl
import os
import tempfile
from hashlib import sha256
from pathlib import Path

import psutil

from bloomish import ir
from bloomish.analysis.load_with_coordination import load_coordinated
from bloomish.ir.errors import BloomishError
from bloomish.ir.json import from_json, to_json
from bloomish.notation.elaborate import Compiled
from bloomish.targets.program_loading import Target, load
from bloomish.targets.python_reference_lookup import find_externals
from bloomish.targets.roles_and_nodes import target_roles
from bloomish.targets.target_spec import TargetSpec

SEVERAL = 3
"""Size of the cluster for which a program without a cluster is coordinated.  Any other number
above one gives the same result."""


def load_program(spec: TargetSpec) -> Compiled:
    """Return the program of all nodes, with its coordination."""
    target = load(spec.text)
    plain = _single_role_program(target)
    if not (spec := target.with_default_mode(spec)).coordinate:
        return plain
    key = sha256(f"{os.getuid()} {Path.cwd()} {spec}".encode()).hexdigest()[:16]
    path = Path(tempfile.gettempdir()) / f"bloomish-maelstrom-{key}.json"
    with os.fdopen(os.open(path, os.O_RDWR | os.O_CREAT | os.O_NOFOLLOW, 0o600), "r+") as file:
        fcntl.flock(file, fcntl.LOCK_EX)
        found = os.fstat(file.fileno())
        # An older result may come from another version of the program, or of bloomish.
        fresh = found.st_mtime > psutil.Process().create_time() - 1
        if found.st_size and fresh and found.st_uid == os.getuid():
            program = from_json(file.read())
            assert isinstance(program, ir.Program)
            externals = find_externals(program)
            if externals is not None:
                return Compiled(program, externals)
        coordinated = _single_role_program(load_coordinated(spec.text, spec, nodes=SEVERAL))
        file.seek(0)
        file.truncate()
        file.write(to_json(coordinated.program))
        return coordinated


def _single_role_program(target: Target) -> Compiled:
    """Return the program of all nodes.  Raise BloomishError if the target has several roles."""
    declared = target_roles(target).roles
    if len(declared) > 1:
        names = " and ".join(role.name for role in declared)
        raise BloomishError(
            f"{target.spec} has the roles {names}, but all nodes of Maelstrom are alike",
            fix="name one program, which may inherit from several",
        )
    return Compiled(declared[0].program, declared[0].externals)
