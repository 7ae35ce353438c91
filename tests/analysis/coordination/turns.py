"""Applies commands of a log in turns and one by one, and compares what comes out."""

import random
from collections import Counter
from collections.abc import Sequence
from dataclasses import dataclass, replace

from bloomish import ir
from bloomish.analysis.check_pipeline import Checkable
from bloomish.analysis.coordinate import as_deployment, coordinate
from bloomish.analysis.coordination.editing.program_editing import role_of, row_label
from bloomish.ir.python_references import Externals
from bloomish.runtime.evaluate.evaluator import Row, TickFailed
from bloomish.runtime.evaluate.native_evaluator import NativeEvaluator
from bloomish.runtime.node.recovery.failed_tick import TickRecovery
from bloomish.runtime.node.replica.log_discovery import skip_inputs
from tests.analysis.coordination.sample import as_copies
from tests.analysis.mutants import some_value

NODE = "node-0"
PATH = "order"
VOICE = "voice_"
TOUCHED = f"{PATH}.touched"


ANYTHING = (0, 1, "a", None, ())
"""Values for columns that take any."""


@dataclass(frozen=True)
class Ordered:
    """A role with an inserted log, which one node keeps."""

    program: ir.Program
    externals: Externals
    entries: dict[str, ir.Collection]
    """The commands that may share a tick: their labels, and the collections whose rows they are."""
    rosters: dict[str, tuple[str, ...]]


@dataclass(frozen=True)
class Result:
    """What commands have left behind: tables, events, and messages."""

    ticks: int
    failures: int
    """Ticks in which commands failed and were skipped."""
    tables: dict[str, list[Row]]
    events: Counter[tuple[str, Row]]
    sent: Counter[tuple[str, str, Row]]


class NeverAtRest(Exception):
    """The program goes on without any message."""


def ordered(target: Checkable) -> list[Ordered]:
    """Return the roles of a target that get a log, if their commands may share ticks.

    If the target still needs coordination then, its results depend on chance anyway.
    """
    made = coordinate(as_copies(target, 2), log="sequencer")
    if any(verdict.word == "needs coordination" for verdict in made.after.verdicts):
        return []
    deployed = made.deployed
    before = as_deployment(target, 2)
    rosters = {role.name: (NODE,) for role in deployed.deployment.roles}
    found = []
    for role in deployed.deployment.roles:
        program = role.program
        labels = {
            part.test.right.value
            for rule in program.rules
            if rule.head == TOUCHED
            for part in rule.body
            if isinstance(part, ir.Condition)
            and isinstance(part.test, ir.Binary)
            and isinstance(part.test.right, ir.Const)
        }
        entries = {
            str(label): collection
            for collection in role_of(before, role.name).program.collections
            for label in labels
            if row_label(collection) == str(label).removesuffix("@")
        }
        if entries:
            found.append(Ordered(program, deployed.externals[role.name], entries, rosters))
    return found


def one_by_one(role: Ordered) -> Ordered:
    """Return the role without the rules that let commands share ticks."""
    rules = tuple(rule for rule in role.program.rules if rule.head != TOUCHED)
    return replace(role, program=replace(role.program, rules=rules))


def commands(role: Ordered, rng: random.Random, count: int) -> list[Row]:
    """Return random commands."""
    found = []
    for _ in range(count):
        label = rng.choice(sorted(role.entries))
        entry = role.entries[label]
        columns = entry.columns[1:] if entry.kind == "channel" else entry.columns
        row = tuple(_value(column.type, rng) for column in columns)
        found.append((label, *row, (NODE,)) if label.endswith("@") else (label, *row))
    return found


def _value(type_: ir.Type, rng: random.Random) -> object:
    if isinstance(type_, ir.TupleOf):
        return tuple(_value(item, rng) for item in type_.items)
    if isinstance(type_, ir.Lattice) and type_.name == "SetUnion":
        return frozenset(_value(type_.args[0], rng) for _ in range(rng.randrange(3)))
    return rng.choice(ANYTHING) if type_ == ir.Plain("Any") else some_value(type_, rng)


def applied(role: Ordered, given: Sequence[Row]) -> Result:
    """Return what the commands leave behind if all arrive at once."""
    node = NativeEvaluator(role.program, role.externals, node=NODE, rosters=role.rosters)
    node.tick()
    rows = [(NODE, "session", number, 0, command) for number, command in enumerate(given)]
    channel = next(c.name for c in role.program.collections if c.name.endswith("submission"))
    node.insert(channel, rows)
    events: Counter[tuple[str, Row]] = Counter()
    sent: Counter[tuple[str, str, Row]] = Counter()
    skips = skip_inputs(role.program)
    ticks = failures = 0
    while True:
        ticks += 1
        try:
            tick = node.tick()
        except TickFailed as failure:
            failures += 1
            tick = TickRecovery(node, skips).recover(failure, 0.0, ticks).tick
        events.update((name, row) for name, rows in tick.events.items() for row in rows)
        sent.update(one for one in node.sends() if not one[1].startswith((PATH, VOICE)))
        if not tick.again:
            break
        if ticks > 50 * len(given) + 50:
            raise NeverAtRest
    tables = {
        c.name: node.contents(c.name)
        for c in role.program.collections
        if c.kind == "table" and not c.name.startswith((f"{PATH}.", VOICE))
    }
    # One voice numbers the ticks, so only the rows in its outbox can be compared.
    for outbox in role.program.collections:
        if outbox.name.startswith(VOICE) and outbox.name.endswith(".outbox"):
            messages = node.contents(outbox.name)
            sent.update((to, outbox.name, row) for to, _, rows in messages for row in rows)
    return Result(ticks, failures, tables, events, sent)
