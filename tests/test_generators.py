"""Lists the features of the language that no generator of services, or of programs, uses.

Most faults lie where two features meet, and only a generator tries many such places.  A new node,
operator, aggregate or type counts as a feature at once, so it must join a generator or these lists.
"""

import dataclasses
import typing
from contextlib import suppress

import pytest

from bloomish import ProgramError, compile, ir
from bloomish.checks.partitioning import Partitioning
from bloomish.ir.aggregates import AGGREGATES
from bloomish.ir.scalars import BY_NAME
from bloomish.ir.service_structure import Written
from bloomish.lattices.builtin_lattice_types import ARITY
from tests.analysis.proofs.generator import near_miss
from tests.runtime.evaluate.randomprograms import case
from tests.services.composed_services import generated
from tests.services.random_services import service

UNUSED_BY_PROGRAMS = """
    / Antichain Default Enum GCounter Json List Literal ORSet Optional PNCounter Pair Renamed UUID
    When bytes date datetime eventually record timedelta unary:- |
"""


def _words(cls, field):
    return typing.get_args(typing.get_type_hints(cls)[field])


NODES = {one.__name__ for one in typing.get_args(ir.Expr | ir.Literal)}
SHARED = {
    *NODES,
    *_words(ir.Binary, "op"),
    *(f"unary:{one}" for one in _words(ir.Unary, "op")),
    *(f"{one}()" for one in AGGREGATES),
    *"index(per) notin facts <+ <- <+- table scratch const invariant Default Renamed".split(),
    *"int float str bytes bool Address Any Json Optional List Enum Literal tuple record".split(),
    *BY_NAME,
    *ARITY,
    "own-lattice",
}
OF_PROGRAMS = {
    "Here",
    "TickNumber",
    "Random",
    "<~",
    "durable",
    "fifo",
    *{*typing.get_args(ir.Kind)} - SHARED,
}
OF_SERVICES = {
    *_words(ir.Operation, "kind"),
    *"set cascade position late ordered first counter escrow partition time_limit".split(),
    *"caller stale survives_restart change_feed secret first(several) refuse(status)".split(),
    *"partition(anywhere) partition(prefix) copied reference(copied)".split(),
    *"every_call or_refuse offline(call) offline(class)".split(),
    *"split(later-key) split(beside-id)".split(),
    *"limits(seconds) limits(attempts) limits(concurrency)".split(),
}


def features(node):
    """Yield the features of a program, or of any part of one."""
    if isinstance(node, tuple):
        for part in node:
            yield from features(part)
    elif dataclasses.is_dataclass(node) and not isinstance(node, ir.Span):
        yield type(node).__name__
        yield from (name for name, is_used in _own(node).items() if is_used)
        for field in dataclasses.fields(node):
            yield from features(getattr(node, field.name))


def _own(node):
    match node:
        case ir.Binary(op):
            return {op: True}
        case ir.Rule(op=op, sets=sets, origin=origin):
            return {
                op: True,
                "set": sets,
                "refuse(status)": node.status,
                "cascade": origin == "cascade",
                "secret": origin == "secret",
                "every_call": origin == "every_call",
                "or_refuse": origin == "or_refuse",
            }
        case ir.Method(name):
            return {"position": name == "enumerated"}
        case ir.Unary(op):
            return {f"unary:{op}": True}
        case ir.Aggregate(name, _, by):
            return {f"{name}()": True, "index(per)": name == "index" and by}
        case ir.Atom(negated=negated):
            return {"notin": negated}
        case ir.Facts():
            return {"facts": True}
        case ir.Collection(kind=kind, durable=durable, fifo=fifo, was=was):
            return {kind: True, "durable": durable, "fifo": fifo, "Renamed": was}
        case ir.Column(default=default, was=was):
            return {"Default": default, "Renamed": was}
        case ir.Plain(name, choices=choices, members=members):
            return {name: True, "Enum": members, "Literal": choices and not members}
        case ir.TupleOf(record=record):
            return {"record" if record else "tuple": True}
        case ir.Lattice(name):
            return {name: True, "own-lattice": name not in ARITY}
        case ir.Operation(kind=kind, late=late, ordered=ordered, first=first):
            limits = {
                f"limits({n})": getattr(node, n) for n in ("seconds", "attempts", "concurrency")
            }
            limits |= {
                "caller": node.has_caller,
                "first(several)": node.then,
                "offline(call)": node.offline,
            }
            return {kind: True, "late": late, "ordered": ordered, "first": first, **limits}
        case ir.Counter(escrow=escrow):
            return {"counter": True, "escrow": escrow}
        case ir.Service(partition=partition, seconds=seconds, stale=stale, feed=feed):
            return {
                "partition": partition,
                "time_limit": seconds,
                "stale": stale,
                "survives_restart": node.survives_restart,
                "change_feed": feed,
                "copied": node.copied,
                "offline(class)": node.offline,
            }
        case ir.Partition(anywhere=anywhere, place=place):
            return {"partition(anywhere)": anywhere, f"partition({place})": True}
        case ir.Program(service=ir.Service(partition=ir.Partition())):
            service = Written(node)
            keys = Partitioning(service)
            later = [table for table, place in keys.split.items() if place]
            return {
                "reference(copied)": keys.parents,
                "split(later-key)": not all(map(service.is_split_beside_key, later)),
                "split(beside-id)": any(map(service.is_split_beside_key, later)),
            }
    return {}


def unused(wanted, programs):
    return sorted(wanted.difference(*map(features, programs)))


@pytest.mark.slow
def test_what_no_generated_service_uses():
    classes = [service(seed, kind) for seed in range(25) for kind in ("", "escrow")]
    classes += [service(seed, "columns") for seed in range(4)]
    classes += [service(0, "refusals"), service(0, "offline"), service(1, "offline")]
    classes += [generated(seed)[1] for seed in (*range(150), 1887)]
    classes += [generated(seed, "groups")[1] for seed in range(10)]
    with_columns = [generated(seed, "columns") for seed in range(12)]
    assert any("= unique(" in text for text, _ in with_columns)
    classes += [cls for _, cls in with_columns]
    wanted = SHARED - OF_PROGRAMS - {"choose()"} | OF_SERVICES  # it becomes `min_` in a service
    missing = unused(wanted, [compile(one).program for one in classes])
    for seed in range(150, 5_000):  # a change of the grammar moves a rare feature to other seeds
        if not missing:
            break
        missing = unused({*missing}, [compile(generated(seed)[1]).program])
    assert missing == []


@pytest.mark.slow
def test_what_no_generated_program_uses():
    programs = [case(seed).program for seed in range(60)]
    for seed in range(60):
        with suppress(ProgramError):
            programs.append(near_miss(seed)[0])
    assert unused(SHARED | OF_PROGRAMS, programs) == UNUSED_BY_PROGRAMS.split()
