"""Runs `bloomish check` on a cluster's program, to explain its classes and draw its picture.

The prover may take minutes.  It runs in its own process, so it blocks neither the console nor the
API.
"""

from __future__ import annotations

import asyncio
import json
import sys
from typing import Any

from bloomish.ir.errors import BloomishError
from bloomish.targets.spec import TargetSpec


class Checker:
    """Remembers the reports on the version that a cluster runs."""

    def __init__(self) -> None:
        self._runs: dict[str, tuple[object, asyncio.Task[str]]] = {}
        """For each output format: the version that was checked, and the task that yields the
        report.
        """

    async def reasons(self, spec: TargetSpec, version: object) -> dict[str, dict[str, Any]]:
        """Return what `check` says about each operation, by service."""
        services = json.loads(await self.report(spec, version, "json")).get("services", ())
        return {one["name"]: {op["name"]: op for op in one["operations"]} for one in services}

    async def report(self, spec: TargetSpec, version: object, form: str) -> str:
        """Return what `check` prints, or raise BloomishError."""
        checked, run = self._runs.get(form, (None, None))
        if run is None or checked != (spec, version) or (run.done() and run.exception()):
            run = asyncio.create_task(_check(spec, form))
            self._runs[form] = (spec, version), run
        return await asyncio.shield(run)

    async def close(self) -> None:
        """End the checks that still run."""
        runs = [run for _, run in self._runs.values()]
        for run in runs:
            run.cancel()
        await asyncio.gather(*runs, return_exceptions=True)


async def _check(spec: TargetSpec, form: str) -> str:
    words = [*spec.options, "--format", form, "--", spec.text]
    process = await asyncio.create_subprocess_exec(
        *(sys.executable, "-m", "bloomish", "check", *words),
        stdin=asyncio.subprocess.DEVNULL,
        stdout=asyncio.subprocess.PIPE,
        stderr=asyncio.subprocess.PIPE,
    )
    try:
        printed, errors = await process.communicate()
    finally:
        if process.returncode is None:
            process.kill()
            await process.wait()
    if process.returncode not in (0, 1) or not printed:
        said = errors.decode(errors="replace").strip().removeprefix("bloomish: ")
        raise BloomishError(f"`bloomish check {spec}` has failed: {said}")
    return printed.decode()
