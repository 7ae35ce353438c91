"""The operator's commands on groups whose keys name them, and that have copies."""

from pathlib import Path

import pytest

from bloomish import Refused, SessionLost, Token, connect
from tests.runtime.operate.edits.sites import site_of

SOURCE = (
    Path(__file__).with_name("chain.py").read_text()
    + "\nfrom bloomish import Cluster\ncluster = Cluster(s=Chain)\n"
)


def with_groups(folder, groups):
    path = folder / f"chain_of_{groups}.py"
    path.write_text(SOURCE.replace("groups=3", f"groups={groups}"))
    return path


@pytest.mark.slow
def test_edits_status_and_an_upgrade_that_adds_a_group(tmp_path):
    with site_of(tmp_path, with_groups(tmp_path, 2), "s0-0", "s1-0") as site:
        assert site.load(items="item,price\ntea,3\njam,4\n")[0] == 0
        status, text = site.load(stock="item,shop,value\ntea,1/oslo,5\ntea,2/rome,5\n")
        assert status == 2
        assert "stock.csv:3: the key '2/rome' names none of the 2 groups" in text
        assert site.load(stock="item,shop,value\ntea,1/oslo,5\n")[0] == 0
        status, text = site.run(
            "exec", "DELETE FROM items WHERE price = 4", "--yes", "--node", "s0"
        )
        assert status != 0
        assert "none can be deleted" in text
        with connect(site.file, timeout=30) as chain:
            token = chain.ask("set_price", "tea", 5).token
            damaged = Token.of(token.cluster, token.position, [("s0", token.needs["s0"] + 10**6)])
            with pytest.raises(SessionLost, match="more than the log has") as lost:
                chain.ask("sell", "1/oslo", "tea", session=damaged, timeout=10)
            assert chain.ask("takings", "1/oslo", session=lost.value.token).rows == []
            assert chain.ask("price_of", "1/oslo", "tea", session=token).rows == [(5,)]
            (sale,) = chain.ask("sell", "1/oslo", "tea").rows
            assert sale.cents == 5
            with pytest.raises(Refused, match="no such group"):
                chain.ask("receive", "2/rome", "tea", 1)
        assert "copies: s1 has items of " in site.run("status")[1]

        site.add("s2-0")
        site.install(with_groups(tmp_path, 3))
        for name in ("s0-0", "s1-0"):
            site.stop(name)
            site.start(name)
        site.start("s2-0")
        with connect(site.file, timeout=30) as chain:
            chain.ask("exchange", "1/oslo", sale.sale, "2/rome", timeout=30)
            chain.ask("introduce", "2/rome", "oil", 7, timeout=30)
            assert chain.ask("sell", "2/rome", "tea", timeout=30).rows[0].cents == 5
        assert site.rows("stock", "s2-0") == [("tea", "2/rome", 0)]
        status, text = site.run("status")
        assert status == 0, text
        assert site.run("backup", tmp_path / "all.backup")[0] == 0

    (tmp_path / "new").mkdir()
    names = [f"s{number}-0" for number in range(4)]
    with site_of(tmp_path / "new", with_groups(tmp_path, 4), *names, begins=False) as site:
        status, text = site.run(
            "restore", tmp_path / "all.backup", "--data", site.folder / "{node}"
        )
        assert status == 0, text
        site.start(*names)
        with connect(site.file, timeout=30) as chain:
            assert chain.ask("takings", "1/oslo", timeout=30).rows == [(5,)]
            assert chain.ask("price_of", "3/bern", "oil", timeout=30).rows == [(7,)]
        assert [len(site.rows("sales", name)) for name in names] == [0, 1, 2, 0]
