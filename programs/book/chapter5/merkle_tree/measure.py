"""How many rows do two replicas exchange, if they differ in some of 1,024 keys?"""

from bloomish.runtime.simulation.story.measured import Measured
from bloomish.runtime.simulation.story.play import play
from bloomish.runtime.simulation.story.story import parse_story
from bloomish.runtime.simulation.world.simulated_cluster import load_cluster
from bloomish.runtime.trace.trace import TickRecord

TARGET = "bloomish.programs.book.chapter5.merkle_tree.system"
KEYS = 1024


def measure() -> Measured:
    """Change some keys at one replica, and count digests and values until both are equal."""
    sent = {keys: _sent(keys) for keys in (1, 10, 100)}
    return Measured(
        ("keys that differ", "digests", "values", "share of sending everything"),
        [
            (keys, digests, values, f"{(digests + values) / 2 / KEYS:.0%}")
            for keys, (digests, values) in sent.items()
        ],
        {
            "for few differences, few rows are sent": sum(sent[1]) < 0.05 * 2 * KEYS,
            "no replica sends a value that is the same at both": all(
                values == 2 * keys for keys, (_, values) in sent.items()
            ),
        },
    )


def _sent(keys: int) -> tuple[int, int]:
    cluster = load_cluster(TARGET)
    story = [f"1.0 replica-0 put({number * KEYS // keys}, 1)" for number in range(keys)]
    sent: dict[str, set[object]] = {"compare": set(), "send": set()}
    for record in play(parse_story("\n".join(story), "workload", cluster), cluster).records:
        if isinstance(record, TickRecord):
            for send in record.sends:
                for channel, rows in send.rows.items():
                    sent[channel.rpartition(".")[2]] |= {(record.node, *row) for row in rows}
    return len(sent["compare"]), len(sent["send"])
