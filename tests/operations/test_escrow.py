"""The operator's faults neither multiply nor strand the rights of an escrow counter."""

from collections import Counter
from dataclasses import replace
from functools import cache

import pytest

from bloomish import ir
from tests.operations.calls import call_of, campaign, versions_in
from tests.operations.machines import Machine, Software
from tests.operations.runs import Run
from tests.operations.workloads import Workload

FIRST = 24
"""How many tickets there are in the beginning."""


@cache
def tickets() -> Workload:
    (version,) = versions_in("tickets.py").values()
    writes = (call_of(version, "issue", "printed"), call_of(version, "buy", "sold"))
    return Workload(version, writes, pending="serving.pending_call")


class Sale(Run):
    """In the end, clients buy until all is sold."""

    def _output(self, machine: Machine, output: str, row) -> None:
        assert self._left(machine) >= 0, "more is sold than there was"
        if machine.evaluator.contents("serving.owed_amount"):
            self.world.happened["sold early"] += 1
        super()._output(machine, output, row)

    def _left(self, machine: Machine) -> int:
        return sum(n for (n,) in machine.evaluator.contents("left"))

    def _judge(self) -> None:
        super()._judge()
        issue, buy = self.workload.writes
        first = self._machines()[0]

        def is_sold_out() -> bool:
            for _ in range(self._left(first)):
                self._write(first, buy)
            return not self._left(first)

        self._wait("sale of the rest", is_sold_out)
        super()._judge()
        made, sold = (len(self._words(first, one)) for one in (issue, buy))
        assert FIRST + made - sold == self._left(first), "the counter and the sales differ"


@cache
def software() -> Software:
    return Software(tickets().version)


def play(seed: int) -> Counter[str]:
    return Sale(tickets(), software(), seed).run()


@pytest.mark.slow
def test_every_ticket_is_sold_once() -> None:
    campaign(play, range(4), "sold early")


@pytest.mark.campaign
def test_every_ticket_is_sold_once_in_a_campaign(many_seeds: range) -> None:
    campaign(play, many_seeds[:30])


@pytest.mark.campaign
def test_rights_that_outlive_their_member_are_found() -> None:
    def planted(rule: ir.Rule) -> ir.Rule:
        kept = (one for one in rule.body if getattr(one, "collection", "") != "serving.member")
        return replace(rule, body=tuple(kept)) if rule.head == "serving.valid_right" else rule

    version = tickets().version
    program = replace(version.program, rules=tuple(map(planted, version.program.rules)))
    wrong = Software(replace(version, program=program))
    with pytest.raises(AssertionError, match="no sale of the rest"):
        for seed in range(60):
            Sale(tickets(), wrong, seed).run()
