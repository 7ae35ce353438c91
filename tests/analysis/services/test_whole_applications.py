"""The prover frees the safe operations of whole applications, and brute force refutes none."""

import ast
import inspect
import re

import pytest

from bloomish import compile
from bloomish.analysis.services.operation_classes import free_operations
from bloomish.programs.services import hotel, tracker
from tests.runtime.simulation.services.test_call_permutations import explored
from tests.services.programs import businesses, organizations, ventures

APPLICATIONS = {
    name: cls
    for name, cls in (vars(businesses) | vars(organizations) | vars(ventures)).items()
    if isinstance(cls, type) and (cls.__doc__ or "").startswith("ordered:")
}


@pytest.mark.slow
@pytest.mark.sample("Fleet", "School")
@pytest.mark.parametrize("name", APPLICATIONS)
def test_safe_operations_are_free(name):
    cls = APPLICATIONS[name]
    operations = {one.name for one in cls.ir.service.operations}
    safe = operations - set(cls.__doc__.split())
    assert len(safe) == 6
    assert free_operations(compile(cls)) == safe
    _, found = explored(cls, " ".join(safe), states=15)
    assert not found.refuted and found.pairs


def test_the_rules_of_the_hotel_stay_short():
    """Without `set`, defaults, references, loops and callers, the hotel's rules had 375 words."""
    (cls,) = ast.parse(inspect.getsource(hotel.Hotel)).body
    statements = map(ast.unparse, cls.body[1:])  # the first is the docstring
    rules = [one for one in statements if not re.match(r"\w+ = (?!reference)", one)]
    assert 200 < len(re.findall(r"\w+", " ".join(rules))) <= 375 * 2 / 3


def test_a_new_column_with_a_default_breaks_no_rule_of_the_tracker():
    tree = ast.parse(inspect.getsource(tracker))
    (issues,) = (
        one.value
        for one in ast.walk(tree)
        if isinstance(one, ast.Assign) and ast.unparse(one).startswith("issues = table(")
    )
    issues.keywords.append(ast.keyword("priority", ast.parse("Default(int, 3)").body[0].value))
    names = {"__name__": "wider"}
    exec(ast.unparse(tree), names)
    old, new = (compile(one).program for one in (tracker.Tracker, names["Tracker"]))
    assert len(new.rules) == len(old.rules)
    assert any(column.name == "priority" for one in new.collections for column in one.columns)
