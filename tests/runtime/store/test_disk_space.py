"""A store gives back the space of deleted rows."""

import os
from pathlib import Path

import pytest

from bloomish import Key, Program, table
from bloomish.runtime.evaluate.changes import pack_changes
from bloomish.runtime.store import vacuum
from bloomish.runtime.store.store import Store
from tests.runtime.node.clients.test_requests import stored

MB = 1 << 20


class Blobs(Program):
    blobs = table(number=Key(int), content=bytes, durable=True)


def emptied(folder: Path) -> Store:
    """Return a store that had 30 MB, and has one row left."""
    store, rows = stored(Blobs, folder), [(n, os.urandom(MB // 2)) for n in range(60)]
    for changes in (([], rows), (rows[1:], [])):
        store.apply(pack_changes({"blobs": changes}))
        store.commit()
    assert store.size > 30 * MB
    return store


@pytest.mark.campaign
def test_a_running_store_shrinks_without_further_commits(tmp_path: Path) -> None:
    store, steps = emptied(tmp_path), 0
    while store.reclaim_space():
        steps += 1
    assert steps > 5 and store.size < 20 * MB
    store.close()
    assert [number for number, _ in stored(Blobs, tmp_path).tables()["blobs"]] == [0]


@pytest.mark.slow
def test_a_file_of_an_older_release_shrinks_at_the_start(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    with monkeypatch.context() as patch:
        patch.setattr(vacuum, "enable_incremental_vacuum", lambda db: None)
        emptied(tmp_path).close()
    assert (tmp_path / "x.sqlite").stat().st_size > 30 * MB
    store = stored(Blobs, tmp_path)
    assert store.size < 2 * MB and len(store.tables()["blobs"]) == 1
