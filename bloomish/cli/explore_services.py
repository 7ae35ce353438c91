"""`bloomish explore` on a service: all orders of some calls, on one machine."""

from __future__ import annotations

from typing import Any

import click

from bloomish.cli.printing import print_json, print_lines, worst_status
from bloomish.ir.errors import counted
from bloomish.notation.elaborate import Compiled
from bloomish.runtime.simulation.coverage import Coverage, with_operations
from bloomish.runtime.simulation.coverage_report import coverage_data, coverage_lines
from bloomish.runtime.simulation.services.every_order import every_order, invented_calls
from bloomish.runtime.simulation.services.machine import Machine
from bloomish.targets.load import Target


def explore_services(target: Target, rows: int, seed: int, states: int, form: str) -> int:
    """Explore each service of a target, print a report, and return the exit status."""
    services = (one for one in target.programs if one.program.service)
    found = [_explored(one, rows, seed, states) for one in services]
    status = worst_status([report["status"] for report, _ in found])
    if form == "json":
        reports = [report | coverage_data(tried) for report, tried in found]
        data = {"target": str(target.spec), "status": status, "services": reports}
        print_json(data)
    else:
        for report, tried in found:
            _print(report, tried)
    return status


def _explored(
    service: Compiled, rows: int, seed: int, states: int
) -> tuple[dict[str, Any], Coverage]:
    assert service.program.service is not None
    machine, free = Machine(service.program, service.externals), service.program.service.free
    calls = invented_calls(machine, rows, seed)
    found = every_order(machine, free, calls, states, service.program.service.escrow)
    writers = [name for name, one in machine.operations.items() if one.kind != "query"]
    tried = with_operations(Coverage((), (), ()), writers, found.succeeded)
    return {
        "service": service.program.name,
        "status": 1 if found.refuted else 0 if found.complete and tried.complete else 3,
        "free": list(free),
        "calls": list(map(str, found.calls)),
        "states": found.states,
        "pairs": found.pairs,
        "complete": found.complete,
        "failures": list(found.failures.values()),
        "refuted": found.refuted,
        "after": list(map(str, found.path)),
    }, tried


def _print(report: dict[str, Any], tried: Coverage) -> None:
    click.echo(
        f"{report['service']}: {counted(len(report['calls']), 'call')} in every order, "
        f"{report['states']:,} states, {report['pairs']:,} pairs of calls"
    )
    print_lines(report["calls"], "  called: ")
    print_lines(report["failures"], "  can fail: ")
    if report["refuted"]:
        click.echo(f"\nVIOLATED: a free call depends on its place in the log: {report['refuted']}")
        click.echo(f"  after: {', '.join(report['after']) or 'no call'}")
        return
    if not report["complete"]:
        click.echo("  limit reached: some orders were not tried")
    if report["pairs"]:
        click.echo(f"  no order changes the result of: {', '.join(report['free'])}")
    print_lines(coverage_lines(tried))
