"""When a cluster counts as being at rest."""

from bloomish.runtime.operate.cluster.quiescence import QuiescenceDetector


def node(idle=10.0, pending=False, settled=1, **more):
    return {
        "incarnation": 1, "idle_seconds": idle, "pending": pending, "settled": settled,
        "unanswered_inserts": 0, "unacknowledged": [], "outstanding": {}, "received": {},
        "guards": None, **more,
    }  # fmt: skip


def verdicts(*polls):
    """Return the verdict after each poll.  The polls are a second apart."""
    rest = QuiescenceDetector(0.5)
    return [rest.is_quiescent(one, at, at + 0.1) for at, one in enumerate(polls)]


def test_nodes_that_only_follow_their_timers_are_at_rest_although_a_tick_is_always_due():
    polls = ({"a": node(10 + at, True, settled)} for at, settled in enumerate((5, 5, 6)))
    assert verdicts(*polls) == [False, False, True]


def test_a_node_that_ticks_on_and_on_is_not_at_rest():
    assert not any(verdicts(*({"a": node(10 + at, True)} for at in range(5))))


def test_news_or_a_restart_between_two_polls_begin_the_wait_again():
    before = {"a": node(pending=True)}
    assert verdicts(before, {"a": node(0.9, True, 2)}) == [False, False]
    assert verdicts(before, {"a": node(11, True, 2, incarnation=2)}) == [False, False]


def test_rows_on_their_way_and_inserts_count_unless_the_receiver_takes_none():
    sender = node(outstanding={"b": 3})
    assert verdicts({"a": sender, "b": node(received={"a": (1, 2)})}) == [False]
    assert verdicts({"a": sender, "b": node(received={"a": (1, 3)})}) == [True]
    assert verdicts({"a": node(unanswered_inserts=1)}) == [False]
    lost = node(guards={"guarded": True, "witnesses": ["a"]})
    assert verdicts({"a": node(unacknowledged=["b"]), "b": lost}) == [True]
