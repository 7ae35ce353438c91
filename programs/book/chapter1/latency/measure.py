"""How long does it take until a change has an effect, and how many messages does that cost?"""

from statistics import quantiles

from bloomish.runtime.simulation.story.measured import Measured
from bloomish.runtime.simulation.story.play import play
from bloomish.runtime.simulation.story.story import parse_story
from bloomish.runtime.simulation.world.simulated_cluster import load_cluster
from bloomish.runtime.trace.trace import TickRecord

WAYS = ("direct", "relayed", "collected")
CHANGES = 1_000


def measure() -> Measured:
    """Let a thousand things happen within ten seconds, and see when the reader hears of each."""
    cluster = load_cluster("bloomish.programs.book.chapter1.latency.ways")
    story = "\n".join(
        f"{0.1 + number / 100:.2f} source-0 happens({number})" for number in range(CHANGES)
    )
    records = play(parse_story(story, "workload", cluster), cluster).records
    delays: dict[str, list[float]] = {way: [] for way in WAYS}
    messages = dict.fromkeys(WAYS, 0)
    for record in records:
        if not isinstance(record, TickRecord):
            continue
        for way in WAYS:
            messages[way] += sum(f"News.{way}" in send.rows for send in record.sends)
            for (number,) in record.events.get(f"seen_{way}", ()):
                assert isinstance(number, int)
                delays[way].append(1_000 * (record.time - 0.1 - number / 100))
    rows = []
    for way in WAYS:
        cuts = quantiles(delays[way], n=100)
        rows.append((way, round(cuts[49], 1), round(cuts[98], 1), messages[way]))
    direct, relayed, collected = rows
    return Measured(
        ("way", "half of all within ms", "99 % within ms", f"messages for {CHANGES:,} changes"),
        rows,
        {
            "each station on the way adds to the latency": direct[1] < relayed[1],
            "to collect changes saves messages, and costs time": (
                collected[3] < direct[3] / 50 and collected[1] > 100 * direct[1]
            ),
        },
    )
