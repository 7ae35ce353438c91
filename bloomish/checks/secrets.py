"""`invite.secret(code)`: a value of the call that nobody outside the cluster can compute.

Until this rewrite, each operation has an input for it.  Afterwards it is a scratch of the call, and
only operations that read it have one.
"""

from __future__ import annotations

from dataclasses import replace

from bloomish import ir
from bloomish.ir.service import HASHED, ID, SECRET, part
from bloomish.ir.walk import atoms_of


def with_secrets(program: ir.Program, service: ir.Service) -> ir.Program:
    """Return a service in which a rule derives each secret that other rules read."""
    read = {one.collection for rule in program.rules for one in atoms_of(rule)}
    owners = {part(one.name, SECRET): one.name for one in service.operations}
    collections = tuple(
        replace(one, kind="scratch") if one.name in owners else one
        for one in program.collections
        if one.name in read or one.name not in owners
    )
    id_ = ir.Var("id")
    secret = (ir.Binary("+", ir.Const(HASHED), id_),)
    rules = (
        ir.Rule(one.name, one.name, secret, "<=", (source,), "secret", one.span)
        for one in collections
        if one.name in owners
        for source in [ir.Atom(part(owners[one.name], ID), (id_,))]
    )
    return replace(program, collections=collections, rules=(*rules, *program.rules))
