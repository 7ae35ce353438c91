"""On an overloaded but healthy cluster, `status` may say slow or unknown, and nothing false."""

import json
import random
import re
import resource
import socket
import threading
import time
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, suppress
from itertools import count

import pytest

from benchmarks.embedded import free_ports
from bloomish import NodeUnavailable, connect
from bloomish.cli.main import run
from bloomish.runtime.network.framing import add_length_prefix, hello_message
from tests.operations import guests
from tests.runtime.node.replicas import REPLICAS

FILES = 128
"""A node that may open so many files takes half as many clients."""
PAUSES = [0.1, 0.3, 0.6, 1, 1, 2, 2, 4, 4, 8, 12, 35]
"""In seconds.  The longest one outlasts each timeout of a connection."""
TRUE_OF_A_SLOW_CLUSTER = re.compile(
    "no answer within|not heard from a majority|has no leader at the moment|slots behind|"
    "cannot reach replica-.(, replica-.)?\n|cut off or slow|has got through the log|"
    "takes a snapshot|may be only on this replica's disk|cannot forget the ids|"
    "until the others confirm its disk"
)
NEEDLESS = re.compile(r"restore|empty|bloomish members|\bstart |give-up|repair")


def pause(process, seed: int, ended: threading.Event) -> None:
    chance = random.Random(seed)
    while not ended.wait(chance.uniform(0.05, 12)):
        process.suspend()
        ended.wait(chance.choice(PAUSES))
        process.resume()


def write(node, ended: threading.Event) -> int:
    """Make calls until the end.  Return how many were answered."""
    answered, numbers = 0, count()
    while not ended.wait(0.02):
        with suppress(NodeUnavailable, TimeoutError):
            node.ask("visit", number := next(numbers), timeout=5)
            node.ask("register", number % 100, str(number), timeout=5)
            answered += 2
    return answered


@pytest.mark.campaign
def test_a_hundred_answers_have_no_false_statement(tmp_path, capsys, many_seeds):
    ports = dict(zip(REPLICAS, free_ports(3), strict=True))
    file, said = guests.cluster_file(tmp_path / "cluster.toml", ports), Counter()

    def findings() -> list[str]:
        code = run(["status", "--cluster", str(file), "--format", "json"])
        answer = json.loads(capsys.readouterr().out)
        assert code == bool(answer["problems"]) and (code or len(answer["nodes"]) == len(ports))
        return answer["problems"] + answer["warnings"]

    with ExitStack() as stack:
        replicas, ended = [guests.start(stack, name, file) for name in ports], threading.Event()
        while findings():
            ended.wait(0.5)
        clients = [stack.enter_context(connect(name, cluster=file, timeout=60)) for name in ports]
        for replica, port in zip(replicas, ports.values(), strict=True):
            replica.nice(19)
            replica.rlimit(resource.RLIMIT_NOFILE, (FILES, FILES))
            for _ in range(FILES // 2):
                idle = stack.enter_context(socket.create_connection(("127.0.0.1", port)))
                idle.sendall(add_length_prefix(hello_message("", "", "", 0, brief=True)))
                idle.recv(1)
        with ThreadPoolExecutor(2 * len(ports)) as pool:
            pauses = [
                pool.submit(pause, *one, ended)
                for one in zip(replicas, many_seeds[:3], strict=True)
            ]
            writers = [pool.submit(write, one, ended) for one in clients]
            try:
                for _ in range(100):
                    said.update(findings() or ["healthy"])
                    ended.wait(0.5)
            finally:
                ended.set()
        assert all(one.result() for one in writers) and not any(one.result() for one in pauses)
        with capsys.disabled():
            print(*(f"{times} times: {text}" for text, times in said.most_common()), sep="\n")
        while findings():  # it needs no operator, although it is still full of clients
            time.sleep(0.5)
    assert any("no answer within" in one for one in said)
    for one in said.keys() - {"healthy"}:
        text, _, fix = one.partition("help:")
        assert TRUE_OF_A_SLOW_CLUSTER.search(text) and not NEEDLESS.search(fix), one
