"""Most planted bugs are campaigns.  A change of a protocol must not leave them behind unnoticed."""

from importlib import import_module
from pkgutil import iter_modules

import pytest

from tests.programs import planted


def bugs_in(value):
    if isinstance(value, planted.Bug):
        yield value
    elif isinstance(value, (list, tuple, dict)):
        for inner in value.values() if isinstance(value, dict) else value:
            yield from bugs_in(inner)


@pytest.mark.slow(quick=4)
@pytest.mark.parametrize("name", [one.name for one in iter_modules(planted.__path__)])
def test_each_bug_can_still_be_planted(name):
    known = vars(import_module(f"{planted.__name__}.{name}"))
    bugs = [*bugs_in([value for key, value in known.items() if key.isupper()])]
    assert bugs
    for bug in bugs:
        texts, changed = planted.texts_with(bug)
        for module in changed:
            compile(texts[module], f"{module}.py with {bug.name}", "exec")
