"""Runs a partitioned service in the simulator, with clients that retry at any node."""

import random
from dataclasses import replace
from functools import cache

from bloomish import Cluster, compile
from bloomish.programs.protocols.sharding import shard_of
from bloomish.runtime.client.collection_info import CollectionInfo
from bloomish.runtime.client.errors import RequestFailed
from bloomish.runtime.client.service.call_encoding import CallAttempts, Signature
from bloomish.runtime.client.service.session_tokens import NEW
from bloomish.runtime.simulation.random.fault_rates import FaultRates
from bloomish.runtime.simulation.world.fault_schedule import SECOND, LinkFault, parse_schedule
from bloomish.runtime.simulation.world.simulated_cluster import cluster_of_target
from bloomish.runtime.simulation.world.virtual_network import VirtualNetwork
from bloomish.runtime.simulation.world.world import World
from bloomish.targets.program_loading import Target
from bloomish.targets.target_spec import TargetSpec

STEP = SECOND // 100
ATTEMPT = 2 * SECOND
"""After this time without a reply, a client tries another node."""
SUBMITTED = "serving.submitted_call"


@cache
def cluster_of(service, replicas):
    cluster = Cluster(s=service * replicas).compile()
    return cluster_of_target(Target(TargetSpec("s"), (compile(service),), cluster))


def keys_in(group, groups, count=1):
    """Return names whose rows are in a group."""
    names = (f"k{number}" for number in range(1000))
    return [name for name in names if shard_of(name, groups) == group][:count]


class Call:
    """`outcome` is None, an `Ok`, or the error that a client would raise."""

    def __init__(self, attempts, node, begun):
        self.attempts, self.node, self.begun = attempts, node, begun
        self.request = self.outcome = self.ended = None
        self.again = begun


class Run:
    def __init__(self, service, replicas=1, faults="", seed=0, rates=None, change=None):
        cluster = cluster_of(service, replicas)
        cluster = change(cluster) if change else cluster
        planned = parse_schedule(faults, cluster.nodes) if faults else ()
        self.seed, self.rates = seed, rates or FaultRates()
        self.world = World(cluster, seed, self.rates, planned)
        self.nodes, self.chance = cluster.nodes, random.Random(seed)
        self.collections = {
            one.name: CollectionInfo(one.kind, tuple(replace(c, key=False) for c in one.columns))
            for one in cluster.members[0].program.collections
        }
        self.open, self.replies, self.read, self.numbers = [], {}, {}, iter(range(10**9))

    def call(self, name, *values, at=None, key=None, session=NEW):
        signature = Signature(name, self.collections)
        arguments = signature.canonical_arguments(values, {})
        id_ = (
            ""
            if signature.is_query
            else signature.call_id(key or str(next(self.numbers)), arguments)
        )
        attempts = CallAttempts(signature, arguments, session, id_, key is not None)
        self.open.append(Call(attempts, at or self.chance.choice(self.nodes), self.world.now))
        return self.open[-1]

    def ask(self, name, *values, **options):
        """Return the rows of an answer as tuples, or raise what a client would."""
        (outcome,) = self.finish(self.call(name, *values, **options))
        if isinstance(outcome, Exception):
            raise outcome
        return [tuple(row) for row in outcome.rows]

    def finish(self, *calls, seconds=20):
        self.go(seconds, lambda: all(one.outcome is not None for one in calls))
        assert all(one.outcome is not None for one in calls), "a call hangs"
        return [one.outcome for one in calls]

    def go(self, seconds, done=lambda: False):
        end = self.world.now + round(seconds * SECOND)
        while self.world.now < end and not done():
            self._step()
        assert not self.world.violations

    def submit(self, name, *values, at, **options):
        """Make a call, and stop in the tick in which it has passed its probe."""
        call = self.call(name, *values, at=at, **options)
        self._send_requests()
        end = self.world.now + ATTEMPT
        while (call.attempts.id or call.request) not in dict(self.world.rows(at, SUBMITTED)):
            assert self.world.now < end, "the call does not get into the log"
            self.world.run(ticks=1)
        return call

    def cut_off(self, *roles):
        """Let no message pass between some groups and the others, and end all other such faults."""
        inside = tuple(node for node in self.nodes if node.rpartition("-")[0] in roles)
        outside = tuple(node for node in self.nodes if node not in inside)
        cut = LinkFault("partition", inside, outside, self.world.now, 10**6 * SECOND)
        self.world.network = VirtualNetwork(self.seed, self.rates, (cut,))

    def rows(self, table, replica=0):
        """Return the rows of all groups."""
        nodes = (node for node in self.nodes if node.endswith(f"-{replica}"))
        return sorted(row for node in nodes for row in self.world.rows(node, table))

    def _send_requests(self):
        world = self.world
        for call in self.open:
            if world.now >= call.again:
                if call.request is not None:
                    call.attempts.record_no_reply()
                    call.node = self.chance.choice(self.nodes)
                call.request, call.again = f"r{next(self.numbers)}", world.now + ATTEMPT
                row = tuple(call.attempts.row(call.request))
                world.insert(call.node, call.attempts.signature.name, [row])

    def _step(self):
        world = self.world
        self._send_requests()
        world.run(world.now + STEP)
        for node in self.nodes:
            rows = world.outputs(node, "serving.reply")
            self.replies |= {row[0]: row for row in rows[self.read.get(node, 0) :]}
            self.read[node] = len(rows)
        for call in self.open:
            if (reply := self.replies.pop(call.request, None)) is not None:
                try:
                    call.outcome = call.attempts.answer(reply)
                except RequestFailed as error:
                    call.outcome = error
                call.request, call.again, call.ended = None, world.now + 10 * STEP, world.now
        self.open = [call for call in self.open if call.outcome is None]
