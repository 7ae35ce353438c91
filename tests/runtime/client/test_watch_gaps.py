"""A watch that may have missed events raises at that place, and can be read on."""

import pytest

from bloomish import ChangesMissed
from bloomish.runtime.client.output_watch import Watch
from tests.runtime.node.support import async_test


def watch_with_a_gap(is_view=False, prepare=lambda watch: watch):
    watch = prepare(Watch("out", lambda tick, added, removed, first: added, 100, lambda: None))
    watch.begins(is_view)
    watch.updated(1, [(1,)], [], False)
    watch.begins_again()
    watch.begins(is_view)
    watch.updated(2, [(2,)], [], False)
    return watch


@async_test
async def test_the_error_stands_between_the_events_before_and_after_the_gap():
    watch = watch_with_a_gap()
    assert await anext(watch) == (1,)
    with pytest.raises(ChangesMissed, match="the watch of out may have missed events"):
        await anext(watch)
    assert (await anext(watch), watch.gaps) == ((2,), 1)


@async_test
async def test_ready_and_take_raise_and_lose_no_event():
    watch = watch_with_a_gap()
    assert watch.ready() == [(1,)]
    with pytest.raises(ChangesMissed):
        watch.ready()
    assert watch.ready() == [(2,)]
    watch = watch_with_a_gap()
    with pytest.raises(ChangesMissed):
        await watch.take(2)
    assert await watch.take(2) == [(1,), (2,)]


@async_test
async def test_a_view_and_a_tolerant_watch_do_not_raise(caplog):
    assert watch_with_a_gap(is_view=True).ready() == [(1,), (2,)]
    assert not caplog.text
    assert watch_with_a_gap(prepare=Watch.tolerate_gaps).ready() == [(1,), (2,)]
    assert "may have missed events" in caplog.text
