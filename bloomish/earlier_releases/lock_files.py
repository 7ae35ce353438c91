"""Finds the services whose lock file of release 0.5.0 may be wrong: see `plan_lock_file.py`."""

from functools import partial

from bloomish.checks.blind_deletes import filters_its_keys
from bloomish.ir.service_structure import ANSWER, Written, part_name


def may_have_outdated_class(service: Written) -> bool:
    """Return whether an older prover may have given an operation the wrong class.

    That is possible in two cases.  An operation's answer has a lattice column.  Or a drop relies on
    its table to filter out invalid keys, which older provers took for a blind drop.
    """
    for name, operation in service.operations.items():
        answer = part_name(name, ANSWER)
        if (
            operation.kind != "query"
            and answer in service.collections
            and service.has_lattice_columns(answer)
        ):
            return True
    drops = (rule for rule in service.program.rules if rule.op == "<-")
    return any(map(partial(filters_its_keys, service), drops))
