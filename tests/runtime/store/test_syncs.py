"""No commit counts without its sync, whoever writes it.

The journals here write to /dev/null, which takes all bytes and refuses every sync.  So a commit
that succeeds has left out its sync.  `test_disk_first.py` shows that the core asks for a commit
before a row leaves, and `test_native_core.py` that the engine's core asks at the same moments.
"""

import errno
import os

import pytest

from bloomish.runtime.evaluate.changes import pack_changes
from bloomish.runtime.evaluate.evaluators import is_engine_built
from bloomish.runtime.store import background_sync
from bloomish.runtime.store.errors import StoreError
from bloomish.runtime.store.store import Store
from tests.runtime.node.clients.test_requests import stored
from tests.runtime.node.step.test_disk_first import Voter

REFUSED = os.strerror(errno.EINVAL)


@pytest.fixture
def unsyncable():
    file = os.open(os.devnull, os.O_RDWR)
    yield file
    os.close(file)


def in_the_background(store):
    store.start_commit()
    store.finish_commit()


@pytest.mark.parametrize(
    ("commit", "has_engine"),
    [(Store.commit, False), (in_the_background, False), (in_the_background, is_engine_built())],
    ids=["at once", "a thread of Python", "the usual thread"],
)
def test_a_commit_of_python_needs_its_sync(commit, has_engine, unsyncable, tmp_path, monkeypatch):
    monkeypatch.setattr(background_sync, "ENGINE", has_engine)
    store = stored(Voter, tmp_path)
    store.apply(pack_changes({"voted": ([], [(1, "y-0")])}))
    commit(store)
    os.dup2(unsyncable, store.lend()[0].file)
    store.apply(pack_changes({"voted": ([], [(2, "y-0")])}))
    with pytest.raises(StoreError, match=REFUSED):
        commit(store)
    assert store.last_commit == 1
    store.close()


@pytest.mark.slow
@pytest.mark.skipif(not is_engine_built(), reason="the engine was not built here")
def test_a_commit_of_the_native_loop_needs_its_sync(unsyncable, tmp_path, monkeypatch):
    from tests.runtime.node.step.test_native_core import run_twins

    def lend(store, lend=Store.lend):
        lent, long = lend(store)
        return lent._replace(file=unsyncable), long

    monkeypatch.setattr(Store, "lend", lend)
    monkeypatch.setattr("bloomish.runtime.store.store.SLOW_SYNC", 1e6)
    with pytest.raises(StoreError, match=REFUSED):
        run_twins("service_with_function", 1, tmp_path)
