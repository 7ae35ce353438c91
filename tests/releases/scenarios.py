"""Programs that store data, how a client writes to each, and what must be found there afterwards.

Every release runs this file, so it uses only what the first release had.  Each write has a number.
`found` returns the numbers of the writes that the nodes hold, and asserts that they are right.
"""

import asyncio
import re
from collections import defaultdict
from pathlib import Path

PROGRAMS = Path(__file__).parent / "programs"


def numbers_of(release):
    """Return what puts the names of releases in order.  As a text, 0.10.0 precedes 0.2.0."""
    return [int(number) for number in re.findall(r"\d+", release)]


class Scenario:
    target = ""
    coordinate = False
    shards = 1
    since = "0.1.0-format2"
    """The first release that had this program."""
    nodes = ()
    """In the order in which a crash takes them."""

    def __init__(self, connected):
        self.at = connected
        self._answers = defaultdict(asyncio.Event)
        self._listening = []

    def listen(self, node, *outputs, column=0):
        """Take each row of these outputs as the acknowledgement of the write that it names."""

        async def follow(watch):
            if hasattr(watch, "tolerate_gaps"):  # releases up to 0.11.0 always do
                watch.tolerate_gaps()
            async for row in watch:
                self._answers[row[column]].set()

        watches = [self.at[node].watch(output) for output in outputs]
        self._listening += [asyncio.create_task(follow(watch)) for watch in watches]

    async def answer(self, name):
        await self._answers[name].wait()

    async def close(self):
        for task in self._listening:
            task.cancel()
        await asyncio.gather(*self._listening, return_exceptions=True)

    async def agreed(self, role, table):
        """Return the rows of a table, which all nodes of a role must have."""
        first, *others = [await n.contents(table) for name, n in self.at.items() if role in name]
        assert all(other == first for other in others), f"the nodes differ in {table}"
        return first


class Tables(Scenario):
    target = str(PROGRAMS / "tables.py")
    nodes = ("tables-0",)

    @staticmethod
    def rows(n):
        text, here = f"née {n} \"'\n☃", "tables-0"
        clock = ((here, n + 1),)
        tags = frozenset({(text, (here, n))})
        return {
            "plain": (n, n / 2, text, bytes([0, n % 256]), n % 2 == 0, (-n, text), (n, (b"x", .5))),
            "built": (
                n, clock, ((n / 2, here), text), frozenset({(clock, text)}), clock, (clock, ()),
                (tags, frozenset()),
            ),
            "unkeyed": (n, here),
            "simple": (
                n, n, text, True, frozenset({(n, text)}), ((text, n),), (n, frozenset({text})),
                (n, text), frozenset({(n, text)}), (n, n),
            ),
        }  # fmt: skip

    async def write(self, n):
        await self.at["tables-0"].insert("grow", [self.rows(n)["built"]])
        await self.at["tables-0"].insert("put", [self.rows(n)["plain"]])

    async def found(self):
        numbers = {row[0] for row in await self.agreed("tables", "plain")}
        for table in self.rows(0):
            rows = [row for row in await self.agreed("tables", table) if row[0] in numbers]
            assert repr(rows) == repr([self.rows(n)[table] for n in sorted(numbers)])
        assert await self.agreed("tables", "highest") == [(max(numbers),)]
        return numbers


class Seats(Scenario):
    """A log of Multi-Paxos that `--coordinate` has inserted."""

    target = f"{PROGRAMS / 'seats.py'}:three_desks"
    coordinate = True
    nodes = ("desk-2", "desk-1", "desk-0", "client-0")

    def __init__(self, connected):
        super().__init__(connected)
        self.listen("client-0", "got")

    async def write(self, n):
        await self.at["client-0"].insert("want", [(n,)])
        await self.answer(n)

    async def found(self):
        sold = await self.agreed("desk", "sold")
        assert [seat for seat, _, _ in sold] == list(range(len(sold)))
        assert await self.agreed("desk", "first_free") == [(0, len(sold))]
        assert [label for _, _, label in sold[:2]] == ["00a (aisle)", "00b"]
        buyers = {buyer for _, buyer, _ in sold}
        assert len(buyers) == len(sold), "a command was applied twice"
        return buyers


class OneDesk(Seats):
    """The log of a single node."""

    target = f"{PROGRAMS / 'seats.py'}:one_desk"
    nodes = ("desk-0", "client-0")


class Names(Scenario):
    """Two logs in each node."""

    target = "bloomish.programs.user_names"
    coordinate = True
    shards = 2
    nodes = ("registry-0", "registry-1", "registry-2", "client-0", "client-1")

    def __init__(self, connected):
        super().__init__(connected)
        self.listen("client-0", "owned")

    async def write(self, n):
        await self.at["client-0"].insert("want", [(str(n), f"user {n}")])
        await self.answer(str(n))

    async def found(self):
        owners = await self.agreed("registry", "owners")
        assert all(owner == f"user {name}" for name, owner in owners)
        return {int(name) for name, _ in owners}


class Transfers(Scenario):
    """Two-phase commit."""

    target = "bloomish.programs.bank"
    coordinate = True
    nodes = ("bank-1", "teller-0", "bank-0", "teller-1")

    def __init__(self, connected):
        super().__init__(connected)
        self.listen("teller-0", "sent")

    async def write(self, n):
        banks = ("bank-0", "bank-1") if n % 2 else ("bank-1", "bank-0")
        account = ("alice", "bob", "carol")[n % 3]
        await self.at["teller-0"].insert("transfer", [(n, banks[0], account, banks[1], account, 1)])
        await self.answer(n)

    async def found(self):
        drawn = [await self.at[bank].contents("drawn") for bank in ("bank-0", "bank-1")]
        paid = [await self.at[bank].contents("paid") for bank in ("bank-1", "bank-0")]
        assert drawn == paid, "half of a transfer is missing"
        return {row[0] for rows in drawn for row in rows}


class KeyValues(Scenario):
    """The store of `bloomish.programs.multipaxos`."""

    target = "bloomish.programs.multipaxos"
    nodes = ("replica-2", "replica-1", "replica-0", "client-0")

    def __init__(self, connected):
        super().__init__(connected)
        self.listen("client-0", "answer")

    async def write(self, n):
        await self.at["client-0"].insert("invoke", [(n, 1, "append", f"key {n % 3}", f"{n} ", "")])
        await self.answer(n)

    async def found(self):
        rows = await self.agreed("replica", "store")
        numbers = [int(word) for _, value in rows for word in value.split()]
        assert len(set(numbers)) == len(numbers), "a command was applied twice"
        return set(numbers)


class SharedState(Scenario):
    """All structures of `join`."""

    target = "bloomish.programs.state"
    coordinate = True
    since = "0.1.0-format3"
    nodes = ("replica-2", "replica-1", "replica-0")

    async def write(self, n):
        state = self.at["replica-0"]
        await state.counter(f"counter {n}").add(n)
        await state.set("set").add(n)
        await state.latest("latest").put(n, f"value {n}")
        await state.leaderboard("scores").report(str(n), n)
        await state.queue("queue").put(n)
        async with (state.lock if n % 2 else state.leader)(f"lock {n}", ttl=60) as held:
            await state.map("map").put(n, (held.token, b"bytes", 0.5))

    async def found(self):
        entries = await self.at["replica-0"].map("map").items()
        assert all(value[1:] == (b"bytes", 0.5) for value in entries.values())
        for state in self.at.values():
            assert await state.map("map").items() == entries
            assert await state.set("set").items() >= entries.keys()
            scores = await state.leaderboard("scores").top(1000)
            assert {(one.player, one.score) for one in scores} >= {(str(n), n) for n in entries}
            for n in entries:
                assert await state.counter(f"counter {n}").value() == n
                assert await state.latest("latest").get(n) == f"value {n}"
        return set(entries)

    async def finish(self, numbers):
        """Use up what can be read only once."""
        state, waiting = self.at["replica-1"], set(numbers)
        async with state.lock("lock 1") as held:
            assert held.token > (await state.map("map").get(1))[0]
        done = set()
        while waiting - done:
            async with state.queue("queue").take() as job:
                assert job.value not in done
                done.add(job.value)


class Kiosk(Scenario):
    """A service.  When it is killed, some free calls are not in the log yet."""

    target = str(PROGRAMS / "kiosk.py")
    since = "0.2.0"
    nodes = ("kiosk-2", "kiosk-1", "kiosk-0")

    async def write(self, n):
        kiosk = self.at["kiosk-0"]
        await kiosk.ask("sign_up", n, timeout=60)
        await kiosk.ask("restock", "tea", 10, timeout=60)
        await kiosk.ask("buy", "tea", n, timeout=60)
        await kiosk.ask("restock", f"item {n}", n, timeout=60)

    async def found(self):
        stock = dict(await self.agreed("kiosk", "stock"))
        sold = [number for _, number in await self.agreed("kiosk", "sales")]
        assert len(set(sold)) == len(sold) and (stock.pop("tea") + len(sold)) % 10 == 0
        assert stock == {f"item {n}": n for n in stock.values()}
        assert {*stock.values()} <= {*sold} <= {n for (n,) in await self.agreed("kiosk", "names")}
        return set(stock.values())


class Wallets(Scenario):
    """A partitioned service.  When it is killed, some commits hold locks."""

    target = str(PROGRAMS / "wallets.py")
    since = "0.3.0"
    nodes = ("wallets1-1", "wallets0-1", "wallets1-0", "wallets0-0")

    async def write(self, n):
        await self.at["wallets0-0"].ask("transfer", "ada", ("eve", "bob")[n % 2], n, timeout=60)

    async def found(self):
        async def rows(table):
            return [*await self.agreed("wallets0", table), *await self.agreed("wallets1", table)]

        balance, received = dict(await rows("balance")), await rows("received")
        assert sum(balance.values()) == 0, "half of a transfer is missing"
        assert -balance["ada"] == sum(n for _, n in received)
        return {n for _, n in received}


class Post(Scenario):
    """A service with a task and a timer.  Its release stored tables of features that it lacks."""

    target = str(PROGRAMS / "post.py")
    since = "0.5.0"
    nodes = ("post-2", "post-1", "post-0")

    async def write(self, n):
        await self.at["post-0"].ask("send", n, timeout=60)

    async def found(self):
        delivered = dict(await self.agreed("post", "delivered"))
        assert delivered == {n: n + 1 for n in delivered}
        return set(delivered)


class TimedState(Scenario):
    """What `join` keeps for later: deadlines, delays and limits.  Also JSON and deletions."""

    target = "bloomish.programs.state"
    coordinate = True
    since = "0.3.0"
    nodes = ("replica-2", "replica-1", "replica-0")
    CENTURY = 100 * 365 * 86400

    async def write(self, n):
        state = self.at["replica-0"]
        await state.set("set").add(n)
        await state.set("set").remove(n)
        await state.map("brief").put(n, "gone", ttl=0.1)
        await state.queue(f"later {n}").put(n, delay=self.CENTURY)
        assert await state.limiter("once", 1, per=self.CENTURY).allow(n)
        await state.map("map").put(n, {"numbers": [n]}, ttl=self.CENTURY)

    async def found(self):
        entries = await self.at["replica-0"].map("map").items()
        for state in self.at.values():
            assert await state.map("map").items() == {n: {"numbers": [n]} for n in entries}
            assert not await state.map("brief").items()
            assert not await state.set("set").items() & entries.keys()
        for n in entries:
            assert (await state.queue(f"later {n}").counts()).delayed == 1
            assert not await state.limiter("once", 1, per=self.CENTURY).allow(n)
        return set(entries)


class LongValues(Scenario):
    """Values that a journal holds once, and then refers to."""

    target = "bloomish.programs.state"
    coordinate = True
    since = "0.4.0"
    nodes = ("replica-2", "replica-1", "replica-0")

    @staticmethod
    def value(n):
        return (f"née {n} " * 1000, bytes([n % 256]) * 5000)

    async def write(self, n):
        await self.at["replica-0"].map("map").put(n, self.value(n + 1))
        await self.at["replica-0"].map("map").put(-n, self.value(n))
        await self.at["replica-0"].map("map").put(n, self.value(n))

    async def found(self):
        entries = await self.at["replica-0"].map("map").items()
        for state in self.at.values():
            assert await state.map("map").items() == entries
        done = {n for n, value in entries.items() if n > 0 and value == self.value(n)}
        assert all(entries[-n] == self.value(n) for n in done)
        return done


SCENARIOS = {
    "tables": Tables,
    "seats": Seats,
    "one_desk": OneDesk,
    "names": Names,
    "transfers": Transfers,
    "key_values": KeyValues,
    "shared_state": SharedState,
    "kiosk": Kiosk,
    "wallets": Wallets,
    "post": Post,
    "timed_state": TimedState,
    "long_values": LongValues,
}
ENDS = ("stopped", "killed")
