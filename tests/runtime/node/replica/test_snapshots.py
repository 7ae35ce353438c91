"""A node gives a snapshot from a copy of its tables, block by block."""

from typing import Any

import pytest

from bloomish import _, variables
from bloomish.notation.program import compile
from bloomish.programs.log.interface import BLOCK
from bloomish.programs.multipaxos import Replica
from bloomish.runtime.evaluate.evaluators import make_evaluator
from bloomish.runtime.network.framing import rows_in_frame
from bloomish.runtime.node.step.core import Core, CoreConfig
from bloomish.runtime.node.step.runtime_rules import add_runtime_rules
from bloomish.runtime.store.invariant_assertions import BrokenInvariant
from tests.programs.scripted import Scripted

A, B, C = REPLICAS = ("replica-0", "replica-1", "replica-2")
ROSTERS = {"replica": REPLICAS, "client": ()}
STORE = [(f"{number:03}", "v") for number in range(BLOCK + 20)]
(key,) = variables("key")


class Giving(Replica):
    """Also has a part with a condition, and one that reads two tables."""

    Replica.part(("small", key)) <= Replica.copying(_) & Replica.store(key, _) & (key < "002")
    Replica.part(("both", key)) <= Replica.copying(_) & Replica.store(key, _) & Replica.disk(key)


class Giver:
    """The core of a replica whose log is deleted below slot 7."""

    def __init__(
        self, store: list[Any], stream: str = "first", which: str = "auto", program: type = Giving
    ) -> None:
        made = compile(program)
        rules, _ = add_runtime_rules(made.program)
        self.node = make_evaluator(rules, made.externals, node=A, rosters=ROSTERS, which=which)
        config = CoreConfig(REPLICAS, stream, has_disk=False, send_early=id)
        self.core = Core(made.program, self.node, config)
        ahead = {"floor": [(7,)], "applied": [(20,)], "current": [(9, 20)]}
        self.core.load(
            {**ahead, "store": [*store, ("", "v")], "disk": [("",)], "running": [(0, "")]}, 0.0
        )
        self.hears("fetch")

    def hears(self, channel: str, *rows: Any) -> dict[str, list[Any]]:
        self.node.insert(channel, [(A, *row) for row in rows])
        said: dict[str, list[Any]] = {}
        again = True
        while again:
            ready = self.core.tick(0.0, bool)
            again = ready.again
            for _to, body in self.core.frames(ready):
                for wire, sent in rows_in_frame(body).items():
                    said.setdefault(wire.rpartition(".")[2], []).extend(row[1:] for row in sent)
        return said


@pytest.mark.slow(quick=1)
@pytest.mark.parametrize("which", ["engine", "reference"])
def test_a_snapshot_is_the_state_when_it_was_offered_although_the_log_goes_on(which: str) -> None:
    giver = Giver(STORE, which=which)
    ((_, reached, rows),) = giver.hears("fetch", (B, 1))["offer"]
    put = ("client-0", 1, 1, "put", "000", "later", "")
    giver.hears("entry", (9, (1, ((0, (put,)),))))
    assert ("000", "later") in giver.node.contents("store")
    blocks = [giver.hears("more", (B, reached, block)).get("piece", []) for block in (2, 0, 1, 3)]
    assert giver.hears("more", (C, reached, 0))["piece"] == blocks[1]
    pieces = [piece for block in blocks for piece in block]
    assert sorted(number for _, _, number, _, _ in pieces) == list(range(rows))
    assert {row for _, _, _, row, _ in pieces} == {
        ("",), ("both", ""), ("small", ""), ("small", "000"), ("small", "001"),
        ("store", "", "v"), *(("store", *row) for row in STORE),
    }  # fmt: skip
    assert giver.node.contents("kept") == []


@pytest.mark.slow
@pytest.mark.parametrize("error", [-1, 1])
def test_a_copy_with_another_size_than_its_offer_sends_no_last_block(error: int) -> None:
    giver = Giver(STORE)
    ((_, reached, _rows),) = giver.hears("fetch", (B, 1))["offer"]
    (copy,) = giver.core.replica.snapshots._copies.values()
    copy.size += error
    assert len(giver.hears("more", (B, reached, 0))["piece"]) == BLOCK
    with pytest.raises(BrokenInvariant, match="as many rows as it announces"):
        giver.hears("more", (B, reached, 2))


@pytest.mark.slow
def test_a_taker_does_not_mix_the_copies_of_a_giver_that_has_restarted() -> None:
    taker = Scripted(Replica, B, ROSTERS)
    first, second = Giver(STORE), Giver(STORE[::-1], "second")
    (offer,) = first.hears("fetch", (B, 1))["offer"]
    assert second.hears("fetch", (B, 1))["offer"] == [offer]
    for givers, rows in (((first, second, second), 0), ((second,) * 3, len(STORE) + 1)):
        taker.hears("offer", offer)
        for block, giver in enumerate(givers):
            taker.hears("piece", *giver.hears("more", (B, offer[1], block))["piece"])
        assert (len(taker.rows("store")), taker.rows("taking")) == (rows, [])
