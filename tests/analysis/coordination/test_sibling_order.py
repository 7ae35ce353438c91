"""A queue takes a header before the body that is sent with it, or the plan has an open need."""

import pytest

from bloomish import coordinate
from bloomish.analysis.check_pipeline import as_deployment
from bloomish.analysis.coordination.order import log_insertion
from bloomish.analysis.report.plan_report import render
from bloomish.runtime.simulation.world.fault_schedule import SECOND
from bloomish.runtime.simulation.world.world import World
from tests.analysis.coordination.case_files import Case
from tests.analysis.coordination.sample import simulated

POST = """\
  store:
    seen(k, v) <= c(_, k, v)
    noted(k, v) <+ a(_, k, v) & seen(k, _)
  client * 2:
    c(x, k, 0) <~ put(k, _) & stores(x)
    a(x, k, v) <~ put(k, v) & stores(x)
"""
"""`c` is the header, and `a` the body.  By their names, the body would come first."""
BODY = "    noted(k, v) <+ a(_, k, v) & seen(k, _)\n"
SEND = "    a(x, k, v) <~ put(k, v) & stores(x)\n"
THIRD = (SEND, f"{SEND}    b(x, k, v) <~ put(k, v) & stores(x)\n")
RELAY = (
    "  client * 2:\n",
    """\
  relay:
    other(k, v) <+ answer(_, k, v) & notin(other(k, _))
    value(k, v) <+ b(_, k, v) & notin(value(k, _))
    c(x, k, v) <~ b(_, k, v) & notin(value(k, _)) & stores(x)
    a(x, k, v) <~ answer(_, k, v) & stores(x)
    assume("apart", answer, a)
  client * 2:
""",
)
TO_THE_RELAY = [
    RELAY,
    ("c(x, k, 0) <~ put(k, _) & stores(x)", "b(x, k, 0) <~ put(k, _) & relays(x)"),
    (SEND, "    answer(x, k, v) <~ put(k, v) & relays(x)\n"),
]
ONE_CHANNEL = [
    ("seen(k, v) <= c(_, k, v)", "seen(k, v) <= a(_, 1, k) & (v == 0)"),
    ("noted(k, v) <+ a(_, k, v)", "noted(k, 5) <+ a(_, 2, k)"),
    ("c(x, k, 0) <~", "a(x, 1, k) <~"),
    ("a(x, k, v) <~", "a(x, 2, k) <~"),
]
BOTH = [(1, 5), (2, 6)]
RIGHT = {
    "a lookup": ([], BOTH),
    "a view": ([(BODY, f"{BODY.replace('seen', 'view')}    view(k, v) <= seen(k, v)\n")], BOTH),
    "a chain of three": (
        [
            THIRD,
            (BODY, f"{BODY.replace('seen', 'gone')}    gone(k, v) <= b(_, k, v) & seen(k, _)\n"),
        ],
        BOTH,
    ),
    "lines that count": (
        [
            (SEND, "    a(x, k, n) <~ put(k, _) & each(n, (3, 4)) & stores(x)\n"),
            (
                BODY,
                "    value <= [(1, 0), (2, 0)]\n"
                "    value(k, n + v) <+- a(_, k, v) & seen(k, _) & value(k, n)\n",
            ),
        ],
        [(1, 7), (2, 7)],
    ),
    "a trailer that deletes": (
        [
            ("    c(x, k, 0)", "    a(x, k, 0) <~ put(k, _) & stores(x)\n    c(x, k, 0)"),
            (SEND, "    b(x, k, v) <~ put(k, v) & stores(x)\n"),
            (BODY, BODY.replace("a(", "b(") + "    seen(k, v) <- a(_, k, _) & seen(k, v)\n"),
        ],
        BOTH,
    ),
    "a body that deletes": (
        [
            ("seen(k, v) <= c(_, k, v)", "noted(k, v) <= c(_, k, _) & each(v, (0, k + 4))"),
            (BODY, "    noted(k, v) <- a(_, k, _) & noted(k, v) & (v == 0)\n"),
        ],
        BOTH,
    ),
    "a mark for later rows": (
        [
            ("seen(k, v) <= c(_, k, v)", "seen(k, v) <+ a(_, k, v)"),
            (BODY, "    noted(k, v) <+ c(_, k, v) & notin(seen(k, _))\n"),
        ],
        [(1, 0), (2, 0)],
    ),
    "a relay with a queue": (TO_THE_RELAY, BOTH),
    "a relay that queues only the header": (
        [*TO_THE_RELAY, ("    other(k, v) <+ answer(_, k, v) & notin(other(k, _))\n", "")],
        BOTH,
    ),
    "a join from both sides": (
        [
            (
                BODY,
                f"{BODY}    gone(k, v) <= a(_, k, v)\n"
                "    noted(k, v) <+ c(_, k, _) & gone(k, v)\n"
                "    value(k, v) <+- a(_, k, v)\n    value(k, v) <+- c(_, k, v)\n",
            )
        ],
        BOTH,
    ),
    "one channel, sorted rightly": (ONE_CHANNEL, [(1, 5), (2, 5)]),
}
OPEN = {
    "each needs the other": [
        (BODY, f"{BODY}    gone(k, v) <= a(_, k, v)\n    value(k, v) <+- c(_, k, _) & gone(k, v)\n")
    ],
    "the body asks for the header's row": [
        (BODY, f"{BODY}    gone(k, v) <+ a(_, k, v) & notin(c(_, k, _))\n")
    ],
    "one channel, sorted wrongly": [*ONE_CHANNEL, ("a(_, 1,", "a(_, 3,"), ("a(x, 1,", "a(x, 3,")],
}


def cluster_with(changes):
    text = POST
    for old, new in changes:
        assert text.count(old) == 1, old
        text = text.replace(old, new)
    return Case("", text, {}).cluster()


def store_after_two_posts(deployed, table):
    world = World(simulated(deployed))
    world.insert("client-0", "put", [(1, 5)])
    world.insert("client-1", "put", [(2, 6)])
    world.run(SECOND)
    assert not world.violations and not world.rejected_rows
    return sorted(world.rows("store-0", table))


@pytest.mark.slow
@pytest.mark.parametrize("name", RIGHT)
def test_the_body_finds_its_header(name):
    changes, rows = RIGHT[name]
    made = coordinate(cluster_with(changes))
    assert made.status == 0, made.open_needs
    assert any(one.has_queue for one in made.plan.insertions)
    table = "value" if name == "lines that count" else "noted"
    assert store_after_two_posts(made.deployed, table) == rows


@pytest.mark.slow
@pytest.mark.parametrize("name", OPEN)
def test_what_no_order_can_give_is_an_open_need_whose_help_works(name):
    made = coordinate(cluster_with(OPEN[name]))
    assert made.runs and made.status == 1
    assert {(need.guarantee, need.fix[-16:]) for need in made.open_needs} == {
        ("order", "with `fifo=True`")
    }
    text = POST
    for old, new in OPEN[name]:
        text = text.replace(old, new)
    cured = Case("", text.replace(" a(", " d(").replace("c(", "e("), {}).cluster()
    made = coordinate(cured)
    assert not made.open_needs
    # One message may now give two values for one key, which is a question of its own.
    assert made.status == (name == "each needs the other")
    for table in ("noted", "seen"):
        plain = store_after_two_posts(as_deployment(cured), table)
        assert store_after_two_posts(made.deployed, table) == plain != []


@pytest.mark.slow
def test_a_log_takes_a_header_and_its_body_in_one_tick():
    made = coordinate(cluster_with([("  store:", "  store * 2:")]))
    assert made.status == 0 and made.whole == {"Wire.a", "Wire.c"}
    assert store_after_two_posts(made.deployed, "noted") == BOTH


TOGETHER = '    assume("together", Wire.a, Wire.c)\n'
VOTED = {
    "a lookup": BODY,
    "the header's own row": BODY.replace("seen(k, _)", "c(_, k, _)"),
}


@pytest.mark.slow(quick=1)
@pytest.mark.parametrize("name", VOTED)
def test_a_vote_that_misses_the_header_is_an_open_need_whose_help_works(name):
    raising = "    done(k, 30 // v) <= a(_, k, v)\n"
    made = coordinate(cluster_with([(BODY, VOTED[name] + raising + TOGETHER)]))
    assert made.runs and made.status == 1
    (need,) = (one for one in made.open_needs if "must vote on a row of Wire.a" in one.what)
    assert "do not depend on Wire.c" in need.fix
    if name == "a lookup":  # otherwise both parts are refused, and meet in that tick
        assert store_after_two_posts(made.deployed, "noted") == []
    cured = coordinate(
        cluster_with([(BODY, f"    noted(k, v) <+ a(_, k, v)\n{raising}{TOGETHER}")])
    )
    assert cured.status == 0
    assert store_after_two_posts(cured.deployed, "noted") == BOTH


@pytest.mark.slow
@pytest.mark.parametrize("is_together", [True, False])
def test_a_body_that_is_never_refused_finds_its_header_only_in_one_transaction(is_together):
    recorded = f"{BODY}    gone(k, v) <+ a(_, k, v)\n    done(k, 30 // v) <= a(_, k, v)\n"
    recorded += '    assume("optional", noted)\n'
    line = TOGETHER if is_together else TOGETHER.replace("Wire.c", "Wire.b")
    third = "    other(k, v) <+ b(_, k, v)\n    seen(k, v) <- b(_, k, v) & seen(k, v)\n"
    changes = [(BODY, recorded + line)] if is_together else [THIRD, (BODY, recorded + third + line)]
    made = coordinate(cluster_with(changes))
    needs = [need.what for need in made.needs if "Wire.a with the row" in need.what]
    assert needs == [
        f"store must {'vote on' if is_together else 'commit'} a row of Wire.a with the row of "
        "Wire.c that is sent with it"
    ]
    assert made.status == (not is_together)
    if is_together:
        assert store_after_two_posts(made.deployed, "noted") == BOTH


@pytest.mark.slow
def test_no_other_row_comes_between_a_header_and_its_body():
    """By their names, the header `a` would be followed by `b`, and only then by the body `c`."""
    cluster = cluster_with(
        [
            ("<= c(", "<= a("),
            (BODY, BODY.replace("a(", "c(") + "    seen(k, v) <- b(_, k, _) & seen(k, v)\n"),
            ("c(x, k, 0)", "a(x, k, 0)"),
            (SEND, SEND.replace("a(", "c(") + "    b(x, k, v) <~ drop(k, v) & stores(x)\n"),
        ]
    )
    made = coordinate(cluster)
    world = World(simulated(made.deployed))
    for name in ("put", "drop"):
        world.insert("client-0", name, [(1, 5)])
    world.run(SECOND)
    assert (world.rows("store-0", "noted"), world.rows("store-0", "seen")) == ([(1, 5)], [])


@pytest.mark.slow
def test_the_order_changes_no_table_and_no_message_and_the_audit_misses_it(monkeypatch):
    """So a stored node gains it in place, beside nodes of an earlier release."""
    made = coordinate(cluster_with([]))
    assert "Wire.c, then Wire.a" in render(made, details=True)
    monkeypatch.setattr(log_insertion, "sibling_order", lambda *arguments: ())
    without = coordinate(cluster_with([]))
    assert [need.guarantee for need in without.open_needs] == ["order"]
    assert store_after_two_posts(without.deployed, "noted") == []
    roles = (one.deployed.deployment.roles for one in (made, without))
    for new, old in zip(*roles, strict=True):
        assert new.program.collections == old.program.collections
