"""A plan says what an idle cluster sends, if that grows with a table."""

import re

import pytest

from bloomish import coordinate
from bloomish.analysis.check_pipeline import as_deployment
from bloomish.analysis.report import plan_report
from bloomish.analysis.report.idle_traffic import idle_traffic

SOURCE = """\
from bloomish import *
item, items, node = variables("item items node")
class Replica(Program):
    peers = roster("replica")
    beat = periodic(1.0)
    add = input(item=int)
    known = table(item=int)
    tell = channel(to=Address, item=int)
    known <= add
    known(item) <= tell(_, item)
    {}
cluster = Cluster(replica=Replica * 3)
"""
GOSSIP = "tell(node, item) <~ beat(_) & known(item) & peers(node)"
STANDING = GOSSIP.replace("beat(_) & ", "")
SHOWN = ("heard = output(item=int)", "heard(item) <= tell(_, item)")
ACKNOWLEDGED = (
    "ack = channel(to=Address, item=int)",
    "acked = table(item=int)",
    "ack(node, item) <~ tell(_, item) & peers(node)",
    "acked(item) <= ack(_, item)",
)


def merging(lattice, value):
    return (
        f"bag = table(items={lattice})",
        f"share = channel(to=Address, items={lattice})",
        f"bag({value}) <= add(item)",
        "bag(items) <= share(_, items)",
        "share(node, items) <~ beat(_) & bag(items) & peers(node)",
    )


@pytest.fixture
def replica(tmp_path):
    def write(*lines):
        file = tmp_path / f"{tmp_path.name}_{len([*tmp_path.glob('*.py')])}.py"
        file.write_text(SOURCE.format("\n    ".join(lines)))
        return str(file)

    return write


@pytest.mark.parametrize(
    ("lines", "table", "fix"),
    [
        ([GOSSIP], "known", "leave out the timer"),
        ([GOSSIP, *SHOWN], "known", "; and let the receiver only"),
        ([STANDING, *SHOWN], "known", "let the receiver only"),
        (merging("SetUnion(int)", "{item}"), "bag", "`share(node, items) <~ bag(items) &"),
        (
            [
                "due = scratch(item=int)",
                "due(item) <= beat(_) & known(item)",
                "tell(node, item) <~ due(item) & peers(node)",
            ],
            "known",
            "leave out the timer",
        ),
    ],
)
def test_a_table_that_is_sent_for_ever_is_named(replica, lines, table, fix):
    (found,) = idle_traffic(as_deployment(replica(*lines)).deployment)
    assert found.table == table and fix in found.fix


@pytest.mark.parametrize(
    "lines",
    [
        [STANDING],
        [*ACKNOWLEDGED, f"{GOSSIP} & notin(acked(item))"],
        [*ACKNOWLEDGED, STANDING, "known(item) <- ack(_, item)"],
        [GOSSIP, "known(item) <- beat(_) & known(item)"],
        ["tell(node, count()) <~ beat(_) & known(_) & peers(node)"],
        [
            "digest = scratch(part=int, total=int)",
            "digest(item % 4, sum_(item)) <= known(item)",
            "tell(node, item + items) <~ beat(_) & digest(item, items) & peers(node)",
        ],
        ["top = scratch(item=int)", "top(max_(item)) <= known(item)", f"{GOSSIP} & top(item)"],
        ["tell(node, item) <~ add(item) & known(item) & peers(node)"],
        merging("GCounter", "{here: item}"),
    ],
)
def test_traffic_that_ends_or_stays_small_is_not_mentioned(replica, lines):
    assert not [*idle_traffic(as_deployment(replica(*lines)).deployment)]


@pytest.mark.slow
def test_an_inserted_queue_does_not_make_a_receiver_that_merges_need_repetitions(replica):
    numbered = (
        "last = table(n=Max(int))",
        "last <= [(0,)]",
        "last(item + 1) <+ add(_) & last(item)",
    )
    planned = coordinate(
        replica(STANDING, *numbered, "known(item) <+ add(_) & last(item) & known(0)")
    )
    program = planned.deployed.deployment.roles[0].program
    assert any(one.name.endswith(".ordered_tell") for one in program.collections)
    assert "idle:" not in plan_report.render(planned)


def test_the_plan_gives_a_rule_that_is_silent(replica):
    planned = coordinate(replica(GOSSIP))
    text = " ".join(plan_report.render(planned).split())
    assert ".py:11 sends all of known on tell whenever beat fires" in text
    assert planned.status == 0
    (cheaper,) = re.findall("`(.*)`", plan_report.as_data(planned)["idle"][0]["fix"])
    assert cheaper == STANDING and cheaper in text
    assert "idle:" not in plan_report.render(coordinate(replica(cheaper)))
