"""In the operator's simulation, `status` says nothing false, whichever answers are missing.

Each time that the operator looks, every subset of the replicas fails to answer.  `status` may then
say what it says with all answers; the run follows that advice, and fails if a write is lost.  Any
other statement must be one of a few that advise no harm, and must be true of the machines.
"""

import re
from itertools import combinations

import pytest

from bloomish.runtime.node.clients.admin_requests import AdminRequests
from bloomish.runtime.node.status.health import NoAnswer, assess_health
from tests.operations.mistakes import Careless
from tests.operations.runs import software
from tests.operations.test_commands import Site
from tests.operations.workloads import WORKLOADS
from tests.runtime.node.replicas import REPLICAS
from tests.runtime.node.support import async_test

LATE = NoAnswer("no answer", "wait")
HARM = re.compile("restore|empty|members (replace|remove)")
MISTAKES, CHORES = (
    ("older_copy", "foreign_disk"),
    ("add", "remove", "replace", "restore", "upgrade"),
)


class Impatient(Careless):
    def _health(self):
        answers = {one.name: one.status() for one in self._machines()}
        whole = assess_health(answers)
        for size in range(1, len(answers) + 1):
            for late in combinations(answers, size):
                partial = assess_health(answers | dict.fromkeys(late, LATE))
                assert partial.problems
                for finding in set(partial.findings).difference(whole.findings):
                    self.world.happened["other statement"] += 1
                    assert self._is_true(finding, late, whole), f"without {late}: {finding}"
        return whole

    def _is_true(self, finding, late, whole):
        machines, named = self.world.all, re.findall(r"replica-\d", finding.text.split(";")[0])
        if any((finding.node, finding.text) == (one.node, one.text) for one in whole.findings):
            return not HARM.search(finding.fix)
        if HARM.search(finding.fix):
            return False
        if finding.text.startswith("no answer"):
            return finding.node in late
        if finding.text.startswith("cannot reach"):
            return all((finding.node, other) in self.world.cut for other in named)
        if "no majority shows which one is right" in finding.text:
            return len({machines[name].identity for name in named}) > 1
        if "is back" in finding.text:
            return all((name,) in machines[finding.node].rows("detector.suspect") for name in named)
        if "not heard from a majority" in finding.text:
            return not any(self._hears_a_majority(machines[name]) for name in named)
        return False

    def _hears_a_majority(self, machine):
        members = machine.members().keys()
        return 2 * len(members - {name for (name,) in machine.rows("detector.suspect")}) > len(
            members
        )


@pytest.mark.slow
@pytest.mark.sample("coordinated-chores-0", "service-chores-0", "coordinated-mistakes-2")
@pytest.mark.parametrize("seed", range(6))
@pytest.mark.parametrize("stories", [MISTAKES, CHORES], ids=["mistakes", "chores"])
@pytest.mark.parametrize("name", ["coordinated", "service"])
def test_no_statement_is_false_and_no_cure_is_harmful(name, stories, seed):
    run = Impatient(WORKLOADS[name](), software(name), seed)
    run.stories = stories
    assert run.run(3)["other statement"]


@pytest.mark.slow
def test_a_new_replica_that_answers_alone_is_no_reason_to_restore():
    run = Impatient(WORKLOADS["coordinated"](), software("coordinated"), 0)
    run.stories = ["replace"]
    assert run.run(2)["replace"]


@pytest.mark.slow
@async_test
async def test_a_garbled_message_of_the_log_does_not_fail_for_good(tmp_path, capsys, monkeypatch):
    cores, status = set(), AdminRequests.status
    monkeypatch.setattr(
        AdminRequests, "status", lambda self: cores.add(self._node.core) or status(self)
    )
    site = Site(tmp_path, capsys)
    async with site.stack:
        await site.start(*REPLICAS)
        await site.says("\nhealthy")
        rejected = cores.pop().recovery.rejected_rows
        rejected.add([("order.log.accept", ())], 1, "two rows have the same key")
        await site.says("has rejected 1 message of its log")
        await site.says("\nhealthy")
        rejected.add([("take", ())], 2, "a rule fails")
        await site.says(": 1 rejected rows")
