"""A sender's order holds through an inserted log or commit, without a line and without waiting."""

import pytest

from bloomish import coordinate, simulate

pytestmark = pytest.mark.slow

WIRE = """
from bloomish import *

node, text, word = variables("node text word")


class Wire(Program):
    append = channel(to=Address, word=str)
    servers = roster("server")


class Client(Wire):
    say = input(word=str)

    Wire.append(node, word) <~ say(word) & Wire.servers(node)
    CLIENT


class Server(Wire):
    register = table(one=Key(int), text=str, durable=True)
    SERVER

    register <= [(0, "")]
    register(0, text + word) <+- Wire.append(_, word) & register(0, text)


cluster = Cluster(client=Client * 2, server=Server * 3)
"""
LOG = WIRE.replace("CLIENT", "").replace("SERVER", 'assume("copies", register)')
PROGRAMS = {
    "log": LOG,
    "durable log": LOG.replace("word=str)\n    servers", "word=str, durable=True)\n    servers"),
    "commit": WIRE.replace("CLIENT", 'assume("together", Wire.append)').replace(
        "SERVER",
        'assume("varies", register)\n'
        '    Wire.append.refuse("empty") <= Wire.append(_, "") & register(0, "")',
    ),
}
WORDS = "zyxwvutsrqponmlkjihg"
"""Sorted by their values, the words would come in the opposite order."""


def written(kind, folder):
    path = folder / f"appends_{kind.replace(' ', '_')}.py"
    path.write_text(PROGRAMS[kind])
    return str(path)


@pytest.mark.parametrize("kind", ["log", "commit"])
def test_the_plan_asks_for_no_other_order(kind, tmp_path):
    made = coordinate(written(kind, tmp_path))
    assert {"log": "consensus", "commit": "atomic commit"}[kind] in [
        one.mechanism for one in made.plan.insertions
    ]
    assert made.status == 0


@pytest.mark.parametrize("faults", ["network", "network,restart=6"])
@pytest.mark.parametrize("kind", PROGRAMS)
def test_the_order_holds_under_faults(kind, faults, tmp_path):
    """A client that is down loses its inserts.  So after restarts, some words may be missing."""

    @simulate(written(kind, tmp_path), coordinate=True, seeds=2, faults=faults, ticks=50_000)
    def append(run):
        for place, word in enumerate(WORDS):
            run.insert("client-0", "say", (word,))
            run.go(0.002 if place % 5 else 0.4)
        run.quiet()
        (text,) = {run.rows(f"server-{n}", "register")[0].text for n in range(3)}
        assert text and text == "".join(word for word in WORDS if word in text)
        assert text == WORDS or "restart" in faults

    append()
