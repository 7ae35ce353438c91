"""Counts the messages of the protocols of this chapter, while nothing fails."""

from collections.abc import Mapping
from dataclasses import dataclass

from bloomish.runtime.simulation.story.measured import Measured
from bloomish.runtime.simulation.story.play import play
from bloomish.runtime.simulation.story.story import parse_story
from bloomish.runtime.simulation.world.simulated_cluster import load_cluster
from bloomish.runtime.trace.trace import TickRecord

CHAPTER = "bloomish.programs.book.chapter4"
WRITES = 20
FIRST = 1.0
"""When the first write comes.  By then, each protocol has its leader."""


@dataclass(frozen=True)
class Protocol:
    """A protocol to measure: the input that starts a write, and the messages between replicas."""

    name: str
    write: str
    stored_by: int
    """The number of nodes that store the write, besides the one that leads."""
    book: int
    """How many messages the book counts."""
    says: Mapping[str, str]
    """The messages by channel, and what each is for."""


PROTOCOLS = (
    Protocol("log_shipping", 'client-0 save("w{n}")', 1, 1, {"ship": "copy"}),
    Protocol(
        "synchronous_replication",
        'client-0 put({n}, "w")',
        2,
        2,
        {"copy": "copy", "copied": "stored"},
    ),
    Protocol(
        "raft", 'node-0 propose("w{n}")', 2, 4, {"append": "copy", "stored": "stored"}
    ),
    Protocol(
        "zab",
        'node-0 submit("w{n}")',
        2,
        4,
        {"propose": "copy", "stored": "stored", "commit": "it counts"},
    ),
    Protocol(
        "two_phase_commit",
        'coordinator-0 begin("w{n}")',
        2,
        4,
        {"prepare": "can you?", "vote": "yes", "decision": "commit", "ack": "done"},
    ),
    Protocol(
        "three_phase_commit",
        'coordinator-0 begin("w{n}")',
        2,
        6,
        {
            "ask": "can you?",
            "yes": "yes",
            "prepare": "all can",
            "ready": "ready",
            "commit": "commit",
            "committed": "done",
        },
    ),
    Protocol(
        "paxos",
        'node-0 propose("p{n}", "w")',
        2,
        6,
        {
            "prepare": "may I?",
            "promise": "yes",
            "accept": "copy",
            "voted": "stored",
            "inform": "it counts",
            "informed": "done",
        },
    ),
)


def measure() -> Measured:
    """Return how many messages each write takes for each node that stores it."""
    counts = {one.name: _messages(one) for one in PROTOCOLS}
    rows = [
        (one.name, counts[one.name], one.book, ", ".join(one.says.values())) for one in PROTOCOLS
    ]
    return Measured(
        ("protocol", "messages per write and node", "in the book", "what they say"),
        rows,
        {
            "each promise costs another message": list(counts.values()) == [1, 2, 2, 3, 4, 6, 6],
            "a leader that stays makes consensus as cheap as a backup": (
                counts["raft"] == counts["synchronous_replication"]
            ),
        },
    )


def _messages(protocol: Protocol) -> float:
    cluster = load_cluster(f"{CHAPTER}.{protocol.name}.system")
    story = ["0.1 node-0 stand(1)"] if protocol.name == "raft" else []
    story += [f"{FIRST + n / 5:.1f} {protocol.write.format(n=n)}" for n in range(WRITES)]
    said: dict[object, float] = {}
    for record in play(parse_story("\n".join(story), "workload", cluster), cluster).records:
        if isinstance(record, TickRecord):
            # A message that is repeated says nothing new, so it counts once.
            for send in record.sends:
                for name, rows in send.rows.items():
                    if send.to != record.node and name.rpartition(".")[2] in protocol.says:
                        for row in rows:
                            said.setdefault((record.node, name, tuple(row)), record.time)
    return sum(time >= FIRST for time in said.values()) / WRITES / protocol.stored_by
