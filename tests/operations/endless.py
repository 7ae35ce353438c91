"""A program in which a command can hang: in a function, or in a join."""

import os
import time
from pathlib import Path

from bloomish import (
    Address,
    Cluster,
    Key,
    Max,
    Program,
    _,
    channel,
    function,
    here,
    input,
    output,
    roster,
    table,
    variables,
)

node, number, request, word, x, y, z = variables("node number request word x y z")


@function
def length(word: str) -> int:
    verb, _, argument = word.partition(" ")
    # bloomish: ignore[impure-function] the result does not depend on the clock
    end = time.monotonic() + (float(argument) if verb == "spin" else 0)
    while time.monotonic() < end:  # bloomish: ignore[impure-function]
        pass
    if verb == "sleep":
        Path(argument, str(os.getpid())).touch()
        time.sleep(600)
    return len(Path(argument).read_text()) if verb == "read" else len(word)


class Endless(Program):
    replicas = roster("replica")
    take = input(request=str, word=str)
    taken = output(request=str, number=int)
    ask = channel(to=Address, node=Address, request=str, word=str)
    lengths = table(word=Key(str), number=int)
    last = table(number=Max(int))
    many = table(number=int)

    last <= [(0,)]
    many <= list(range(20_000))
    ask(node, here, request, word) <~ take(request, word) & replicas(node)  # fmt: skip
    lengths(word, number + length(word)) <+ ask(_, _, _, word) & last(number)  # fmt: skip
    last(number + 1) <+ ask(_, _, _, _) & last(number)  # fmt: skip
    last(x) <+ ask(_, _, _, "join") & many(x) & many(y) & many(z) & (x + y == -1 - z)  # fmt: skip
    taken(request, number + 1) <= ask(_, here, request, _) & last(number)


cluster = Cluster(replica=Endless * 3).without_proof("the rehearsal gives up at the endless join")
