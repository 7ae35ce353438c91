"""The classes of the protocols are built at their first use, so no import checks them all."""

import pkgutil
from importlib import import_module

import pytest

from bloomish import Program, compile
from bloomish.notation.program import ON_DEMAND


@pytest.mark.parametrize("prefix", ON_DEMAND)
def test_each_is_well_formed(prefix):
    found = pkgutil.walk_packages(import_module(prefix[:-1]).__path__, prefix)
    classes = {
        one
        for module in found
        for one in vars(import_module(module.name)).values()
        if isinstance(one, type) and issubclass(one, Program) and one.__module__ == module.name
    }
    programs = [compile(one).program for one in classes]
    assert programs and all(one.collections or one.guards for one in programs)
