"""Whether the nodes of a role are replicas or shards.

*Replicas* get the same rows, and must take them in the same order.  That needs consensus.  *Shards*
get different rows.  Each shard only needs some order of its own, which costs no message.

The rules that send to the role show which case applies.  The nodes are shards if each row that
changes their tables goes to only one node.  Where that is not certain, the role gets a shared log,
which is never wrong.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from itertools import combinations
from typing import Literal as OneOf

from bloomish import ir
from bloomish.analysis.coordination.cut import is_private
from bloomish.analysis.coordination.log.forwarding import forwarded
from bloomish.analysis.coordination.log.senders import roster_of_all
from bloomish.analysis.graph import System, Unit, Use
from bloomish.analysis.inference import Inference
from bloomish.analysis.modes import CONST
from bloomish.analysis.properties.dependencies import Level, variables_at
from bloomish.checks.ephemeral import SOURCES, ephemeral_collections
from bloomish.ir.walk import variables_of


@dataclass(frozen=True, slots=True)
class Layout:
    """Whether the nodes of a role are replicas or shards, and why."""

    kind: OneOf["one node", "shards", "replicas", "replicas and shards"]
    why: str = ""
    sender: str = ""
    """For replicas: the single-node role that sends all rows that change their tables, or ""."""


def layout_of(inference: Inference, role: str, entries: Sequence[str]) -> Layout:
    """Return whether a role's nodes are replicas or shards, judged by the rows of `entries`."""
    system = inference.system
    if system.sizes[role] == 1:
        return Layout("one node")
    arrivals = [entry for entry in entries if system.nodes[entry].kind != "periodic"]
    changing = [entry for entry in arrivals if _changes_tables(system, role, entry)] or arrivals
    if not changing:
        return Layout("replicas", "a timer at any node prompts all of them")
    reach = {entry: _why_several(inference, role, entry, entries) for entry in changing}
    single = ", ".join(entry for entry in changing if not reach[entry])
    several = "; ".join(filter(None, reach.values()))
    if not several:
        return Layout("shards", f"each row of {single} goes to one node")
    if single:
        return Layout("replicas and shards", f"{several}; each row of {single} goes to one node")
    return Layout("replicas", several, _only_sender(system, role, entries, changing))


def _changes_tables(system: System, role: str, entry: str) -> bool:
    reached = system.downstream([entry], lambda unit: unit.role == role and unit.op != "<~")
    return any(system.nodes[one].persisted and not is_private(system, role, one) for one in reached)


def _why_several(inference: Inference, role: str, entry: str, entries: Sequence[str]) -> str:
    """Return why a row of an entry reaches several nodes of a role, or "" if it reaches one."""
    system = inference.system
    if system.nodes[entry].kind == "channel" and entry in system.external:
        return f"{entry} comes from outside, and is meant for all nodes"
    program = system.program(role)
    names = [c.name for c in program.collections if system.id(role, c.name) == entry]
    for unit in system.readers[entry]:
        if (
            unit.role == role
            and unit.head in entries
            and forwarded(program, unit.rule, role, names)
        ):
            return f"{unit.rule.name} forwards {entry} to the other nodes"
    senders = [unit for unit in system.producers[entry] if unit.op == "<~"]
    for unit in senders:
        if roster_of_all(system.program(unit.role), unit.rule, role) is not None:
            return f"{unit.rule.name} sends {entry} to all nodes"
    for unit in (unit for unit in senders if unit.role == role and unit.rule.args[0] == ir.Here()):
        for use in (use for use in unit.positives if use.node not in entries):
            others = [*entries, use.node]
            if system.nodes[use.node].kind == "channel" and (
                why := _why_several(inference, role, use.node, others)
            ):
                return f"{why}, and {unit.rule.name} passes it on to the same node"
    for unit in senders:
        payload = variables_at(unit.rule.args, frozenset(range(1, len(unit.rule.args))))
        if not _is_single(inference, unit, 0, payload, frozenset()):
            return f"{unit.rule.name} may send a row of {entry} to several nodes"
    for first, second in combinations(senders, 2):
        if _send_the_same(inference, first, second):
            return f"{first.rule.name} and {second.rule.name} send the same rows of {entry}"
    return ""


def _is_single(
    inference: Inference, unit: Unit, place: int, given: Iterable[str], above: frozenset[int]
) -> bool:
    """Return whether a rule derives only one value in head column `place` for each trigger row.

    `given` has the variables of the other head columns, which tell the derived rows apart.  `above`
    has the rules that the recursion has already visited.
    """
    if unit.id in above:
        return True
    system, closure = inference.system, inference.known.dependencies.closure
    wanted, known = variables_of(unit.rule.args[place]), closure(unit, given, Level.TICK)
    if isinstance(unit.rule.args[place], ir.Aggregate) or wanted <= known:
        return True
    events = ephemeral_collections(system.program(unit.role))
    for use in (use for use in unit.positives if inference.modes[use.node] is not CONST):
        # A stored row counts as the trigger only if the message is derived from its values.
        # Otherwise the stored row acts as a subscription, and one message may match many of them.
        is_prompt = use.atom.collection in events or known <= closure(
            unit, variables_of(use.atom), Level.TICK
        )
        single = _single_variables(inference, use, known, above | {unit.id}) if is_prompt else ()
        if wanted <= closure(unit, {*known, *single}, Level.TICK):
            return True
    return False


def _single_variables(
    inference: Inference, use: Use, known: frozenset[str], above: frozenset[int]
) -> set[str]:
    """Return the variables of an atom that have one value for each row that has arrived."""
    system, args = inference.system, use.atom.args
    if system.nodes[use.node].kind in SOURCES:
        return {*variables_of(use.atom)}
    fixed = frozenset(
        i for i, arg in enumerate(args) if isinstance(arg, ir.Var) and arg.name in known
    )
    makers = [unit for unit in system.producers[use.node] if unit.op != "<-"]
    single = (
        place
        for place in range(len(args))
        if all(
            _is_single(inference, unit, place, variables_at(unit.rule.args, fixed), above)
            for unit in makers
        )
    )
    return variables_at(args, frozenset(single))


def _send_the_same(inference: Inference, first: Unit, second: Unit) -> bool:
    """Return whether two rules send the same rows for the same triggers, without any test."""

    def prompts(unit: Unit) -> list[ir.Literal]:
        constant = [use.atom for use in unit.positives if inference.modes[use.node] is CONST]
        return [part for part in unit.body if part not in constant]

    same = (first.role, first.rule.args[1:]) == (second.role, second.rule.args[1:])
    return same and prompts(first) == prompts(second)


def _only_sender(system: System, role: str, entries: Sequence[str], changing: Sequence[str]) -> str:
    """Return the one-node role that sends all rows of the entries `changing`, or ""."""
    senders = {unit.role for entry in changing for unit in system.producers[entry]}
    if (
        len(senders) != 1
        or not all(system.producers[entry] for entry in changing)
        or any(system.nodes[entry].kind == "periodic" for entry in entries)
    ):
        return ""
    (sender,) = senders
    return sender if system.sizes[sender] == 1 else ""
