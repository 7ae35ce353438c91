"""One feature's log must not harm the plan of another feature in the same role."""

import pytest

from bloomish import coordinate
from tests.analysis.coordination.case_files import Case

pytestmark = pytest.mark.slow

ROLES = """  server * 3:
    {}
  client * 2:
    {}
"""
LOGGED = (
    'assume("copies", value); value(k, v) <+ a(_, k, v) & notin(value(k, _))',
    "a(x, k, v) <~ put(k, v) & servers(x)",
)
QUEUED = (
    'assume("varies", other); other <= [(0, 0)]; other(0, n + v) <+- b(_, _, v) & other(0, n)',
    "b(x, k, v) <~ drop(k, v) & servers(x)",
)
TAKES = "other(k, n + v) <+- b(_, k, v) & other(k, n) & (n + v >= 0)"
TRANSFER = (
    f'other <= [(1, 5)]; {TAKES}; assume("decides", other)',
    'assume("together", b); b(x, k, -v) <~ move(x, _, k, v); b(y, k, v) <~ move(_, y, k, v)',
)


def planned(*features):
    rules = ("; ".join(of_role) for of_role in zip(*features, strict=True))
    return coordinate(Case("", ROLES.format(*rules), {}).cluster())


def entries(made):
    return {one.mechanism: one.entries for one in made.plan.insertions if one.rules}


def test_a_queue_beside_a_log_has_no_open_need():
    made = planned(LOGGED, QUEUED)
    assert made.status == 0
    assert entries(made).items() >= {("consensus", ("Wire.a",)), ("local order", ("Wire.b",))}


def test_a_log_leaves_the_parts_of_a_transaction_to_the_commit():
    made = planned(LOGGED, TRANSFER)
    assert made.status == 0
    assert entries(made) == {"consensus": ("Wire.a",), "atomic commit": ("Wire.b",)}


def test_a_log_is_kept_if_only_a_channel_is_left_to_do():
    switch = 'assume("copies", other); other(k, 0) <+ b(_, k, _); other(k, 0) <- c(_, k, _)'
    sends = "b(x, k, v) <~ drop(k, v) & servers(x); c(x, k, v) <~ ask(k, v) & servers(x)"
    retries = (
        "gone = table(k=int, x=Address, durable=True); "
        "noted(k, v) <= put(k, v); gone(k, x) <= Wire.stored(_, x, k); "
        "Wire.store(x, here, k) <~ beat(_) & noted(k, _) & servers(x) & notin(gone(k, x))"
    )
    archive = (
        "seen(k, 0) <= Wire.store(_, _, k) & notin(other(0, _)); "
        "Wire.stored(x, here, k) <~ Wire.store(_, x, k)"
    )
    wire = """  wire:
    store = channel(to=Address, x=Address, k=int)
    stored = channel(to=Address, x=Address, k=int)
"""
    text = wire + ROLES.format(f"{switch}; {archive}", f"{sends}; {retries}")
    made = coordinate(Case("", text, {}).cluster())
    assert made.runs and not made.open_needs and "consensus" in entries(made)


def test_the_shards_of_a_transfer_are_not_called_copies():
    assert not planned(TRANSFER).plan.warnings


@pytest.mark.parametrize(
    "sends",
    [
        "b(x, k, -v) <~ move(_, _, k, v) & servers(x); "
        "b(x, k + 1, v) <~ move(_, _, k, v) & servers(x)",
        "b(x, k, v) <~ move(x, _, k, v); b(y, k, v) <~ move(_, y, k, v)",
    ],
    ids=["to all", "to two"],
)
def test_copies_that_vote_get_a_warning(sends):
    made = planned((f'assume("copies", other); {TRANSFER[0]}', f'assume("together", b); {sends}'))
    assert any("each copy of server.other votes" in text for text in made.plan.warnings)
