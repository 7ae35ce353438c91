"""The log of each node and `status` tell the truth about an upgrade, also with groups."""

import pytest

from tests.services.test_history import EUROS, bank_of
from tests.waiting import until

SPLIT = EUROS + '    partition(by="ref", groups=2)\n'
FAILING = f"""{SPLIT}    share = migration(paid=table(ref=Key(str), amount=int))
    paid(ref, 100 // n) <+ share.paid(ref, n)
"""
NAMES = ("bank0-0", "bank1-0")


@pytest.mark.slow
def test_an_upgrade_that_is_called_off_leaves_a_line_in_the_log_of_each_node(tmp_path, caplog):
    def lines():
        return [one for one in caplog.records if "is called off" in one.getMessage()]

    with bank_of(tmp_path, SPLIT, *NAMES) as bank:
        site = bank.site
        site.nodes[NAMES[0]].ask("pay", "a secret", 0, timeout=60)
        bank.write(FAILING)
        bank.restart(NAMES[0])
        assert f"of the program when {NAMES[1]} has it, too" in site.run("status")[1]
        bank.restart(NAMES[1])
        until(lambda: len(lines()) == 2)
        assert len({one.name for one in lines()}) == 2 and "a secret" not in caplog.text
        said = site.run("status")[1]
        assert said.count("the upgrade is called off") == 1 and "will use version" not in said
        bank.install(SPLIT)
        assert "called off" not in site.run("status")[1] and len(lines()) == 2
