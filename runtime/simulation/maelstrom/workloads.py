"""The workloads of Maelstrom: what their clients ask, and what must be true of the answers."""

from __future__ import annotations

import random
from collections.abc import Sequence
from dataclasses import dataclass, replace

from bloomish.ir.errors import BloomishError
from bloomish.runtime.simulation.maelstrom import checks
from bloomish.runtime.simulation.maelstrom.checks import Check
from bloomish.runtime.simulation.maelstrom.network import Message
from bloomish.runtime.simulation.maelstrom.run import Clients

READ = {"type": "read"}


@dataclass(frozen=True)
class Workload:
    """What clients ask, and what must be true of the answers."""

    clients: Clients
    check: Check


def _echo(chance: random.Random, number: int, answers: Sequence[Message]) -> Message:
    return {"type": "echo", "echo": f"Please echo {number}"}


def _generate(chance: random.Random, number: int, answers: Sequence[Message]) -> Message:
    return {"type": "generate"}


def _adding(kind: str, field: str, values: Sequence[int] = ()) -> Clients:
    """Return clients that either read or add a value.

    The value is one of `values`. If there are none, it is a new number each time.
    """

    def request(chance: random.Random, number: int, answers: Sequence[Message]) -> Message:
        if chance.random() < 0.5:
            return READ
        return {"type": kind, field: chance.choice(values) if values else number}

    return Clients(request, READ)


def _kafka(chance: random.Random, number: int, answers: Sequence[Message]) -> Message:
    """Return a random request. A poll continues after the offsets that earlier polls returned."""
    following = dict.fromkeys("abc", 0)
    for answer in answers:
        for key, pairs in answer.get("msgs", {}).items():
            following[key] = pairs[-1][0] + 1
    match chance.randrange(6):
        case 0 | 1:
            return {"type": "send", "key": chance.choice("abc"), "msg": number}
        case 2 | 3:
            return {"type": "poll", "offsets": following}
        case 4:
            return {"type": "commit_offsets", "offsets": following}
        case _:
            return {"type": "list_committed_offsets", "keys": ["a", "b"]}


def _registers(chance: random.Random, number: int, answers: Sequence[Message]) -> Message:
    """Return a random read, write or cas.

    The key changes every 100 requests, because long histories take long to check.
    """
    key = number // 100
    value = chance.randrange(5)
    match chance.randrange(3):
        case 0:
            return {"type": "read", "key": key}
        case 1:
            return {"type": "write", "key": key, "value": value}
        case _:
            return {"type": "cas", "key": key, "from": chance.randrange(5), "to": value}


def _transactions(write: str) -> Clients:
    """Return clients that read and write a few keys at once."""

    def request(chance: random.Random, number: int, answers: Sequence[Message]) -> Message:
        steps: list[list[object]] = []
        for step in range(chance.randrange(1, 5)):
            key = number // 30 + chance.randrange(3)
            writes = chance.random() < 0.5
            steps.append([write, key, 10 * number + step] if writes else ["r", key, None])
        return {"type": "txn", "txn": steps}

    return Clients(request)


WORKLOADS = {
    "echo": Workload(Clients(_echo), checks.echoes),
    "unique-ids": Workload(Clients(_generate), checks.unique_ids),
    "broadcast": Workload(
        replace(_adding("broadcast", "message"), topology=True),
        checks.keeps_elements("broadcast", "message", "messages"),
    ),
    "g-set": Workload(_adding("add", "element"), checks.keeps_elements("add", "element", "value")),
    "g-counter": Workload(_adding("add", "delta", range(5)), checks.right_sum),
    "pn-counter": Workload(_adding("add", "delta", range(-5, 6)), checks.right_sum),
    "kafka": Workload(
        Clients(_kafka, {"type": "poll", "offsets": dict.fromkeys("abc", 0)}), checks.same_logs
    ),
    "lin-kv": Workload(Clients(_registers, patience=1.0), checks.linearizable_registers),
    "txn-list-append": Workload(_transactions("append"), checks.strictly_serializable),
    "txn-rw-register": Workload(_transactions("w"), checks.strictly_serializable),
}


def find_workload(name: str) -> Workload:
    """Return the workload with this name."""
    try:
        return WORKLOADS[name]
    except KeyError:
        known = ", ".join(WORKLOADS)
        raise BloomishError(f"there is no workload {name!r}; there are: {known}") from None
