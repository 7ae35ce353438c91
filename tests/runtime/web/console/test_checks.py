"""No `bloomish check` outlives the console that has started it."""

import asyncio

import pytest

from bloomish.ir.errors import BloomishError
from bloomish.runtime.web.console import check_runner
from bloomish.targets.target_spec import TargetSpec


def test_the_end_answers_all_waiting_requests_and_begins_no_check(monkeypatch):
    running = []

    async def endless(spec, form):
        running.append(form)
        try:
            await asyncio.Future()
        finally:
            running.remove(form)

    async def story():
        checker, spec = check_runner.CheckRunner(), TargetSpec("app.py")
        waiting = [asyncio.create_task(checker.check_report(spec, n, "json")) for n in range(2)]
        while len(running) < 2:
            await asyncio.sleep(0)
        checker.cancel_all()
        for request in (*waiting, checker.check_report(spec, 3, "html")):
            with pytest.raises(BloomishError, match="shutting down"):
                await request
        await checker.close()
        assert not running

    monkeypatch.setattr(check_runner, "_run_check", endless)
    asyncio.run(story())
