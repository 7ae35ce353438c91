"""The rules that a plan inserts to deduplicate output cost no proof."""

from dataclasses import replace

import pytest

from bloomish import check, coordinate, simulate
from bloomish.analysis.compile_target_services import target_for_cluster
from bloomish.analysis.coordination.editing.program_editing import replace_rules, role_of
from bloomish.targets.target_spec import TargetSpec
from tests.analysis.coordination.case_files import Case

pytestmark = pytest.mark.slow

BOARD = """  wire:
    write = channel(to=Address, x=Address, k=int, v=int)
    read = channel(to=Address, x=Address, k=int)
  server * 3:
    assume("copies", value)
    value(k, v) <+- Wire.write(_, _, k, v)
    answer(x, k, v) <~ Wire.read(_, x, k) & value(k, v)
    {more}
  client * 2:
    rank = scratch(n=Key(int), x=Address); rank(index(x), x) <= servers(x)
    Wire.write(x, here, k, v) <~ put(k, v) & servers(x)
    Wire.read(x, here, k) <~ ask(k, n) & rank(n, x)
    done(k, v) <= answer(_, k, v)
    {taking}
"""
COUNTS = "other <= [(0, 0)]; other(0, n + 1) <+- answer(_, _, _) & other(0, n)"
ACKNOWLEDGES = "answer(x, k, -1) <~ Wire.write(_, x, k, _)"
TELLS_ALL = "b(x, k, v) <~ Wire.write(_, _, k, v) & clients(x)"
OVERWRITES = "other(k, v) <+- b(_, k, v)"


def cluster(more, taking=""):
    text = BOARD.format(more=more, taking=taking)
    return Case("", text.replace("    \n", ""), {}).cluster()


@pytest.mark.sample("answers are shown", "answers are counted")
@pytest.mark.parametrize(
    "parts",
    [(ACKNOWLEDGES,), (ACKNOWLEDGES, COUNTS), (TELLS_ALL, OVERWRITES)],
    ids=["answers are shown", "answers are counted", "all replicas push"],
)
def test_a_plan_proves_its_own_deduplication(parts):
    made = coordinate(cluster(*parts))
    assert "one voice" in {insertion.mechanism for insertion in made.plan.insertions}
    assert (made.status, made.plan.not_proved, made.plan.refusals) == (0, (), ())


def test_a_rule_of_the_author_that_feeds_the_deduplication_is_not_trusted():
    deployed = coordinate(cluster(ACKNOWLEDGES)).deployed
    rules = role_of(deployed, "server").program.rules
    said = {
        rule.name: [replace(rule, origin="")]
        for rule in rules
        if rule.head.endswith(".say") and not rule.span.file
    }
    report = check(target_for_cluster(TargetSpec("own"), replace_rules(deployed, "server", said)))
    assert any("for which a protocol answers" in verdict.proof for verdict in report.verdicts)


def test_each_answer_of_the_proved_plan_is_shown_once():
    faults = "loss=0.1,duplicate=0.2,reorder=0.3"

    @simulate(cluster(ACKNOWLEDGES), coordinate=True, seeds=2, faults=faults)
    def requests(run):
        run.insert("client-0", "put", (1, 7))
        run.quiet()
        run.insert("client-0", "ask", (1, 2))
        run.quiet()
        assert run.outputs("client-0", "done") == [(1, -1), (1, 7)]

    requests()
