"""A torture run of a service: clients call real replicas under faults, and one machine judges."""

import asyncio
import tempfile
import time
from collections.abc import Set
from contextlib import AsyncExitStack, suppress
from dataclasses import replace
from functools import partial
from pathlib import Path

from bloomish.analysis.load_with_coordination import load_target
from bloomish.runtime.network.cluster_file import absolute_target
from bloomish.runtime.simulation.services import real_replica_journal
from bloomish.runtime.simulation.services.call_history import ServiceHistory
from bloomish.runtime.simulation.services.real_clients import RealServiceClients
from bloomish.runtime.simulation.services.real_partitioned_clients import RealPartitionedClients
from bloomish.runtime.simulation.services.reference_machine import Machine
from bloomish.runtime.simulation.torture.lasting_cuts import judge_lasting_cuts
from bloomish.runtime.simulation.torture.process_faults import FaultableCluster, inject_faults
from bloomish.runtime.simulation.torture.run import TortureResult, TortureSettings, run_torture
from bloomish.targets.roles_and_nodes import TargetRole, target_roles
from bloomish.targets.target_spec import TargetSpec


async def torture_services(settings: TortureSettings, seed: int) -> TortureResult:
    """Run a cluster with services under faults, and judge each service."""
    declared = settings.declared
    work = partial(_run_clients, settings, seed)
    services = (
        Machine(role.program, role.externals) for role in declared.roles if role.program.service
    )
    if not any(map(real_replica_journal.needs_journal, services)):
        return await run_torture(settings, seed, work)
    with tempfile.TemporaryDirectory(prefix="bloomish-journal-") as folder:
        file = Path(folder) / "journaled_cluster.py"
        text = absolute_target(declared.spec.text, Path.cwd())
        file.write_text(
            f"from {real_replica_journal.__name__} import journaled\n\n"
            f"cluster = journaled({text!r})\n"
        )
        journaled = target_roles(load_target(TargetSpec(str(file))), declared.nodes)
        return await run_torture(replace(settings, declared=journaled), seed, work)


async def _run_clients(
    settings: TortureSettings, seed: int, outcome: TortureResult, cluster: FaultableCluster
) -> None:
    begun = time.monotonic()
    groups: dict[object, list[TargetRole]] = {}
    for role in settings.declared.roles:
        if (declared := role.program.service) is not None:
            key = declared.partition.roles if declared.partition else role.name
            groups.setdefault(key, []).append(role)
    services = [
        (RealServiceClients if isinstance(key, str) else RealPartitionedClients)(
            roles_, cluster.processes, seed
        )
        for key, roles_ in groups.items()
    ]
    stopped = asyncio.Event()

    async def logs_answer(healthy: Set[str]) -> None:
        for service in services:
            await service.wait_until_each_log_answers(healthy)

    async with AsyncExitStack() as stack:
        for service in services:
            await service.connect(stack)
        working = asyncio.gather(
            *(
                service.run_client(number, settings, stopped)
                for service in services
                for number in range(settings.clients)
            )
        )
        try:
            await inject_faults(outcome.schedule, cluster, lambda text: None)
            outcome.problems += await judge_lasting_cuts(cluster, logs_answer, settings.recovery)
            healed = time.monotonic()
            async with asyncio.timeout(settings.recovery):
                for service in services:
                    await service.wait_until_recovered(settings.clients)
                outcome.recovered = time.monotonic() - healed
            await asyncio.sleep(begun + settings.seconds - time.monotonic())
            stopped.set()
            async with asyncio.timeout(settings.recovery):
                await working
                histories = [await service.collect_history() for service in services]
        except TimeoutError:
            problem = (
                f"a service did not recover within {settings.recovery:g} s after the last fault"
            )
            return outcome.problems.append(problem)
        finally:
            working.cancel()
            with suppress(asyncio.CancelledError):
                await working
            outcome.seconds = time.monotonic() - begun
    for service, history in zip(services, histories, strict=True):
        _check_service(service, history, outcome)


def _check_service(
    service: RealServiceClients, history: ServiceHistory | None, outcome: TortureResult
) -> None:
    if history is None:
        return outcome.undecided.append("kills have left a gap in the journal of the log")
    verdict = service.judge_history(history)
    for exchange in history.exchanges:
        kind = "ok" if exchange.answer else "info"
        outcome.counts[kind] = outcome.counts.get(kind, 0) + 1
    outcome.problems += (f"{finding.promise}: {finding.text}" for finding in verdict.findings[:10])
    outcome.untested += (name for name in verdict.operations if name not in verdict.succeeded)
    if not verdict.decided:
        outcome.undecided.append("the search for a linearization has reached its limit")
