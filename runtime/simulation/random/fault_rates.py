"""How often faults happen in random runs: `--faults loss=0.1,partition=2`.

Faults of messages have a chance per message.  Faults of nodes and links have a maximum per run.
Every fault that is drawn goes into the run's fault schedule, so it can be left out or repeated.
"""

import random
from collections.abc import Sequence
from dataclasses import dataclass, fields, replace

from bloomish.ir.errors import BloomishError
from bloomish.runtime.simulation.world.fault_schedule import (
    OVERLOAD,
    SECOND,
    LinkFault,
    NodeFault,
    NodeKind,
    ScheduledFault,
)


@dataclass(frozen=True, slots=True)
class FaultRates:
    """Chances (float) are per message; counts (int) are the most that one run can have."""

    loss: float = 0.0
    duplicate: float = 0.0
    delay: float = 0.0
    reorder: float = 0.0
    split: float = 0.0
    partition: int = 0
    oneway: int = 0
    crash: int = 0
    restart: int = 0
    losedisk: int = 0
    pause: int = 0
    skew: int = 0
    jump: int = 0
    clock_error: float = 0.0
    """Not a probability: the clock of every node is ahead or behind by up to this many seconds."""
    wrong_clock: int = 0
    """The clocks of some nodes, or of all, are wrong by hours for a while."""
    slow: int = 0
    burst: int = 0
    join: int = 0
    catch_up: int = 0
    """Joins and lost disks, but only of the nodes whose peers have all that they store."""

    @property
    def has_message_faults(self) -> bool:
        return bool(self.loss or self.duplicate or self.delay or self.reorder or self.split)


NETWORK = FaultRates(
    loss=0.1, duplicate=0.05, delay=0.05, reorder=0.2, split=0.1, partition=1, oneway=1
)
PRESETS = {
    "none": FaultRates(),
    "network": NETWORK,
    "default": replace(NETWORK, restart=1, pause=1, catch_up=1),
    "all": replace(NETWORK, crash=1, restart=2, losedisk=1, pause=1, skew=2, jump=1, catch_up=1),
    "overload": replace(NETWORK, restart=1, pause=1, slow=2, burst=2, catch_up=1),
}
_COUNTS = {field.name for field in fields(FaultRates) if type(field.default) is int}


def parse_rates(text: str) -> FaultRates:
    """Read words such as `network` or `loss=0.2,restart=1`; later words override earlier ones."""
    rates = FaultRates()
    for part in text.split(","):
        word = part.strip()
        if word in PRESETS:
            rates = PRESETS[word]
            continue
        name, equals, value = word.partition("=")
        known = [field.name for field in fields(FaultRates)]
        if name not in known or not equals:
            raise BloomishError(
                f"{word!r} is not a fault; write NAME=RATE with one of {', '.join(known)}, "
                f"or one of {', '.join(PRESETS)}"
            )
        try:
            amount = int(value) if name in _COUNTS else float(value)
        except ValueError:
            kind = "an integer" if name in _COUNTS else "a number between 0 and 1"
            raise BloomishError(f"{word!r}: {name} takes {kind}") from None
        if amount < 0 or (name not in _COUNTS and amount > 1):
            raise BloomishError(f"{word!r}: out of range")
        rates = replace(rates, **{name: amount})  # type: ignore[arg-type]  # as its field has it
    return rates


def draw_faults(
    rates: FaultRates,
    nodes: Sequence[str],
    horizon: int,
    seed: int,
    catching_up: Sequence[str] = (),
) -> list[ScheduledFault]:
    """Draw the faults of nodes and links for one run; they begin before `horizon`.

    Faults of messages are drawn when a message is sent: see `VirtualNetwork`.  `catching_up` has
    the nodes for the fault `catch_up`.
    """
    rng = random.Random(f"faults/{seed}")
    faults: list[ScheduledFault] = []
    kinds: tuple[NodeKind, ...] = ("crash", "restart", "losedisk", "pause")
    for kind in kinds:
        for _ in range(rng.randint(0, getattr(rates, kind))):
            start = rng.randrange(horizon)
            end = 0 if kind == "crash" else _draw_end_time(rng, start, horizon)
            faults.append(NodeFault(kind, rng.choice(nodes), start, end))
    for _ in range(rng.randint(0, rates.skew)):
        amount = rng.randint(-2 * SECOND, 2 * SECOND)
        faults.append(NodeFault("skew", rng.choice(nodes), amount=amount))
    for _ in range(rng.randint(0, rates.jump)):
        amount = rng.randint(-30 * SECOND, 30 * SECOND)
        faults.append(NodeFault("jump", rng.choice(nodes), rng.randrange(horizon), 0, amount))
    if len(nodes) > 1:
        for _ in range(rng.randint(0, rates.partition)):
            group = rng.sample(list(nodes), rng.randint(1, len(nodes) - 1))
            left = tuple(node for node in nodes if node in group)
            right = tuple(node for node in nodes if node not in group)
            start = rng.randrange(horizon)
            faults.append(
                LinkFault("partition", left, right, start, _draw_end_time(rng, start, horizon))
            )
        for _ in range(rng.randint(0, rates.oneway)):
            sender, receiver = rng.sample(list(nodes), 2)
            start = rng.randrange(horizon)
            end = _draw_end_time(rng, start, horizon)
            faults.append(LinkFault("oneway", (sender,), (receiver,), start, end))
    if error := round(rates.clock_error * SECOND):
        faults += [NodeFault("skew", node, amount=rng.randint(-error, error)) for node in nodes]
    for _ in range(rng.randint(0, rates.wrong_clock)):
        start = rng.randrange(horizon)
        amount = rng.choice((-8, 1, 8, 48)) * 3600 * SECOND
        end = _draw_end_time(rng, start, horizon)
        for node in rng.sample(list(nodes), rng.choice((1, len(nodes)))):
            faults += [
                NodeFault("jump", node, start, 0, amount),
                NodeFault("jump", node, end, 0, -amount),
            ]
    for kind in OVERLOAD:
        for _ in range(rng.randint(0, getattr(rates, kind))):
            start = rng.randrange(horizon)
            faults.append(
                NodeFault(kind, rng.choice(nodes), start, _draw_end_time(rng, start, horizon))
            )
    for _ in range(rng.randint(0, rates.join)):
        faults.append(NodeFault("join", rng.choice(nodes), rng.randrange(horizon)))
    for _ in range(rng.randint(0, rates.catch_up) if catching_up else 0):
        start = rng.randrange(horizon)
        end = rng.choice((0, _draw_end_time(rng, start, horizon)))
        faults.append(NodeFault("losedisk" if end else "join", rng.choice(catching_up), start, end))
    return faults


def _draw_end_time(rng: random.Random, start: int, horizon: int) -> int:
    return start + rng.randint(SECOND // 100, horizon // 3)
