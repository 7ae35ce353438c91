"""Runs `bloomish check` on a cluster's program, to explain its classes and draw its picture.

The prover may take minutes.  It runs in its own process, so it blocks neither the console nor the
API.
"""

import asyncio
import json
import os
import signal
import sys
from contextlib import suppress
from typing import Any

from bloomish.ir.errors import BloomishError
from bloomish.targets.target_spec import TargetSpec


class CheckRunner:
    """Remembers the reports on the version that a cluster runs."""

    def __init__(self) -> None:
        self._runs: dict[str, tuple[object, asyncio.Task[str]]] = {}
        """For each output format: the version that was checked, and the task that yields the
        report.
        """
        self._unfinished: set[asyncio.Task[str]] = set()
        """The checks that run, also those of earlier versions."""
        self._has_ended = False

    async def operation_reasons(
        self, spec: TargetSpec, version: object
    ) -> dict[str, dict[str, Any]]:
        """Return what `check` says about each operation, by service."""
        services = json.loads(await self.check_report(spec, version, "json")).get("services", ())
        return {
            service["name"]: {op["name"]: op for op in service["operations"]}
            for service in services
        }

    async def check_report(self, spec: TargetSpec, version: object, form: str) -> str:
        """Return what `check` prints, or raise BloomishError."""
        checked, run = self._runs.get(form, (None, None))
        if not self._has_ended:
            if run is None or checked != (spec, version) or (run.done() and run.exception()):
                run = asyncio.create_task(_run_check(spec, form))
                self._runs[form] = (spec, version), run
                self._unfinished.add(run)
                run.add_done_callback(self._unfinished.discard)
            await asyncio.wait({run})
        if run is None or self._has_ended:
            raise BloomishError("the console is shutting down")
        return run.result()

    def cancel_all(self) -> None:
        """Cancel the checks, and begin no others.  A server waits for the requests for them."""
        if not self._has_ended:
            self._has_ended = True
            for run in self._unfinished:
                run.cancel()

    async def close(self) -> None:
        """End the checks, and wait until their processes are gone."""
        self.cancel_all()
        await asyncio.gather(*self._unfinished, return_exceptions=True)


async def _run_check(spec: TargetSpec, form: str) -> str:
    words = [*spec.options, "--format", form, "--", spec.text]
    process = await asyncio.create_subprocess_exec(
        *(sys.executable, "-m", "bloomish", "check", *words),
        stdin=asyncio.subprocess.DEVNULL,
        stdout=asyncio.subprocess.PIPE,
        stderr=asyncio.subprocess.PIPE,
        process_group=0,
    )
    try:
        printed, errors = await process.communicate()
    finally:
        if process.returncode is None:
            with suppress(ProcessLookupError):
                os.killpg(process.pid, signal.SIGKILL)  # its helpers hold the pipes, too
            await process.wait()
    if process.returncode not in (0, 1) or not printed:
        said = errors.decode(errors="replace").strip().removeprefix("bloomish: ")
        raise BloomishError(f"`bloomish check {spec}` has failed: {said}")
    return printed.decode()
