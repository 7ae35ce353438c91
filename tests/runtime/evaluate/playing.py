"""Plays a case on an evaluator, and records everything that can be observed."""

import random
from dataclasses import dataclass, replace
from typing import Any

from bloomish.ir.value_order import order_key
from bloomish.runtime.evaluate.evaluator import Evaluator, Tick, TickFailed
from bloomish.runtime.evaluate.evaluators import make_evaluator
from tests.runtime.evaluate.randomprograms import NODE, Case, Step, has_random


@dataclass(frozen=True)
class Seen:
    """One observed tick: what it did, or that it failed."""

    failed: bool
    tick: Tick | None
    contents: Any
    frames: list[tuple[str, bytes]]
    arrivals: Any
    same_as: int  # the first tick of the play after which the state was the same
    fired: frozenset[str] = frozenset()  # the rules that have derived rows, until a tick fails


def evaluator(case: Case, which: str) -> Evaluator:
    return make_evaluator(
        case.program,
        case.externals,
        node=NODE,
        rosters=dict(case.rosters),
        seed=case.seed,
        which=which,
    )


def play(case: Case, which: str, rewind: bool = True) -> list[Seen]:
    """Play the whole script. With `rewind`, probe every tick, and run it again from a snapshot."""
    node = evaluator(case, which)
    states: list[bytes] = [node.fingerprint()]
    seen = []
    for step in case.steps:
        for collection, rows in step.rows:
            node.insert(collection, rows)
        if step.resend:
            node.resend()
        snapshot = node.snapshot()
        state = node.fingerprint()
        one = _tick(node, case, step, states, probe=rewind)
        if rewind:
            node.restore(snapshot)
            assert node.fingerprint() == state, "a restored state has another fingerprint"
            two = _tick(node, case, step, states, probe=True)
            assert alike(two) == alike(one), "a tick from a snapshot differs"
            one = replace(one, same_as=min(one.same_as, two.same_as))
        if not any(other.failed for other in (*seen, one)):
            one = replace(one, fired=node.fired())
        seen.append(one)
        if one.failed:
            node.set_arrivals([])
        elif step.loopback:
            for peer, frame in one.frames:
                if peer == NODE:
                    received = node.receive(frame)
                    assert not received.refused, received
    return seen


def _tick(node: Evaluator, case: Case, step: Step, states: list[bytes], *, probe: bool) -> Seen:
    arrivals = node.arrivals()
    before = node.fingerprint()
    if probe:
        probed = node.probe(step.now, arrivals) is not None
        assert node.fingerprint() == before, "a probe changed the state"
    tick: Tick | None = None
    try:
        tick = node.tick(step.now)
    except TickFailed:
        assert node.fingerprint() == before, "a failed tick changed the state"
        assert node.arrivals() == arrivals, "a failed tick took its arrivals"
    assert not probe or probed == (tick is None), "a probe did not foresee how the tick ends"
    contents = {c.name: node.contents(c.name) for c in case.program.collections}
    frames = node.frames()
    state = node.fingerprint()
    if state not in states:
        states.append(state)
    return Seen(tick is None, tick, contents, frames, node.arrivals(), states.index(state))


def alike(seen: Seen) -> object:
    """Return a value in a form that tells 1, 1.0 and True apart."""
    tick = None
    if seen.tick is not None:
        tick = {name: getattr(seen.tick, name) for name in Tick.__dataclass_fields__}
    return _tagged(
        {
            "failed": seen.failed,
            "tick": tick,
            "contents": seen.contents,
            "frames": seen.frames,
            "arrivals": seen.arrivals,
            "same_as": seen.same_as,
            "fired": seen.fired,
        }
    )


def _tagged(value: Any) -> Any:
    if isinstance(value, dict):
        return {name: _tagged(part) for name, part in value.items()}
    if isinstance(value, list):
        return [_tagged(part) for part in value]
    if isinstance(value, tuple):
        return tuple(map(_tagged, value))
    return order_key(value)


def difference(one: list[Seen], two: list[Seen]) -> str:
    """Return the first difference between two plays of a case, or "" if there is none."""
    for number, (a, b) in enumerate(zip(one, two, strict=True), 1):
        left, right = alike(a), alike(b)
        if left == right:
            continue
        assert isinstance(left, dict) and isinstance(right, dict)
        lines = [f"tick {number} differs"]
        for name in left:
            if left[name] == right[name]:
                continue
            x, y = getattr(a, name), getattr(b, name)
            if name == "contents":
                for c in x:
                    if x[c] != y[c]:
                        lines += [f"  {c}:", f"    {x[c]!r}", f"    {y[c]!r}"]
            else:
                lines += [f"  {name}:", f"    {x!r}", f"    {y!r}"]
        return "\n".join(lines)
    return ""


def permuted(case: Case, seed: int) -> Case:
    """Return the same program in another order: collections, rules, facts, rows and literals."""
    rng = random.Random(seed)

    def shuffled(items: tuple[Any, ...]) -> tuple[Any, ...]:
        return tuple(rng.sample(items, len(items)))

    program = case.program
    rules = tuple(
        # random() depends on the rows of the body in the order of the text
        rule if has_random(rule) else replace(rule, body=shuffled(rule.body))
        for rule in program.rules
    )
    facts = tuple(replace(fact, rows=shuffled(fact.rows)) for fact in program.facts)
    steps = tuple(
        replace(
            step,
            rows=shuffled(tuple((name, shuffled(rows)) for name, rows in step.rows)),
        )
        for step in case.steps
    )
    return replace(
        case,
        program=replace(
            program,
            collections=shuffled(program.collections),
            rules=shuffled(rules),
            facts=shuffled(facts),
        ),
        steps=steps,
    )
