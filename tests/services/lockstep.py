"""Runs composed services on a simulated replica, and compares each answer with one machine.

python -m tests.services.lockstep 0 5000       the services of these seeds; every tenth has groups

To plan the protocol takes longer than to judge a service, so one replica runs several of them.  No
prover is asked.  Chance decides which operations are free, which is right if a service then gets
its calls one after the other.  A service without free operations gets them in bursts.  A
service with copied tables gets them from one session, which sees its own writes at once.
"""

import gc
import itertools
import random
import sys
import traceback
from collections import Counter
from contextlib import suppress
from dataclasses import astuple, replace
from unittest.mock import DEFAULT, patch

from bloomish import Failed, Refused, compile, ir
from bloomish.analysis.services.compiler import partition_groups as groups_compiler
from bloomish.analysis.services.compiler import replication_protocol_binding
from bloomish.analysis.services.compiler import service_compiler as service_compiler
from bloomish.ir.json_documents import has_json, is_document
from bloomish.ir.python_references import Externals
from bloomish.ir.value_order import order_key
from bloomish.lattices.values import ValueTypeError
from bloomish.notation.elaborate import Compiled
from bloomish.runtime.client.service.call_results import Ok
from bloomish.runtime.simulation.services import clients as clients_module
from bloomish.runtime.simulation.services.partition_log_merging import UNFINISHED
from bloomish.runtime.simulation.services.reference_machine import MachineCall
from bloomish.runtime.simulation.services.service_simulation import ServiceWorld
from bloomish.runtime.simulation.world.fault_schedule import SECOND
from bloomish.runtime.simulation.world.simulated_cluster import ClusterMember, SimulatedCluster
from tests.services import grammar
from tests.services.composed_services import NAMED_KEYS, generated
from tests.services.random_services import machine_of

TOGETHER, ROUNDS, BURST = 40, 6, 2
KINDS = {8: "columns", 9: "groups"}
"""The kind of a service, by the last digit of its seed."""
NAMES = {}
exec(grammar.HEAD, NAMES)
VALUES = [eval(text, NAMES) for some in grammar.CONSTANTS.values() for text in some]
DOCUMENTS = [*filter(is_document, VALUES)]
_FITTING = {}


class Disagreement(AssertionError):
    """A replica has done what one machine would not."""


def some_call(machine, name, chance, texts=()):
    """Return a call whose arguments are constants of the grammar, or these texts."""
    choices = (
        texts if texts and one == ir.Plain("str") else _constants(machine, one)
        for one in machine.schemas[name].types
    )
    return MachineCall(name, tuple(map(chance.choice, choices)))


def _constants(machine, type_):
    if type_ not in _FITTING:
        conform, found = machine.values.conform(type_), []
        others = [value for value in VALUES if not is_document(value)]
        for value in [*DOCUMENTS, None] if has_json(type_) else others:
            with suppress(ValueTypeError):
                found.append(conform(value))
        is_any = getattr(type_, "name", "") == "Any"
        _FITTING[type_] = [eval(one) for one in grammar.CONSTANTS["Any"]] if is_any else found
    return _FITTING[type_]


def as_sent(value):
    """Return a value as a client gets it.  In a column of `Any`, a set is a sorted tuple."""
    items = sorted(value, key=order_key) if isinstance(value, frozenset) else value
    return tuple(map(as_sent, items)) if isinstance(items, (tuple, list)) else value


class Judged:
    """One service, with the state that it has on one machine."""

    def __init__(self, seed, kind):
        self.seed, self.kind, self.chance = seed, kind, random.Random(f"lockstep/{seed}")
        self.text, cls = generated(seed, kind)
        self.compiled, self.machine = compile(cls), machine_of(cls)
        self.state, self.counts = self.machine.first, Counter(services=1)
        operations = self.machine.operations
        self.writers = [name for name, one in operations.items() if one.kind == "operation"]
        self.queries = [name for name in operations if name not in self.writers]
        for name in self.queries:  # the pages together must be the whole answer
            operations[name] = replace(operations[name], first=operations[name].first and 10**6)
        self.partition = self.compiled.program.service.partition
        has_named_keys = self.partition and self.partition.place == "prefix"
        self.texts = [*map(eval, NAMED_KEYS)] if has_named_keys else []
        self.session = f"session {seed}" if self.machine.copied else None
        may_be_free = (
            not (kind or self.compiled.program.service.stale) and self.chance.random() < 0.5
        )
        self.free = {one for one in self.writers if may_be_free and self.chance.random() < 0.7}

    def story(self):
        """Yield the calls to make at once, each with its options.  Receive them, and the state."""
        for _ in range(ROUNDS):
            calls = [self.call(self.writers) for _ in range(BURST)]
            for burst in [[one] for one in calls] if self.free or self.session else [calls]:
                self.explain(*(yield [(one, {}) for one in burst]))
            for name in self.queries:
                yield from self.pages(self.call([name]))

    def call(self, names):
        """Return a call, and rather one that has an effect or an answer, or breaks an invariant."""
        for _ in range(3):
            call = some_call(self.machine, self.chance.choice(names), self.chance, self.texts)
            outcome = self.machine.run(self.state, replace(call, id="a try"))
            if outcome.rows or outcome.state != self.state or "invariant" in outcome.reason:
                break
        return call

    def pages(self, call):
        rows, options = [], {}
        for _ in range(200):
            (made,), stored = yield [(call, options)]
            if not isinstance(made.outcome, Ok):
                return self.explain([made], stored)
            rows += made.outcome.rows
            if not made.outcome.cursor:
                made.outcome = made.outcome._replace(rows=rows)
                made.exchange.call = call
                return self.explain([made], stored)
            options = {"cursor": made.outcome.cursor}
            self.counts["later pages"] += 1
        raise self.disagreement(f"the pages of {call} do not end")

    def explain(self, made, stored):
        """Require that some order of the calls gives their answers, and the stored rows."""
        problems = []
        for order in itertools.permutations(made):
            state = self.state
            for one in order:
                outcome = self.machine.run(state, one.exchange.call)
                if not self.agrees(one, outcome):
                    problems.append(f"{one.exchange.call} gives {one.outcome!r}, not {outcome}")
                    break
                state = state if isinstance(one.outcome, Failed) else outcome.state
            else:
                if state == stored:
                    self.counts.update(_word(one.outcome) for one in made)
                    free = (one for one in made if one.exchange.call.operation in self.free)
                    self.counts["early answers"] += sum(bool(one.exchange.sight) for one in free)
                    self.counts["changes"] += stored != self.state
                    self.state = stored
                    return
                calls = ", ".join(str(one.exchange.call) for one in order)
                problems.append(f"after {calls} it stores\n  {stored}, not\n  {state}")
        raise self.disagreement("\n".join(problems))

    def agrees(self, made, outcome):
        match made.outcome:
            case Failed():
                return outcome.kind == "failed" or outcome.may_fail
            case Refused(reason=reason, status=status):
                return (outcome.kind, outcome.reason, outcome.status) == ("refused", reason, status)
            case Ok(rows=rows) if outcome.kind == "ok":
                schema = self.machine.schemas.get(f"{made.exchange.call.operation}.answer")
                got = as_sent([schema.row(row) for row in rows])
                return order_key(got) == order_key(as_sent(outcome.rows))
        return False

    def disagreement(self, what):
        command = f"python -m tests.services.composed_services {self.seed} {self.kind}"
        return Disagreement(f"{command}\nwith {self.state}\n{what}\n{self.text}")


def _word(outcome):
    if isinstance(outcome, Ok):
        return "answers with rows" if outcome.rows else "other successes"
    return type(outcome).__name__.lower()


def _together(services):
    """Return one service that has all declarations and rules of these."""
    programs = [one.compiled.program for one in services]

    def joined(wholes, *names):
        return {name: tuple(x for one in wholes for x in getattr(one, name)) for name in names}

    fields = ("operations", "counters", "stale", "survives_restart", "feed", "copied")
    declared = joined([one.service for one in programs], *fields)
    service = replace(programs[0].service, **declared, feed_hours=24.0)
    python = {
        name: tuple({one.name: one for one in some}.values())
        for name, some in joined(programs, "functions", "lattices").items()
    }
    parts = joined(programs, "collections", "rules", "facts")
    externals = [one.compiled.externals for one in services]
    functions = {name: f for one in externals for name, f in one.functions.items()}
    lattices = {name: cls for one in externals for name, cls in one.lattices.items()}
    program = replace(programs[0], **parts, **python, service=service)
    return Compiled(program, Externals(functions, lattices))


@patch.multiple(service_compiler, add_edits=DEFAULT)  # no call of this test needs these
@patch.multiple(groups_compiler, add_edits=DEFAULT, keep_parents=DEFAULT)
@patch.multiple(replication_protocol_binding, add_snapshots=DEFAULT)
@patch.multiple(clients_module, CallGenerator=DEFAULT)
def _world(services, **_):
    source = _together(services)
    if source.program.service.partition:
        roles = groups_compiler.compile_groups(source, "group")
    else:
        free = {name for one in services for name in one.free}
        roles = {"replica": service_compiler.compile_service(source, free, "replica")}
    members = [ClusterMember(f"{r}-0", one.program, one.externals) for r, one in roles.items()]
    rosters = {role: (f"{role}-0",) for role in roles}
    return ServiceWorld(SimulatedCluster("composed", tuple(members), rosters))


def _is_busy(world, has_copies):
    """Return whether a call is under way.  The next call must not wait for the copies."""
    (clients,), nodes = world.services, world.cluster.nodes
    if has_copies:
        unfinished = (clients.replicas.rows(node, name) for node in nodes for name in UNFINISHED)
        return clients.unfinished_call() or any(unfinished)
    return clients.unfinished_call() or clients.replicas.unsettled_reason(0)


def _stored(world, machine):
    """Return the state of one service.  Group 0 has the original of a copied table."""
    nodes = world.cluster.nodes
    holders = {one: nodes[:1] if one in machine.copied else nodes for one in machine.first.tables}
    return machine.state(
        {one: [row for node in holders[one] for row in world.rows(node, one)] for one in holders}
    )


def run_together(services):
    """Judge services on one replica, or one for each group.  Return their disagreements."""
    world, found = _world(services), []
    (clients,), nodes = world.services, world.cluster.nodes
    world.run(SECOND)
    stories = {one: one.story() for one in services}
    asked = {one: next(story) for one, story in stories.items()}
    while asked:
        made = {
            one: [clients.repeat(one.session, nodes[0], call, {**named}) for call, named in calls]
            for one, calls in asked.items()
        }
        while _is_busy(world, any(one.session for one in services)):
            assert world.now < 1000 * SECOND and not world.violations, world.violations
            world.run(world.now + SECOND // 100)
        world.run(world.now + SECOND // 20)  # an answer may come before the last write
        asked = {}
        for one, ended in made.items():
            try:
                with suppress(StopIteration):
                    asked[one] = stories[one].send((ended, _stored(world, one.machine)))
            except Disagreement as disagreement:
                found.append(disagreement)
    return found


def judge(seeds, kind=""):
    """Return the disagreements of some services, and what their calls have shown."""
    services = [Judged(seed, kind) for seed in seeds]

    def sort(one):
        # One old violation would send the calls of all services through the log.
        columns = (c for table in one.compiled.program.collections for c in table.columns)
        key = next((c.type for c in columns if c.name == "k"), None)
        split = one.partition and astuple(one.partition)  # its `repr` leaves fields out
        return repr(key), repr(split), bool(one.machine.violated_invariants(one.state))

    found = []
    for _, alike in itertools.groupby(sorted(services, key=sort), sort):
        while some := [*itertools.islice(alike, TOGETHER)]:
            try:
                found += run_together(some)
            except Exception as error:  # a fault of the compiler names no service
                if len(some) == 1:
                    found.append(some[0].disagreement(traceback.format_exc(limit=-4)))
                    continue
                halves = [[one.seed for one in some[half::2]] for half in (0, 1)]
                found += [one for half in halves for one in judge(half, kind)[0]] or [error]
    return found, sum((one.counts for one in services), Counter())


def main(first, end):
    gc.set_threshold(1_000_000)  # plans are many objects, and no garbage
    counts, disagreements = Counter(), 0
    for start in range(first, end, 200):
        seeds = range(start, min(start + 200, end))
        for kind in ("", *KINDS.values()):
            found, more = judge([seed for seed in seeds if KINDS.get(seed % 10, "") == kind], kind)
            counts, disagreements = counts + more, disagreements + len(found)
            print(*found, sep="\n", end="", flush=True)
        print(f"{disagreements} disagree; {dict(counts)}", flush=True)
    return int(bool(disagreements) or not counts)


if __name__ == "__main__":
    sys.exit(main(*map(int, sys.argv[1:])))
