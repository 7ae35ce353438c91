"""The recipe for a transfer without locks, as its page shows it, with a site that is down."""

import re

import pytest

from bloomish import Refused, connect
from tests.pages import ROOT
from tests.runtime.operate.edits.sites import site_of
from tests.waiting import until

MAIN, NORTH, SOUTH = "0/main", "1/north", "2/south"


@pytest.mark.slow
def test_a_dead_site_locks_nobody_and_gets_each_parcel_once(tmp_path, monkeypatch):
    page = (ROOT / "docs" / "how-to" / "transfer-without-locks.md").read_text()
    (file := tmp_path / "depots.py").write_text(re.search("(?s)python depots.py(.*?)```", page)[1])
    monkeypatch.setenv("BLOOMISH_CLUSTER", str(tmp_path / "cluster.toml"))
    with (
        site_of(tmp_path, file, "site0-0", "site1-0", "site2-0") as site,
        connect(site.file, timeout=60) as depots,
    ):

        def level(depot):
            return sum(n for (n,) in depots.ask("level", depot, timeout=60).rows)

        site.stop("site2-0")
        depots.ask("receive", NORTH, 100, timeout=60)
        for _ in range(3):
            depots.ask("send", NORTH, SOUTH, 10, timeout=60)
        depots.ask("send", NORTH, MAIN, 5, timeout=60)
        for call in (("send", NORTH, "2/nowhere", 1), ("arrive", MAIN, "forged", 1)):
            with pytest.raises(Refused):
                depots.ask(*call, timeout=60)
        until(lambda: level(MAIN) == 5)
        assert level(NORTH) == 65

        site.found("site2-0")
        until(lambda: not site.rows("outbox", "site1-0"))
        depots.ask("resend", NORTH, SOUTH, 1, timeout=60)
        until(lambda: not site.rows("outbox", "site1-0"))
        assert [level(depot) for depot in (MAIN, NORTH, SOUTH)] == [5, 65, 30]
