"""Puts a mistake into the compiled rules of a service, and says which promises a run breaks."""

from contextlib import suppress
from dataclasses import replace
from functools import cache

from bloomish import RequestFailed, ir
from bloomish.ir.walk import variables_of
from bloomish.runtime.simulation.random.fault_rates import FaultRates
from bloomish.runtime.simulation.random.simulate_decorator import SimulatedRun
from bloomish.runtime.simulation.services.service_simulation import ServiceWorld
from bloomish.runtime.simulation.world.fault_schedule import SECOND, parse_schedule
from bloomish.runtime.simulation.world.virtual_network import VirtualNetwork


def broken_promises(cluster, faults, story):
    world = ServiceWorld(cluster, planned=parse_schedule(faults, cluster.nodes))
    run = SimulatedRun(world, 0)
    run.go(1.0)
    with suppress(RequestFailed):
        story(run)
    run.quiet()
    world.verdicts()
    return {one.kind.removesuffix(":") for one in world.violations}


def until(run, holds):
    """Let time pass, and stop in the moment in which something holds."""
    end = run.world.now + 10 * SECOND
    while not holds():
        assert run.world.now < end
        run.world.run(ticks=1)


def cut(run, links, seconds):
    """Cut some links from now on, such as `oneway a>b`.  This ends all other faults of links."""
    now = run.world.now / SECOND
    faults = parse_schedule(f"{links} {now}-{now + seconds}", run.nodes)
    run.world.network = VirtualNetwork(0, FaultRates(), faults)


def with_programs(cluster, change):
    """Return a cluster in which each program is changed."""

    @cache
    def changed(node):
        made = change(program := cluster.member(node).program)
        has_changed = made != program
        assert has_changed, "the protocol has changed: state the mistake anew"
        return made

    first = {id(one.program): one.node for one in reversed(cluster.members)}
    members = (replace(one, program=changed(first[id(one.program)])) for one in cluster.members)
    return replace(cluster, members=tuple(members))


# Each mistake is a function from a cluster to a cluster.


def changed(head, change, reading=""):
    """Change the rules for a collection that read another one.  `change` may return None."""

    def is_meant(rule):
        read = [one.collection for one in rule.body if isinstance(one, ir.Atom)]
        return rule.head == f"serving.{head}" and any(name.endswith(reading) for name in read)

    def apply(program):
        rules = (change(rule) if is_meant(rule) else rule for rule in program.rules)
        return replace(program, rules=tuple(filter(None, rules)))

    return lambda cluster: with_programs(cluster, apply)


def without_rule(head, reading=""):
    return changed(head, lambda rule: None, reading)


def without(head, unwanted):
    return changed(head, lambda r: replace(r, body=tuple(x for x in r.body if not unwanted(x))))


def with_rule(head, op, *body):
    """Add a rule whose head has the arguments of its first literal."""
    rule = ir.Rule("mistake", f"serving.{head}", body[0].args, op, body)
    return lambda cluster: with_programs(cluster, lambda p: replace(p, rules=(*p.rules, rule)))


def in_memory(table):
    def apply(program):
        collections = (
            replace(one, durable=False) if one.name == f"serving.{table}" else one
            for one in program.collections
        )
        return replace(program, collections=tuple(collections))

    return lambda cluster: with_programs(cluster, apply)


def negation_of(name):
    return lambda x: isinstance(x, ir.Atom) and x.negated and x.collection == f"serving.{name}"


def comparison_of(*names):
    return lambda x: isinstance(x, ir.Condition) and variables_of(x) == set(names)
