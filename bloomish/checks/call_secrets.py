"""`invite.secret(code)`: a value of the call that nobody outside the cluster can compute.

Until this rewrite, each operation has an input for it.  Afterwards it is a scratch of the call, and
only operations that read it have one.

The first calls of a new cluster wait until the log has the HMAC key.  `data import` keeps the key
of its store.  `sim` and `torture` use a fixed key, and the examples of `check` and `why` show a
secret as `«secret»` and the id.
"""

from dataclasses import replace

from bloomish import ir
from bloomish.ir.service_structure import HASHED, ID, SECRET, part_name
from bloomish.ir.walk import atoms_of


def with_secrets(program: ir.Program, service: ir.Service) -> ir.Program:
    """Return a service in which a rule derives each secret that other rules read."""
    read = {atom.collection for rule in program.rules for atom in atoms_of(rule)}
    owners = {part_name(operation.name, SECRET): operation.name for operation in service.operations}
    collections = tuple(
        replace(collection, kind="scratch") if collection.name in owners else collection
        for collection in program.collections
        if collection.name in read or collection.name not in owners
    )
    id_ = ir.Var("id")
    secret = (ir.Binary("+", ir.Const(HASHED), id_),)
    rules = (
        ir.Rule(
            collection.name, collection.name, secret, "<=", (source,), "secret", collection.span
        )
        for collection in collections
        if collection.name in owners
        for source in [ir.Atom(part_name(owners[collection.name], ID), (id_,))]
    )
    return replace(program, collections=collections, rules=(*rules, *program.rules))
