"""The workloads of Maelstrom: what their clients ask, and what must be true of the answers."""

import random
from collections.abc import Sequence
from dataclasses import dataclass, replace

from bloomish.ir.errors import BloomishError
from bloomish.runtime.simulation.maelstrom import workload_checks
from bloomish.runtime.simulation.maelstrom.simulated_network import Message
from bloomish.runtime.simulation.maelstrom.workload_checks import Check
from bloomish.runtime.simulation.maelstrom.workload_run import ClientBehavior

READ = {"type": "read"}


@dataclass(frozen=True)
class Workload:
    """What clients ask, and what must be true of the answers."""

    clients: ClientBehavior
    check: Check


def _echo_request(rng: random.Random, number: int, answers: Sequence[Message]) -> Message:
    return {"type": "echo", "echo": f"Please echo {number}"}


def _generate_request(rng: random.Random, number: int, answers: Sequence[Message]) -> Message:
    return {"type": "generate"}


def _read_or_add_clients(kind: str, field: str, values: Sequence[int] = ()) -> ClientBehavior:
    """Return clients that either read or add a value.

    The value is one of `values`. If there are none, it is a new number each time.
    """

    def request(rng: random.Random, number: int, answers: Sequence[Message]) -> Message:
        if rng.random() < 0.5:
            return READ
        return {"type": kind, field: rng.choice(values) if values else number}

    return ClientBehavior(request, READ)


def _kafka_request(rng: random.Random, number: int, answers: Sequence[Message]) -> Message:
    """Return a random request. A poll continues after the offsets that earlier polls returned."""
    following = dict.fromkeys("abc", 0)
    for answer in answers:
        for key, pairs in answer.get("msgs", {}).items():
            following[key] = pairs[-1][0] + 1
    match rng.randrange(6):
        case 0 | 1:
            return {"type": "send", "key": rng.choice("abc"), "msg": number}
        case 2 | 3:
            return {"type": "poll", "offsets": following}
        case 4:
            return {"type": "commit_offsets", "offsets": following}
        case _:
            return {"type": "list_committed_offsets", "keys": ["a", "b"]}


def _register_request(rng: random.Random, number: int, answers: Sequence[Message]) -> Message:
    """Return a random read, write or cas.

    The key changes every 100 requests, because long histories take long to check.
    """
    key = number // 100
    value = rng.randrange(5)
    match rng.randrange(3):
        case 0:
            return {"type": "read", "key": key}
        case 1:
            return {"type": "write", "key": key, "value": value}
        case _:
            return {"type": "cas", "key": key, "from": rng.randrange(5), "to": value}


def _transaction_clients(write: str) -> ClientBehavior:
    """Return clients that read and write a few keys at once."""

    def request(rng: random.Random, number: int, answers: Sequence[Message]) -> Message:
        steps: list[list[object]] = []
        for step in range(rng.randrange(1, 5)):
            key = number // 30 + rng.randrange(3)
            writes = rng.random() < 0.5
            steps.append([write, key, 10 * number + step] if writes else ["r", key, None])
        return {"type": "txn", "txn": steps}

    return ClientBehavior(request)


WORKLOADS = {
    "echo": Workload(ClientBehavior(_echo_request), workload_checks.check_echoes),
    "unique-ids": Workload(ClientBehavior(_generate_request), workload_checks.check_unique_ids),
    "broadcast": Workload(
        replace(_read_or_add_clients("broadcast", "message"), topology=True),
        workload_checks.set_check("broadcast", "message", "messages"),
    ),
    "g-set": Workload(
        _read_or_add_clients("add", "element"), workload_checks.set_check("add", "element", "value")
    ),
    "g-counter": Workload(
        _read_or_add_clients("add", "delta", range(5)), workload_checks.check_sum
    ),
    "pn-counter": Workload(
        _read_or_add_clients("add", "delta", range(-5, 6)), workload_checks.check_sum
    ),
    "kafka": Workload(
        ClientBehavior(_kafka_request, {"type": "poll", "offsets": dict.fromkeys("abc", 0)}),
        workload_checks.check_logs_agree,
    ),
    "lin-kv": Workload(
        ClientBehavior(_register_request, timeout=1.0),
        workload_checks.check_linearizable_registers,
    ),
    "txn-list-append": Workload(
        _transaction_clients("append"), workload_checks.check_strictly_serializable
    ),
    "txn-rw-register": Workload(
        _transaction_clients("w"), workload_checks.check_strictly_serializable
    ),
}


def find_workload(name: str) -> Workload:
    """Return the workload with this name."""
    try:
        return WORKLOADS[name]
    except KeyError:
        known = ", ".join(WORKLOADS)
        raise BloomishError(f"there is no workload {name!r}; there are: {known}") from None
