"""An evaluation may be reused only if nothing has changed that it has read, in whatever way."""

from collections.abc import Callable

import pytest

from bloomish.analysis.mode_read_tracking import ReadTrackingModes
from bloomish.analysis.monotonicity_modes import CONST, GROW, NONDET


@pytest.mark.parametrize(
    "read",
    [
        lambda modes: modes["a"],
        lambda modes: modes.get("a"),
        lambda modes: "a" in modes,
        lambda modes: dict(modes),
        lambda modes: list(modes.items()),
        lambda modes: list(modes.values()),
    ],
)
def test_every_way_to_read_is_noted(read: Callable[[ReadTrackingModes], object]) -> None:
    modes = ReadTrackingModes({"a": CONST, "b": CONST})
    read(modes)
    noted = modes.take_reads()
    assert modes.are_unchanged(noted)
    modes["a"] = GROW
    assert not modes.are_unchanged(noted)


def test_a_mode_that_was_missing_counts_too() -> None:
    modes = ReadTrackingModes({})
    assert modes.get("a", NONDET) is NONDET
    noted = modes.take_reads()
    assert modes.are_unchanged(noted)
    modes["a"] = NONDET
    assert not modes.are_unchanged(noted)
