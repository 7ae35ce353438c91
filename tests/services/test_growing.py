"""The promise on cost holds for rules that a grammar composes: see `growing.py`."""

from collections import Counter

import pytest

from bloomish import Key, Program, _, count, input, output, scratch, table, variables
from bloomish.runtime.evaluate.cost import cost_warnings
from tests.runtime.evaluate.test_agreement import needs_engine
from tests.services import growing
from tests.services.visits import notes_of

pytestmark = needs_engine
ONCE_MISSED = (108, 203, 256, 638, 1042)
"""Seeds whose growth is rare, such as that of a second row under `notin`, or of empty totals."""


def failures(test, seeds, counts):
    return [what for seed in seeds for what in test(seed, counts)]


@pytest.mark.slow
@pytest.mark.sample("range(0, 1)", "range(1, 14)", str(ONCE_MISSED))
@pytest.mark.parametrize("seeds", [range(1), range(1, 14), range(14, 42), ONCE_MISSED], ids=str)
def test_each_rule_whose_cost_grows_has_a_note_in_each_order_of_its_literals(seeds):
    counts = Counter()
    assert not failures(growing.unnoted, seeds, counts)
    assert counts["flat, with a note"] <= 1 + counts["rules"] // 4, counts


def test_rows_that_an_empty_total_may_drop_have_a_note():
    k, n, x, y = variables("k n x y")

    class Totals(Program):
        pairs, states = table(x=int, y=int), table(k=Key(int), state=int)
        ask, put = input(x=int), input(x=int, y=int)
        some, every = scratch(n=int), scratch(n=int)
        direct, of_some, of_every = output(y=int, n=int), output(y=int, n=int), output(y=int, n=int)

        pairs <+ put  # fmt: skip
        states <+- put  # fmt: skip
        some(count()) <= states(_, 0)
        every(count()) <= states(_, _)
        direct(y, count()) <= ask(x) & pairs(x, y) & states(k, 0)
        of_some(y, n) <= ask(x) & pairs(x, y) & some(n)
        of_every(y, n) <= ask(x) & pairs(x, y) & every(n)

    assert {note.text.split()[0] for note in notes_of(Totals)} == {"direct", "of_some"}


@pytest.mark.slow
def test_each_call_of_a_composed_service_whose_cost_grows_has_a_note():
    counts = Counter()
    assert not failures(growing.unnoted_calls, range(6), counts) and counts["calls that grow"]


@pytest.mark.slow
@pytest.mark.parametrize("test", [growing.unnoted, growing.unnoted_calls])
def test_growth_is_found_if_check_has_no_notes(test, monkeypatch):
    monkeypatch.setattr(cost_warnings, "find_wasted_reads", lambda *_: ())
    assert any(what for seed in range(8) for what in test(seed, Counter()))


@pytest.mark.slow
def test_growth_is_found_if_the_engine_keeps_no_state(monkeypatch):
    monkeypatch.setattr(growing, "FEW", 2**60)
    assert any(what for seed in KEEPING for what in growing.unnoted(seed, Counter()))


KEEPING = range(0, 70, 7)
"""Seeds of views, among which one needs the state that the engine keeps."""
SWITCHING = (*range(13), 16, 31, 33, 54, 93, 101, 104, 120, 170, 187, 190, 272, 323, 821, 1231)
SWITCHING += (387, 613)
"""Seeds among which each optimisation is used."""


@pytest.mark.slow
def test_each_optimisation_can_be_switched_off_with_equal_results():
    counts = Counter()
    assert not failures(growing.differing, SWITCHING, counts)
    assert all(counts[name] for name in growing.SWITCHES), counts


@pytest.mark.campaign
@pytest.mark.parametrize("kind", ["rules", "results", "services"])
def test_many_rules_keep_the_promise(kind, many_seeds):
    assert growing.main(many_seeds.start, many_seeds.stop, kind) == 0
