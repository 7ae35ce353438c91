"""The fixture that gives a test its cluster."""

import pytest

from bloomish.cli.advice import CLUSTER
from tests.operations.advice.site import forget_programs


@pytest.fixture(scope="module")
def last_source():
    """Return a list with the source of the last test's program."""
    yield []
    forget_programs()


@pytest.fixture
def site_of(last_source, tmp_path, shared_folder, monkeypatch):
    """Return what makes a `Site` in an empty folder.  Only its programs stay in memory."""
    monkeypatch.chdir(tmp_path)
    monkeypatch.delenv(CLUSTER, raising=False)
    monkeypatch.setattr("bloomish.runtime.operate.cluster.status_polling.STATUS_TIMEOUT", 10)

    def make(cls, kind):
        if last_source != [kind.source]:
            forget_programs()
            last_source[:] = [kind.source]
        return cls(kind, monkeypatch, shared_folder / "advice")

    return make
