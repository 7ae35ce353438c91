"""The status of a group gives the age of its copies."""

import time

import pytest

from bloomish.runtime.node.status import service_status


@pytest.mark.parametrize("seconds", [-3600, 3600])
def test_a_copy_from_the_future_is_not_fresh_either(seconds, monkeypatch):
    rows = {"table_bound": [("prices", 60.0)], "refresh_time": [(time.time() + seconds,)]}
    monkeypatch.setattr(service_status, "serving_rows", lambda _, name: rows.get(name, []))
    (copy,) = service_status._copy_statuses(None)
    assert copy["age_seconds"] == pytest.approx(3600, abs=600)
