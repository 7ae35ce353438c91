"""The seals that coordination inserts, one node at a time: late, repeated and missing rows."""

from bloomish import Address, Any, input, output, roster, variables
from bloomish.programs.protocols.sealing import Keeper, Receiver, Sender, Terminating
from tests.programs.scripted import Row, Said, Scripted

A, B, C = NODES = ("node-0", "node-1", "node-2")
ROSTERS = {"node": NODES, "other": (B, C)}
node, part, row = variables("node part row")


class Source(Sender):
    """Sends what its client posts."""

    others = roster("other")
    post = input(to=Address, part=Any, row=Any)
    end = input(part=Any)

    Sender.consumers(node) <= others(node)
    Sender.send(node, part, row) <= post(node, part, row)
    Sender.ends(part) <= end(part)


def manifests(**counts: int) -> Said:
    return {"manifest": [({"b": B, "c": C}[to], A, "p", count) for to, count in counts.items()]}


def test_a_manifest_counts_what_each_consumer_was_sent_and_is_repeated_until_it_has_all() -> None:
    source = Scripted(Source, A, ROSTERS)
    assert source.hears("post", (B, "p", 1)) == {"item": [(B, A, "p", 1)]}
    source.hears("post", (B, "p", 1), (B, "q", 3), ("stranger", "p", 4))
    assert source.restart() == {}
    said = source.gets("post", (B, "p", 2)).hears("end", ("p",))
    assert said.pop("item") == [(B, A, "p", 2)]
    assert sorted(said["manifest"]) == manifests(b=2, c=0)["manifest"]
    for done, left in ((B, manifests(c=0)), (C, manifests(b=2))):
        source.restart()
        source.hears("received", (done, "p"))
        assert source.repeats() == left


def test_a_new_row_after_the_end_is_refused_and_never_sent() -> None:
    source = Scripted(Source, A, ROSTERS)
    source.gets("post", (B, "p", 1), (C, "p", 3), (B, "q", 4)).hears("end", ("p",))
    source.restart()
    assert source.hears("post", (B, "p", 1), (B, "p", 2)) == {"refused": [(B, "p", 2)]}
    assert source.hears("missing", (B, "p")) == {"item": [(B, A, "p", 1)]}


class Sink(Receiver):
    """Shows the complete parts, and their rows."""

    others = roster("other")
    sealed = output(part=Any)
    has = output(part=Any, row=Any)

    Receiver.producers(node) <= others(node)
    sealed(part) <= Receiver.complete(part)
    has(part, row) <= Receiver.complete(part) & Receiver.arrived(part, row)


def test_a_part_is_complete_when_all_producers_have_sealed_it_and_no_row_is_missing() -> None:
    sink = Scripted(Sink, A, ROSTERS)
    assert sink.hears("item", (B, "p", 1), (B, "q", 2)) == {}
    assert sink.hears("manifest", (C, "p", 0)) == {"received": [(C, A, "p")]}
    assert sink.hears("manifest", (B, "p", 2)) == {"missing": [(B, A, "p")]}
    assert sink.restart() == sink.hears("item", (B, "p", 1)) == {}
    complete = {"sealed": [("p",)], "has": [("p", 1), ("p", 2)]}
    assert sink.hears("item", (B, "p", 2)) == sink.restart() == complete
    for _ in range(2):
        assert sink.hears("manifest", (B, "p", 2)) == {"received": [(B, A, "p")]}


def test_the_rows_of_one_producer_do_not_stand_in_for_those_of_another() -> None:
    sink = Scripted(Sink, A, ROSTERS).gets("item", (B, "p", 1))
    said = sink.hears("manifest", (B, "p", 1), (C, "p", 1))
    assert said == {"received": [(B, A, "p")], "missing": [(C, A, "p")]}
    assert sink.hears("item", (C, "p", 1)) == {"sealed": [("p",)], "has": [("p", 1)]}


class Store(Keeper):
    """Keeps what its client posts."""

    post = input(part=Any, row=Any)
    end = input(part=Any)

    Keeper.give(part, row) <= post(part, row)
    Keeper.ends(part) <= end(part)


def test_the_rows_of_a_client_are_kept_until_its_end_and_refused_afterwards() -> None:
    store = Scripted(Store, A, ROSTERS)
    assert store.gets("post", ("p", 1)).hears("end", ("p",)) == store.restart() == {}
    assert store.hears("post", ("p", 1), ("p", 2), ("q", 3)) == {"refused": [("p", 2)]}
    assert store.rows("kept") == [("p", 1), ("q", 3)]


# ------------------------------------------------------------------ rows that cause rows


class Forwarder(Terminating):
    """Sends what its client posts, and shows when all is over."""

    nodes = roster("node")
    post = input(to=Address, row=Any)
    end = input(part=Any)
    over = output(part=Any)

    Terminating.peers(node) <= nodes(node)
    Terminating.send(node, "p", row) <= post(node, row)
    Terminating.ends(part) <= end(part)
    over(part) <= Terminating.complete(part)


OVER = {"over": [("p",)]}
Counts = dict[str, int]


def status(sent: Counts, had: Counts) -> Row:
    return (sum(sent.values()) + sum(had.values()), tuple(sent.items()), tuple(had.items()))


def reports(sent: Counts, had: Counts, *peers: str) -> Said:
    return {"status": [(peer, A, *status(sent, had)) for peer in peers or (B, C)]}


def report(forwarder: Scripted, peer: str, sent: Counts, had: Counts) -> Said:
    """Give the counts of a peer. Return what the node says besides its acknowledgement."""
    said = forwarder.hears("status", (peer, *status(sent, had)))
    assert said.pop("heard") == [(peer, A, status(sent, had)[0])]
    return said


def ended() -> Scripted:
    forwarder = Scripted(Forwarder, A, ROSTERS)
    assert forwarder.hears("end", ("p",)) == reports({}, {})
    return forwarder


def test_a_node_reports_its_counts_only_after_its_client_has_ended() -> None:
    forwarder, item = Scripted(Forwarder, A, ROSTERS), {"item": [(B, A, "p", 1)]}
    assert forwarder.hears("post", (B, 1)) == item
    assert forwarder.hears("item", (C, "p", 7), (C, "p", 8)) == {}
    assert forwarder.rows("arrived") == [("p", 7), ("p", 8)]
    assert forwarder.restart() == item
    assert forwarder.hears("end", ("p",)) == reports({B: 1}, {C: 2})
    assert forwarder.restart() == item | reports({B: 1}, {C: 2})


def test_each_new_report_is_repeated_until_it_is_heard() -> None:
    forwarder = ended()
    forwarder.hears("heard", (B, 0))
    assert forwarder.repeats() == reports({}, {}, C)
    assert forwarder.hears("item", (C, "p", 7)) == reports({}, {C: 1})
    forwarder.hears("heard", (B, 1), (C, 0))
    assert forwarder.repeats() == reports({}, {C: 1}, C)


def test_rows_are_repeated_until_their_consumer_reports_that_it_has_all() -> None:
    forwarder = Scripted(Forwarder, A, ROSTERS)
    forwarder.hears("post", (B, 1), (B, 2), (C, 3))
    report(forwarder, B, {}, {A: 1, C: 2})
    assert len(forwarder.repeats()["item"]) == 3
    report(forwarder, B, {}, {A: 2, C: 2})
    assert forwarder.repeats() == {"item": [(C, A, "p", 3)]}


def test_all_is_over_only_when_every_node_has_reported() -> None:
    forwarder = ended()
    assert report(forwarder, B, {}, {}) == {}
    assert forwarder.restart() == reports({}, {})
    assert report(forwarder, C, {}, {}) == OVER


def test_nothing_is_over_while_a_row_is_on_its_way_between_any_two_nodes() -> None:
    forwarder = ended()
    assert report(forwarder, B, {C: 2, A: 1}, {}) == report(forwarder, C, {}, {B: 1}) == {}
    assert forwarder.hears("item", (B, "p", 7)) == reports({}, {B: 1})
    assert report(forwarder, C, {}, {B: 2}) == OVER
    assert report(forwarder, C, {}, {B: 1}) == {}
    assert forwarder.rows("over") == [("p",)]


def test_nothing_is_over_if_a_row_has_arrived_that_its_sender_has_not_reported() -> None:
    """The sender's report is old, so it may have sent more."""
    forwarder = ended()
    assert report(forwarder, B, {}, {}) == report(forwarder, C, {}, {B: 1}) == {}
    assert report(forwarder, B, {C: 1}, {}) == OVER
