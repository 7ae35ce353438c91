"""Plays calls of a service for a page to show: what each call gets, and how long it waits.

    0.5      replica-0  buy("A1", "ada")
    0.6-1.0  partition  replica-0|replica-1,replica-2

Faults are written as in a story.
"""

import re
from collections.abc import Iterator
from typing import Any, NamedTuple, TypedDict

from bloomish.analysis.load_with_coordination import load_target
from bloomish.analysis.services.operation_classes import plan_service
from bloomish.ir.errors import BloomishError
from bloomish.ir.text import value_text
from bloomish.runtime.client.service.call_results import Ok, Refused
from bloomish.runtime.simulation.random.fault_rates import FaultRates
from bloomish.runtime.simulation.services.clients import SimulatedCall
from bloomish.runtime.simulation.services.service_simulation import ServiceWorld
from bloomish.runtime.simulation.story.story import parse_row, parse_story
from bloomish.runtime.simulation.world.fault_schedule import SECOND
from bloomish.runtime.simulation.world.simulated_cluster import SimulatedCluster, cluster_of_target
from bloomish.targets.program_loading import load
from bloomish.targets.target_spec import TargetSpec

STEP = SECOND // 500
"""How exactly the wait of a call is measured."""
_CALL = re.compile(r"\s*(\d{1,3}(?:\.\d+)?)\s+(\S+)\s+(\w+\(.*\))\s*")


class Answered(TypedDict):
    """A call, what it got, and after how many milliseconds."""

    node: str
    name: str
    call: str
    answer: str
    waited: int


class _Line(NamedTuple):
    time: int
    node: str
    text: str


class ServiceRun(TypedDict):
    """The class of each operation with its reason, and the calls of a run."""

    classes: dict[str, tuple[str, str]]
    calls: list[Answered]


def played_service(target: str, text: str) -> ServiceRun:
    """Classify the operations of the service that a TARGET names, and play calls of it."""
    services = [one for one in load(target).programs if one.program.service is not None]
    if not services:
        raise BloomishError("there is no service\n  help: derive a class from `Service`")
    calls = _played(text, cluster_of_target(load_target(TargetSpec(target))))
    return ServiceRun(classes={**plan_service(services[0]).decisions}, calls=calls)


def _played(text: str, cluster: SimulatedCluster) -> list[Answered]:
    """Make the calls of a text, each by a client of its own.  Raise BloomishError for bad text."""
    lines = text.split("\n")
    found = [_CALL.fullmatch(line) for line in lines]
    faults = "\n".join("" if call else line for line, call in zip(lines, found, strict=True))
    story = parse_story(faults, "the calls", cluster)
    world = ServiceWorld(cluster, 0, FaultRates(), story.faults, "auto")
    wanted = [_Line(round(float(one[1]) * SECOND), one[2], one[3]) for one in found if one]
    wanted.sort(key=lambda line: line.time)
    if not wanted:
        raise BloomishError('there is no call\n  help: write `0.5 replica-0 buy("A1", "ada")`')
    return list(_answers(world, wanted))


def _answers(world: ServiceWorld, wanted: list[_Line]) -> Iterator[Answered]:
    calls: list[SimulatedCall] = []
    ends: dict[int, int] = {}
    while len(ends) < len(wanted):
        while len(calls) < len(wanted) and (line := wanted[len(calls)]).time <= world.now:
            name, values = parse_row(line.text)
            calls.append(world.clients_of(line.node).call(None, line.node, name, tuple(values), {}))
        ended = {n: world.now for n, call in enumerate(calls) if call.outcome is not None}
        ends = ended | ends
        world.run(world.now + STEP)
    for number, (line, call) in enumerate(zip(wanted, calls, strict=True)):
        yield Answered(
            node=line.node,
            name=parse_row(line.text)[0],
            call=line.text,
            answer=_text(call.outcome),
            waited=(ends[number] - line.time) * 1000 // SECOND,
        )


def _text(outcome: Any) -> str:
    if isinstance(outcome, Ok):
        return "; ".join(", ".join(map(value_text, row)) for row in outcome.rows) or "ok"
    return f"refused: {outcome.reason}" if isinstance(outcome, Refused) else str(outcome)
