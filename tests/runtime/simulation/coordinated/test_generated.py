"""The judge on generated programs: no objection to `coordinate`, and one to each planted fault.

`python -m tests.runtime.simulation.coordinated` judges thousands of them.
"""

from itertools import islice

import pytest

from bloomish import coordinate
from bloomish.runtime.node.recovery.view_remedy import SuspendedViews
from bloomish.runtime.node.step import runtime_rules
from tests.runtime.simulation.coordinated import planted
from tests.runtime.simulation.coordinated.programs import generated
from tests.runtime.simulation.coordinated.trials import cluster_in, outcome, repeating, with_answers

FEATURES = {
    *("all", "by key", "by value", "first", "pair", "others", "next", "local input", "publish"),
    *("plain", "durable", "fifo", "durable_table", "volatile_table", "show", "answer", "next_tick"),
    *("receipt", "lease", "draw", "sweep", "divide", "failing_view", "final", "sent_total"),
    *("copies", "varies", "some copies", "together", "apart", "relay", "renamed", "equal rows"),
    *("keyed channel", "unstated", "reply", "reaction", "client state", "gateway"),
    *("two_routes", "flushed", "retried", "standing", "timer", "numbered_firing"),
    *("value test", "counter", "tested signer", "final lookup", "timed final"),
    *("refuse", "refused", "per", "replaced_list", "summed_list"),
    *("forgets", "bounded", "without_proof"),
}


@pytest.mark.slow
def test_generated_programs_are_well_formed_and_have_all_features():
    programs = [generated(seed) for seed in (*range(200), *range(2_001, 2_600, 10))]
    for one in programs:
        cluster_in(one.text).compile()
    assert FEATURES <= frozenset().union(*(one.features for one in programs))
    assert {one.shards for one in programs} == {1, 2}


def assert_no_objection(seeds, basic=False, answered=False):
    found = {
        repeating(seed, basic): outcome(seed, basic=basic, answered=answered) for seed in seeds
    }
    objected = [f"{line}\n  {one.violations[0]}" for line, one in found.items() if one.violations]
    assert not objected, "\n".join(objected)
    assert any(one.kind == "passed" for one in found.values())


@pytest.mark.slow
def test_the_judge_has_no_objection_to_a_few_programs():
    assert_no_objection(range(2, 8))


RARE = {
    "two roles with shards": 869,
    "only forwarded": 908,
    "whole messages from a queue": 21,
    "facts at a node that holds no copy": 32,
    "the same, if rows share a tick": 194,
    "two rules send one row to two copies": 2030,
    "equal parts of two transactions": 297,
    "two of three replicas send a row": 646,
    "three replicas start a transaction": 1378,
    "a timer deletes a fact at a node that holds no copy": 117005,
    "an output shows equal rows of one tick once": 161181149,
}


@pytest.mark.slow
@pytest.mark.parametrize("name", RARE)
def test_the_judge_has_no_objection_to_rare_programs(name):
    assert_no_objection([RARE[name]], basic=True, answered=True)


ONCE_BLAMED = {
    "some copies send once": 20017,
    "one of two senders aborts": 20132,
    "six transactions abort after a broadcast": 20356,
    "an abort beside a race": 20457,
    "turns beside a random number": 30014,
    "two parts write one value": 20497,
    "the sender refuses its own part": 30920,
    "a client of sharded logs crashes": 30744,
}


@pytest.mark.slow
@pytest.mark.sample(
    *("some copies send once", "one of two senders aborts"),
    *("the sender refuses its own part", "a client of sharded logs crashes"),
)
@pytest.mark.parametrize("name", ONCE_BLAMED)
def test_a_right_plan_raises_no_alarm(name):
    assert outcome(ONCE_BLAMED[name], answered=True, prefer=["copies"]).kind == "passed"


@pytest.mark.slow
@pytest.mark.parametrize(
    ("seed", "words"), [(20288, "must change all copies"), (30042, "writes its own address")]
)
def test_copies_that_differ_leave_a_need_open(seed, words):
    _, _, made = with_answers(generated(seed), seed, prefer=["copies"])
    assert made.status == 1 and any(words in need.what for need in made.open_needs)


@pytest.mark.slow
def test_a_queue_may_stand_behind_a_commit():
    made = coordinate(cluster_in(generated(122).text))
    assert {"atomic commit", "local order"} <= {one.mechanism for one in made.plan.insertions}


@pytest.mark.slow
def test_copies_draw_the_same_number_for_a_row_of_an_atomic_message():
    assert "random()" in generated(491).text
    assert outcome(491, unchanged).kind == "passed"  # its acknowledgements leave a need open


@pytest.mark.slow
def test_a_log_whose_reason_is_hidden_by_its_own_replies_is_not_missed():
    assert_no_objection([697])


@pytest.mark.slow
def test_a_signed_row_shares_no_fifo_order_with_deduplicated_rows():
    text = generated(330).text
    (need,) = coordinate(cluster_in(text)).open_needs
    assert "must share one order" in need.what
    assert coordinate(cluster_in(text.replace(", fifo=True", "", 1))).status == 0


@pytest.mark.slow
def test_a_receiver_that_keeps_each_value_of_a_total_misses_none():
    assert_no_objection([351, 362])


@pytest.mark.slow
def test_equal_rows_of_two_senders_may_be_shown_once():
    assert_no_objection([749], answered=True)


@pytest.mark.slow
def test_a_row_may_expire_before_rows_that_were_sent_together():
    assert_no_objection([618373465])


@pytest.mark.slow
def test_a_deletion_that_one_receiver_refuses_is_not_lost_at_the_others():
    assert_no_objection([1463])


@pytest.mark.slow
def test_an_outbox_may_need_some_seconds_to_empty():
    assert_no_objection([1933])


@pytest.mark.slow
def test_a_row_that_comes_again_without_an_effect_is_not_overtaken():
    assert_no_objection([477203488])


@pytest.mark.campaign
def test_the_judge_has_no_objection_to_new_programs(many_seeds):
    assert_no_objection(many_seeds)


def unchanged(deployed):
    return planted.in_rules(lambda rule: rule)(deployed)  # the rules of a node are cached


DROPS_COMMANDS = runtime_rules, "retain_commands", lambda program: program
NEVER_SUSPENDS = SuspendedViews, "for_stored_rows", lambda *arguments: []
FAULTS = {
    "a snapshot skips a shard's rows": ({"by key", "all"}, DROPS_COMMANDS, "it lacks"),
    "a snapshot skips durable sends": ({"all", "answer"}, DROPS_COMMANDS, "lost: Wire."),
    "a failing view stops all replicas": ({"failing_view"}, NEVER_SUSPENDS, "node stopped"),
    "a verdict hides skipped events": ({"all", "show"}, "lies", "a snapshot has skipped it"),
    "a verdict hides the node's address": ({"all", "signed"}, "lies", "false verdict"),
    "an outbox is in memory": ({"all", "durable"}, planted.outbox_in_memory, "lost: Wire."),
    "a restore deletes nothing": ({"all", "delete"}, planted.snapshots_delete_nothing, "invented"),
    "rivals share a tick": ({"float key"}, planted.all_commands_share_a_tick, "one at a time"),
    "a commit is torn": ({"pair"}, planted.one_node_misses_its_parts, "torn transaction"),
    "no channel is FIFO": ({"fifo", "by key"}, planted.no_channel_is_fifo, "out of order"),
    "a seal does not count": ({"sent_total"}, planted.seals_do_not_count, "invented"),
}
"""The features that a program needs for a fault, the fault, and some words of the objection."""


@pytest.mark.slow
@pytest.mark.sample("a commit is torn", "a seal does not count", "no channel is FIFO")
@pytest.mark.parametrize("name", FAULTS)
def test_a_planted_fault_is_found_in_generated_programs(name, monkeypatch):
    features, fault, words = FAULTS[name]

    def is_found(seed):
        with monkeypatch.context() as patch:
            if isinstance(fault, tuple):
                patch.setattr(*fault)
            found = outcome(
                seed, fault if callable(fault) else unchanged, fault == "lies", basic=True
            )
        has_words = any(words in str(one) for one in found.violations)
        return has_words and outcome(seed, basic=True).kind == "passed"

    seeds = (seed for seed in range(10_000) if features <= generated(seed, basic=True).features)
    assert any(map(is_found, islice(seeds, 80)))
