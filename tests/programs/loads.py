"""What clients ask of the protocols in a campaign."""

import random
from collections.abc import Collection, Iterator, Sequence

from bloomish.runtime.simulation.random.seeded_run import FAULTY_TIME
from bloomish.runtime.simulation.world.fault_schedule import (
    SECOND,
    LinkFault,
    NodeFault,
    ScheduledFault,
)
from bloomish.runtime.simulation.world.workload import Insert
from tests.programs.campaigns import MOMENT, Fall, at, moments

NODES = ("node-0", "node-1", "node-2")


def rivals(chance: random.Random, falls: Sequence[int]) -> Iterator[Insert]:
    """Propose competing values for every decision, often with a false leader."""
    for number, time in enumerate(moments(chance, falls, 25)):
        for node, value in zip(NODES, "xyz", strict=True):
            when = time + chance.randrange(MOMENT)
            yield at(when, node, "propose", (f"i{number}", value))
            if chance.random() < 0.4:
                yield at(when + chance.randrange(MOMENT), node, "usurp", (number,))


def transactions(chance: random.Random, falls: Sequence[int]) -> Iterator[Insert]:
    """Begin transactions, veto some, and give up others."""
    for number, time in enumerate(moments(chance, falls, 25)):
        tx = (f"t{number}",)
        yield at(time, "coordinator-0", "begin", tx)
        if chance.random() < 0.3:
            veto = time - MOMENT // 2 + chance.randrange(6 * MOMENT)
            yield at(max(0, veto), f"participant-{chance.randrange(3)}", "veto", tx)
        if chance.random() < 0.2:
            yield at(time + chance.randrange(MOMENT), "coordinator-0", "give_up", tx)


REPLICAS = ("replica-0", "replica-1", "replica-2")


def calls(chance: random.Random, falls: Sequence[Fall]) -> Iterator[Insert]:
    """Let a client with six sessions append its own words, and read.

    Sometimes several sessions act at once, so that they share a slot.
    """
    times = moments(chance, falls, 45)
    for number, time in enumerate(times):
        if chance.random() < 0.35:
            yield at(time + chance.randrange(MOMENT), chance.choice(REPLICAS), "usurp", (number,))
    foreseen = _duels(falls)
    for number, fall in enumerate(falls):
        if fall.fault not in foreseen:
            for replica in chance.sample(REPLICAS, 2):
                when = max(0, fall - 2 * MOMENT + chance.randrange(3 * MOMENT))
                yield at(when, replica, "usurp", (1_000 + number,))
    for number, fault in enumerate(foreseen):
        old, new = chance.sample([one for one in REPLICAS if one != fault.node], 2)
        yield at(fault.start - chance.randrange(5_000, 20_000), old, "usurp", (2_000 + number,))
        yield at(fault.start - chance.randrange(1_000, 5_000), new, "usurp", (3_000 + number,))
        for replica, time in (
            (new, fault.start - chance.randrange(MOMENT)),
            (old, fault.end + chance.randrange(2 * MOMENT)),
        ):
            yield at(time, "client-0", "misled", (replica,))
            times.append(time)
    numbers = dict.fromkeys(range(6), 0)
    for time in sorted(times):
        rows = []
        for session in sorted(chance.sample(range(6), chance.choice((1, 1, 1, 1, 2, 4)))):
            numbers[session] += 1
            op = "append" if chance.random() < 0.7 else "get"
            word = f"{session}.{numbers[session]} "
            rows.append((session, numbers[session], op, chance.choice("kl"), word, ""))
        yield at(time, "client-0", "invoke", *rows)


def duels(chance: random.Random) -> Iterator[ScheduledFault]:
    """Separate two replicas, and crash the third one, which hears both.

    It must not forget what it has promised to one when the other asks.
    """
    for _ in range(3):
        third, *others = chance.sample(REPLICAS, 3)
        start = chance.randrange(FAULTY_TIME // 10, FAULTY_TIME * 3 // 4)
        end = start + chance.randrange(2_000, 30_000)
        yield NodeFault("restart", third, start, end)
        yield LinkFault(
            "partition", (others[0],), (others[1],), start - 2 * MOMENT, end + SECOND // 5
        )


def _duels(falls: Sequence[Fall]) -> list[NodeFault]:
    """Mix the faults of `duels` with all others. No other load has faults that are so short."""
    return [
        fall.fault
        for fall in falls
        if fall.fault.kind == "restart"
        and fall == fall.fault.start
        and fall.fault.end - fall < 30_000
        and fall.fault.node in REPLICAS
    ]


SPARES = ("spare-0", "spare-1")


def moves(chance: random.Random, falls: Sequence[Fall]) -> Iterator[Insert]:
    """Go from 3 replicas to 5, and back to 3 others, while a client calls.

    The operator asks several replicas, because one of them may be down.
    """
    yield from calls(chance, falls)
    wishes = [("add", (spare, "")) for spare in SPARES]
    wishes += [("remove", (replica,)) for replica in chance.sample(REPLICAS, 2)]
    start = chance.randrange(FAULTY_TIME // 2)
    for replica in REPLICAS * 2:
        time = start + chance.randrange(SECOND)
        for wish, row in wishes:
            yield at(time, replica, wish, row)
    for node in (*REPLICAS, *SPARES):
        time = start + chance.randrange(SECOND)
        yield at(time, node, "usurp", (time,))


def upgrades(chance: random.Random, falls: Sequence[Fall]) -> Iterator[Insert]:
    """Install two new versions of the program on one replica after the other."""
    yield from calls(chance, falls)
    starts = sorted(chance.randrange(FAULTY_TIME * 3 // 4) for _ in range(2))
    for replica in REPLICAS:
        installed = [start + chance.randrange(SECOND) for start in starts]
        # A node offers its newest version at each start.
        faults = {fall.fault for fall in falls if fall.fault.node == replica}
        last = 0
        for time in sorted([*installed, *(fault.end for fault in faults)]):
            # An offer just before a fault is lost, or waits for the next one. Then a tick gets two.
            down = any(fault.start - MOMENT <= time < fault.end for fault in faults)
            if down or time < last + MOMENT:
                continue
            last = time
            if version := sum(time + MOMENT > moment for moment in installed):
                yield at(time + 1, replica, "offers", (f"version {version}",))
                if any(fault.end == time and _loses_disk(fault, faults) for fault in faults):
                    yield at(time + 1, replica, "runs", (f"version {version}",))


def _loses_disk(fault: NodeFault, faults: Collection[NodeFault]) -> bool:
    """Return whether a node loses its disk. One that is already down keeps it."""
    down = any(one.start < fault.start < one.end for one in faults)
    return fault.kind == "losedisk" and not down


def lost_disk(chance: random.Random) -> Iterator[ScheduledFault]:
    """Let a replica lose its disk, after it has decided something with one other replica.

    When it comes back, it only meets the third one, which has missed that.
    """
    lost, other, third = chance.sample(REPLICAS, 3)
    start = chance.randrange(SECOND, FAULTY_TIME // 2)
    end = start + chance.randrange(SECOND // 5)
    yield NodeFault("losedisk", lost, start, end)
    yield LinkFault("partition", (third,), (lost, other), start - SECOND // 10, end)
    yield LinkFault("partition", (other,), (lost, third), end, end + SECOND)


def replacements(chance: random.Random, falls: Sequence[Fall]) -> Iterator[Insert]:
    """Replace a replica that has lost its disk by itself."""
    yield from calls(chance, falls)
    yield from _wishes(chance, falls)


def replaced_upgrades(chance: random.Random, falls: Sequence[Fall]) -> Iterator[Insert]:
    """Replace a replica while the others get new versions. It only has the newest one."""
    yield from upgrades(chance, falls)
    yield from _wishes(chance, falls)


def _wishes(chance: random.Random, falls: Sequence[Fall]) -> Iterator[Insert]:
    for fall in falls:
        if fall.fault.kind == "losedisk" and fall == fall.fault.end:
            for replica in REPLICAS * 3:
                wish = (fall.fault.node, f"disk of {fall.fault.end}")
                yield at(fall + chance.randrange(SECOND), replica, "add", wish)


CUTS = [FAULTY_TIME // 10, FAULTY_TIME * 4 // 10, FAULTY_TIME * 7 // 10]
CUT = FAULTY_TIME // 5


def deposed(chance: random.Random) -> Iterator[ScheduledFault]:
    """Separate the leader from one or both of the other replicas, but not from the client."""
    leader, *others = REPLICAS
    for start in CUTS:
        cut = chance.sample(others, chance.choice((1, 2)))
        yield LinkFault("partition", (leader,), tuple(cut), start, start + CUT)


def reads(chance: random.Random, falls: Sequence[Fall]) -> Iterator[Insert]:
    """Let another replica believe that it leads while the real leader is cut off.

    Meanwhile, clients read everywhere.
    """
    numbers = dict.fromkeys(range(6), 0)
    for start in CUTS:
        for time in sorted(start + chance.randrange(CUT) for _ in range(15)):
            op = chance.choice(("append", "get"))
            session = chance.randrange(3) + 3 * (op == "get")
            number = numbers[session] = numbers[session] + 1
            if op == "append":
                other = chance.choice(REPLICAS[1:])
                yield at(time, other, "usurp", (start + number,))
                yield at(time, "client-0", "misled", (other,))
            word = f"{session}.{number} "
            yield at(time, "client-0", "invoke", (session, number, op, "k", word, ""))


def groups(chance: random.Random, falls: Sequence[int]) -> Iterator[Insert]:
    """Let the producers of several groups add items, some of them too late.

    Closing is repeated, as a client does whose node was down.
    """
    for number, time in enumerate(moments(chance, falls, 12)):
        group = f"g{number}"
        crew = chance.sample(range(3), chance.randint(1, 3))
        for again in range(3):
            for n in crew:
                enrolled = (group, f"producer-{n}")
                yield at(time + again, "registrar-0", "enrol", enrolled)
        yield at(time + MOMENT, "registrar-0", "start", (group,))
        for n in crew:
            for item in range(chance.randint(0, 6)):
                added = (group, item, 1 << chance.randrange(20))
                yield at(time + chance.randrange(4 * MOMENT), f"producer-{n}", "add", added)
            late = (group, 100, 1 << 20)
            yield at(time + 4 * MOMENT + chance.randrange(1_500_000), f"producer-{n}", "add", late)
            for close in (time + 3 * MOMENT, 4_500_000, 5_500_000):
                yield at(close, f"producer-{n}", "close", (group,))


def commitments(chance: random.Random, falls: Sequence[int]) -> Iterator[Insert]:
    """Begin transactions at some node, with vetoes and false leaders."""
    for number, time in enumerate(moments(chance, falls, 12)):
        tx = (f"t{number}",)
        yield at(time, chance.choice(NODES), "begin", tx)
        if chance.random() < 0.3:
            veto = max(0, time - MOMENT // 2 + chance.randrange(6 * MOMENT))
            yield at(veto, f"participant-{chance.randrange(2)}", "veto", tx)
        if chance.random() < 0.3:
            yield at(time + chance.randrange(MOMENT), chance.choice(NODES), "usurp", (number,))


ACCOUNTS = {"keeper-0": "ab", "keeper-1": "cd", "keeper-2": "ef"}


def transfers(chance: random.Random, falls: Sequence[int]) -> Iterator[Insert]:
    """Transfer money between any two accounts.

    They may be the same account, or one that nobody keeps. Often the amount is too large.
    """
    for number, time in enumerate(moments(chance, falls, 40)):
        source, target = (chance.choice(sorted(ACCOUNTS)) for _ in range(2))
        if chance.random() < 0.1:
            target = "nobody-7"
        yield at(
            time, f"teller-{chance.randrange(2)}", "transfer",
            (
                number, source, chance.choice(ACCOUNTS[source]),
                target, chance.choice(ACCOUNTS.get(target, "a")), chance.randint(1, 90),
            ),
        )  # fmt: skip
    for number, time in enumerate(moments(chance, falls, 4), 1):
        yield at(time, f"teller-{chance.randrange(2)}", "standing", (number,))
