"""Four ways to store a value on several nodes, under the same six tests."""

from collections.abc import Iterator
from dataclasses import dataclass
from itertools import permutations

from bloomish.runtime.simulation.story.measured import Measured
from bloomish.runtime.simulation.story.play import Played, play
from bloomish.runtime.simulation.story.story import parse_story
from bloomish.runtime.simulation.world.simulated_cluster import load_cluster
from bloomish.runtime.trace.trace import TickRecord

BOOK = "bloomish.programs.book"
FAR, SLOW = 0.05, 0.5
"""The seconds that a message takes between two nodes, and to or from a slow node."""
BEGIN = 3.0
"""When the first write comes.  By then, all nodes know each other."""


@dataclass(frozen=True)
class Way:
    """A replication method, with story lines that write and read.  `{}` stands for the value."""

    name: str
    target: str
    nodes: tuple[str, ...]
    """The nodes that store the value.  The first one takes the write."""
    write: str
    write_elsewhere: str
    """A second write, at another node if the method allows that."""
    done: str
    """What the first writer sees when the write is done."""
    done_elsewhere: str
    read: tuple[str, str]
    """A read at the last node, and what it must show."""
    held: tuple[str, str]
    """Like `read`, but long after the write, when nothing changes any more."""
    ready: str = ""
    """What must happen before the first write."""


WAYS = (
    Way(
        "primary and backup",
        f"{BOOK}.chapter4.log_shipping.system",
        nodes=("primary-0", "backup-0"),
        write='client-0 save("{}")',
        write_elsewhere='client-0 save("{}")',
        done='client-0 shows saved("{}")',
        done_elsewhere='client-0 shows saved("{}")',
        read=("", 'backup-0 shows log(_, "{}")'),
        held=("", 'backup-0 shows log(_, "{}")'),
    ),
    Way(
        "each for itself",
        f"{BOOK}.chapter2.cap.broken",
        nodes=("node-0", "node-1", "node-2", "node-3", "node-4"),
        write='node-0 write(1, "{}")',
        write_elsewhere='node-1 write(2, "{}")',
        done='node-0 shows done(1, "{}")',
        done_elsewhere='node-1 shows done(2, "{}")',
        read=("node-4 read(3)", 'node-4 shows done(3, "{}")'),
        held=("node-4 read(4)", 'node-4 shows done(4, "{}")'),
    ),
    Way(
        "two-phase commit",
        f"{BOOK}.chapter4.two_phase_commit.system",
        nodes=("participant-0", "coordinator-0", "participant-1"),
        write='coordinator-0 begin("{}")',
        write_elsewhere='coordinator-0 begin("{}")',
        done='coordinator-0 shows result("{}", True)',
        done_elsewhere='coordinator-0 shows result("{}", True)',
        # A node that has promised to commit knows that there is a new value, and lets readers wait.
        read=("", 'participant-1 shows voted("{}", _, True)'),
        held=("", 'participant-1 shows done("{}", True)'),
    ),
    Way(
        "majority",
        f"{BOOK}.chapter4.raft.system",
        nodes=("node-0", "node-1", "node-2"),
        write='node-0 propose("{}")',
        write_elsewhere='node-1 propose("{}")',
        done='node-0 shows applied(_, "{}")',
        done_elsewhere='node-1 shows applied(_, "{}")',
        # A read is a command, too.  It sees everything that stands before it in the log.
        read=('node-2 propose("read")', 'node-2 shows applied(3, "read")'),
        held=("", 'node-2 shows applied(_, "{}")'),
        ready="0.1 node-0 stand(1)",
    ),
)


def measure() -> Measured:
    """Fill the figure: a row for each test, and a column for each replication method."""
    times = [_time(way, FAR) for way in WAYS]
    rates = [1 / _time(way, SLOW) for way in WAYS]
    tests = {
        "consistency": [_consistency(*one) for one in zip(WAYS, times, strict=True)],
        "transactions": [_transactions(way) for way in WAYS],
        "latency": [f"{1_000 * time:.0f} ms" for time in times],
        "throughput": [f"{rate:.0f}/s" for rate in rates],
        "data loss": [_loss(way) for way in WAYS],
        "failover": [_failover(way) for way in WAYS],
    }
    return Measured(
        ("", *(way.name for way in WAYS)),
        [(name, *cells) for name, cells in tests.items()],
        {
            "ways that do not wait for others are quick, and may lose writes": (
                max(times[:2]) < FAR < min(times[2:])
                and tests["data loss"] == ["some", "some", "none", "none"]
            ),
            "a majority does not wait for the slowest node": rates[3] > 5 * rates[2],
            "a way without a special node goes on when any node dies": (
                [cell == "read and write" for cell in tests["failover"]]
                == [False, True, False, True]
            ),
        },
    )


def _time(way: Way, slow: float) -> float:
    """Return how many seconds a write takes, if messages of the last node take `slow` seconds."""
    collection = way.done.split()[2].partition("(")[0]
    run = _play(way, *_distances(way, slow), f"{BEGIN} {way.write}", f"end {way.done}")
    return next(
        record.time - BEGIN
        for record in run.records
        if isinstance(record, TickRecord)
        and record.time >= BEGIN
        and (collection in record.events or collection in record.added)
    )


def _consistency(way: Way, time: float) -> str:
    """Read at another node as soon as a write is done."""
    at = BEGIN + time + 0.001
    ask, see = way.read
    when = "end" if ask else at
    run = _play(
        way, *_distances(way, FAR), f"{BEGIN} {way.write}", ask and f"{at} {ask}", f"{when} {see}"
    )
    return "eventual" if run.failures else "strong"


def _transactions(way: Way) -> str:
    """Write twice at the same moment.  Do both writes count?"""
    story = (f"{BEGIN} {way.write}", f"{BEGIN} {way.write_elsewhere.replace('{}', 'milk')}")
    milk = (line.replace("{}", "milk") for line in _held(way))
    return "one is lost" if _play(way, *story, *_held(way), *milk).failures else "both count"


def _loss(way: Way) -> str:
    """Cut the first node off, write there, and let it die.  Is a confirmed write lost?"""
    story = (
        f"{BEGIN}-{BEGIN + 5} partition {way.nodes[0]}|{','.join(way.nodes[1:])}",
        f"{BEGIN + 0.1} {way.write}",
    )
    confirmed = not _play(way, *story, f"{BEGIN + 3} {way.done}").failures
    died = f"{BEGIN + 4} crash {way.nodes[0]}"
    return "some" if confirmed and _play(way, *story, died, *_held(way)).failures else "none"


def _failover(way: Way) -> str:
    """Let the first node die, and go on."""
    story = (f"{BEGIN} {way.write}", f"{BEGIN + 1} crash {way.nodes[0]}")
    more = f"{BEGIN + 5} {way.write_elsewhere.replace('{}', 'milk')}"
    if not _play(way, *story, more, f"end {way.done_elsewhere.replace('{}', 'milk')}").failures:
        return "read and write"
    return "down" if _play(way, *story, *_held(way)).failures else "read only"


def _held(way: Way) -> tuple[str, str]:
    ask, see = way.held
    return ask and f"{BEGIN + 6} {ask}", f"end {see}"


def _distances(way: Way, slow: float) -> Iterator[str]:
    """Yield how long each message takes."""
    for sender, receiver in permutations(way.nodes, 2):
        time = slow if way.nodes[-1] in (sender, receiver) else FAR
        yield from (f"delay {sender}>{receiver}#{number} +{time}" for number in range(1, 200))


def _play(way: Way, *lines: str) -> Played:
    """Play a story, with the value "tea" in place of each `{}`."""
    text = "\n".join((way.ready, *lines)).replace("{}", "tea")
    cluster = load_cluster(way.target)
    return play(parse_story(text, "workload", cluster), cluster)
