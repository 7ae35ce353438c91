"""The timers of a node, on a clock that jumps: exactly when they fire."""

import asyncio

from bloomish.runtime.node.step.timers import PeriodicTimer, ResendTimer
from tests.runtime.node.support import in_virtual_time, now


class Rings:
    """A resend timer with standing rows that the test sets.  It records when it looks and sends."""

    def __init__(self, first: float = 1, last: float = 8) -> None:
        self.standing: int | None = None
        self.stood: int | None = None
        self.looks: list[float] = []
        self.sends: list[float] = []
        self.timer = ResendTimer(self._look, lambda: self.sends.append(now()), lambda: first, last)

    def _look(self) -> int | None:
        self.looks.append(now())
        stood, self.stood = self.stood, self.standing
        return 0 if stood != self.standing and self.standing is not None else self.standing

    async def tick(self, standing: int | None, until: float) -> list[float]:
        """Let a tick send rows, after which these stand.  Return when they are repeated."""
        self.standing = standing
        self.timer.on_send()
        return await self.wait(until)

    async def wait(self, until: float) -> list[float]:
        """Return when rows are repeated until this time."""
        self.sends.clear()
        await asyncio.sleep(until - now())
        return self.sends[:]


@in_virtual_time
async def test_the_waits_double_while_the_same_rows_stand() -> None:
    rings = Rings()
    assert await rings.tick(1, until=24) == [1, 3, 7, 15, 23]
    rings.timer.stop()
    assert await rings.wait(until=50) == []


@in_virtual_time
async def test_no_wait_is_shorter_than_the_first_one() -> None:
    assert await Rings(first=4, last=1).tick(1, until=13) == [4, 8, 12]


@in_virtual_time
async def test_only_new_rows_start_the_waits_anew() -> None:
    rings = Rings()
    sends = [at for step in range(1, 81) for at in await rings.tick(1, until=step / 8 + 0.01)]
    assert [round(at) for at in sends] == [1, 3, 7]
    assert len(rings.looks) < 25  # a busy node does not look after each tick
    await rings.wait(until=12)
    assert await rings.tick(2, until=20) == [13, 15, 19]


@in_virtual_time
async def test_the_timer_rests_while_nothing_stands() -> None:
    rings = Rings()
    await rings.tick(1, until=4)
    assert await rings.tick(None, until=30) == []
    assert await rings.wait(until=40) == []
    assert rings.looks[-1] == 4.5
    assert await rings.tick(1, until=44) == [41, 43]


@in_virtual_time
async def test_a_periodic_keeps_its_pace_and_fires_once_for_all_that_it_has_missed() -> None:
    """After the first firing the process is busy for a period, and later for three."""
    loop = asyncio.get_running_loop()
    fired: list[tuple[int, float]] = []

    def fire(number: int) -> None:
        fired.append((number, now()))
        loop._selector.select({1: 2.5, 3: 7}.get(number, 0))  # type: ignore[attr-defined]

    await asyncio.sleep(1)
    periodic = PeriodicTimer(2, fire)
    periodic.start()
    await asyncio.sleep(16)
    periodic.stop()
    await asyncio.sleep(9)
    assert fired == [(1, 3), (2, 5.5), (3, 7), (4, 14), (5, 16)]


@in_virtual_time
async def test_a_slow_search_for_standing_rows_is_repeated_seldom(monkeypatch) -> None:
    loop, looks = asyncio.get_running_loop(), []
    clock = loop.time
    monkeypatch.setattr(loop, "time", lambda: clock() + 0.1 * len(looks))  # each look takes 0.1 s
    timer = ResendTimer(lambda: looks.append(now()) or 0, lambda: None, lambda: 0.1, 8)
    timer.on_send()
    await asyncio.sleep(5)
    timer.stop()
    assert looks == [0.05, 2.05, 4.05]
