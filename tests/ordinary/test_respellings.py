"""The kinds of mechanism follow from what a program means, and not from how it is spelled."""

from dataclasses import replace
from functools import cache

import pytest

from bloomish import ir
from bloomish.analysis.check_pipeline import as_deployment
from bloomish.analysis.coordinate import coordinate_deployment, make_request
from bloomish.ir.collection_renaming import prefix_names
from bloomish.ir.expression_rewriting import with_renamed_reads
from tests.ordinary.composition import feature
from tests.ordinary.test_batches import NAMES

FREE = ("delivery", "rewrite")
"""These only change the declaration of a channel or a view."""
IN_A_CYCLE = pytest.mark.xfail(
    reason="which rule of a cycle is blamed depends on their order, and so may add a queue",
    strict=True,
)


def reversed_rules(program):
    rules = (replace(rule, body=rule.body[::-1]) for rule in program.rules[::-1])
    return replace(program, rules=tuple(rules), collections=program.collections[::-1])


def renamed(program):
    return prefix_names(program, "zone")


def through_views(program):
    """Let each rule read a copy of its channels, apart from the rules that refuse a row."""
    read = {one.collection for rule in program.rules for one in rule.body if type(one) is ir.Atom}
    refusing = {name.rpartition(".")[0] for name in (rule.head for rule in program.rules)}
    views, copies, names = [], [], {}
    for channel in program.collections:
        is_plain = not any(isinstance(column.type, ir.Lattice) for column in channel.columns)
        if channel.kind == "channel" and is_plain and channel.name in read - refusing:
            name = names[channel.name] = f"seen_{len(names)}"
            row = tuple(ir.Var(column.name) for column in channel.columns)
            columns = (replace(column, key=False) for column in channel.columns)
            views.append(ir.Collection(name, "scratch", tuple(columns)))
            copies.append(ir.Rule(f"{name}_1", name, row, "<=", (ir.Atom(channel.name, row),)))
    rules = (with_renamed_reads(rule, names) for rule in program.rules)
    return replace(program, collections=(*program.collections, *views), rules=(*rules, *copies))


@cache
def mechanisms(name, respell=None):
    deployed = as_deployment(feature(name).cluster)
    if respell:
        roles = (replace(one, program=respell(one.program)) for one in deployed.deployment.roles)
        deployed = replace(deployed, deployment=replace(deployed.deployment, roles=tuple(roles)))
    made = coordinate_deployment(deployed, make_request("", "paxos", 1))
    kinds = {(one.mechanism, one.role) for one in made.plan.insertions}
    return made.status, {kind for kind in kinds if kind[0] not in FREE}


@pytest.mark.slow
@pytest.mark.sample("first.doors", "fifth.buoys")
@pytest.mark.parametrize(
    "name", [pytest.param(name, marks=[IN_A_CYCLE] * (name == "fifth.buoys")) for name in NAMES]
)
def test_a_respelled_program_gets_the_same_mechanisms(name):
    ways = (reversed_rules, renamed, through_views)
    found = {respell.__name__: mechanisms(name, respell) for respell in ways}
    assert found == dict.fromkeys(found, mechanisms(name))
