"""The prover frees the safe operations of whole applications, and brute force refutes none."""

import pytest

from bloomish import compile
from bloomish.analysis.services.plan import free_operations
from tests.services.programs import businesses, organizations
from tests.services.test_every_order import explored

APPLICATIONS = {
    name: cls
    for name, cls in (vars(businesses) | vars(organizations)).items()
    if isinstance(cls, type) and (cls.__doc__ or "").startswith("ordered:")
}


@pytest.mark.slow
@pytest.mark.sample("Fleet")
@pytest.mark.parametrize("name", APPLICATIONS)
def test_safe_operations_are_free(name):
    cls = APPLICATIONS[name]
    operations = {one.name for one in cls.ir.service.operations}
    safe = operations - set(cls.__doc__.split())
    assert len(safe) == 6
    assert free_operations(compile(cls)) == safe
    _, found = explored(cls, " ".join(safe), states=15)
    assert not found.refuted and found.pairs
