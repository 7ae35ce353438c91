"""A plan as data: the steps that coordinate one source.

The facts in the steps, such as batching keys, hold only for the rules that they were found for, and
no proof checks them again.  So a plan has a digest of its source, and one of its result.
"""

import json
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, replace
from hashlib import blake2b
from typing import Any, NamedTuple

from bloomish import ir
from bloomish.analysis.coordination.plan.stored_plan import StoredPlan
from bloomish.analysis.shipped_programs import is_in_shared_state
from bloomish.ir.errors import BloomishError
from bloomish.ir.json import from_json, to_json
from bloomish.version import __version__


class Step(NamedTuple):
    """One edit of a deployment: the name of its `PlanStep`, and its facts."""

    do: str
    facts: Mapping[str, Any]


@dataclass(frozen=True, slots=True)
class SavedPlan:
    """What `coordinate` has decided for one source."""

    source: str
    steps: tuple[Step, ...]
    result: str
    choices: StoredPlan
    """What another plan must keep, if these steps cannot be taken."""
    warnings: tuple[str, ...] = ()
    release: str = __version__
    """The release that has made the plan, or "" if its file does not say."""

    def as_data(self) -> dict[str, Any]:
        return {
            "release": self.release,
            "source": self.source,
            "choices": self.choices.as_data(),
            "steps": steps_as_data(self.steps),
            "result": self.result,
            "warnings": [*self.warnings],
        }

    @classmethod
    def from_data(cls, data: object) -> SavedPlan:
        """Return what `as_data` has written.  Raise ValueError for anything else."""
        match data:
            case {
                "source": str(source),
                "choices": choices,
                "steps": list(steps),
                "result": str(result),
                "warnings": list(warnings),
                **more,
            }:
                kept = StoredPlan.from_data(choices)
                texts, release = (*map(str, warnings),), str(more.get("release", ""))
                return cls(source, steps_from_data(steps), result, kept, texts, release)
        raise ValueError("a part of a plan is missing")


def steps_as_data(steps: Iterable[Step]) -> list[dict[str, Any]]:
    """Return steps as JSON data."""
    return [{"do": step.do, **_encode(step.facts)} for step in steps]


def steps_from_data(data: Iterable[object]) -> tuple[Step, ...]:
    """Return what `steps_as_data` has written.  Raise ValueError for anything else."""
    return tuple(map(_step, data))


def deployment_digest(deployment: ir.Deployment) -> str:
    """Return a hash of all that a plan depends on.  Comments and file names do not count."""
    parts = []
    for role in deployment.roles:
        program = role.program
        bare = replace(
            program,
            collections=tuple(replace(one, doc="") for one in program.collections),
            functions=tuple(replace(one, path="") for one in program.functions),
            lattices=tuple(replace(one, path="") for one in program.lattices),
            doc="",
            classes=(),
            modules=(),
        )
        promises = [rule.span.protocols for rule in program.rules if not rule.origin]
        # Plan files of programs that extend the shared state must stay valid if it gains a line.
        lines = tuple(one for one in program.intents if not is_in_shared_state(one.span.file))
        parts += [to_json((replace(role, program=bare), lines), spans=False), promises]
    return blake2b(json.dumps(parts).encode(), digest_size=16).hexdigest()


def _encode(fact: Any) -> Any:
    if isinstance(fact, Mapping):
        return {name: _encode(value) for name, value in fact.items()}
    if isinstance(fact, tuple):
        return [*map(_encode, fact)]
    if fact is None or isinstance(fact, (str, int)):
        return fact
    return json.loads(to_json(fact, spans=False))


def _decode(data: Any) -> Any:
    if isinstance(data, list):
        return tuple(map(_decode, data))
    if not isinstance(data, dict):
        return data
    if "bloomish_ir" in data:
        return from_json(json.dumps(data))
    return {name: _decode(value) for name, value in data.items()}


def _step(data: object) -> Step:
    match data:
        case {"do": str(name), **facts}:
            try:
                return Step(name, _decode(facts))
            except BloomishError as fault:
                raise ValueError(str(fault)) from None
    raise ValueError("a step has no name")
