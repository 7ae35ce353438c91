from contextlib import ExitStack
from functools import cache

import pytest

from tests.releases.old_nursery import forking


@pytest.fixture(scope="session")
def nodes_of(release_at):
    """Return what gives a function that starts a node with the release of a commit."""
    with ExitStack() as stack:
        yield cache(lambda commit: stack.enter_context(forking(release_at(commit))))
