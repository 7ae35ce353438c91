"""Seals, one node at a time: what it does with late, repeated and missing rows."""

from bloomish.programs.seal import Consumer, Producer, Registrar
from tests.programs.scripted import Said, Scripted

A, B = CONSUMERS = ("consumer-0", "consumer-1")
P, Q, R, REGISTRAR = "producer-0", "producer-1", "producer-2", "registrar-0"
ROSTERS = {"consumer": CONSUMERS}


def to(consumers: tuple[str, ...], channel: str, *row: object) -> Said:
    return {channel: [(consumer, *row) for consumer in consumers]}


def test_a_producer_repeats_its_items_and_its_manifest_until_each_consumer_has_all() -> None:
    producer = Scripted(Producer, P, ROSTERS)
    item, manifest = to(CONSUMERS, "item", P, "g", 1, 5), to(CONSUMERS, "manifest", P, "g", 1)
    assert producer.hears("add", ("g", 1, 5)) == producer.restart() == item
    assert producer.hears("close", ("g",)) == manifest
    assert producer.restart() == item | manifest
    assert producer.hears("add", ("g", 2, 6)) == {"refused": [("g", 2)]}
    producer.hears("received", (A, "g"))
    assert producer.repeats() == to((B,), "item", P, "g", 1, 5) | to((B,), "manifest", P, "g", 1)


def test_an_item_in_the_tick_of_the_close_counts() -> None:
    said = Scripted(Producer, P, ROSTERS).gets("add", ("g", 1, 5)).hears("close", ("g",))
    assert said == to(CONSUMERS, "item", P, "g", 1, 5) | to(CONSUMERS, "manifest", P, "g", 1)


def test_an_empty_group_has_a_manifest_too() -> None:
    producer = Scripted(Producer, P, ROSTERS)
    assert producer.hears("close", ("g",)) == to(CONSUMERS, "manifest", P, "g", 0)
    producer.hears("received", (A, "g"))
    assert producer.repeats() == to((B,), "manifest", P, "g", 0)


def test_a_crew_is_sent_when_it_is_closed_and_never_changes() -> None:
    registrar, crew = Scripted(Registrar, REGISTRAR, ROSTERS), (REGISTRAR, "g", (P, Q))
    assert registrar.hears("enrol", ("g", P), ("g", Q)) == registrar.restart() == {}
    assert registrar.hears("start", ("g",)) == registrar.restart() == to(CONSUMERS, "crew", *crew)
    assert registrar.hears("enrol", ("g", R)) == registrar.hears("crew_received", (A, "g")) == {}
    assert registrar.repeats() == to((B,), "crew", REGISTRAR, "g", frozenset({P, Q}))


def received(producer: str) -> Said:
    return {"received": [(producer, A, "g")]}


def test_a_part_needs_as_many_items_as_its_manifest_says() -> None:
    consumer, part = Scripted(Consumer, A, ROSTERS), {"part": [(P, "g", 10)]}
    assert consumer.hears("item", (P, "g", 1, 5), (Q, "g", 2, 7), (P, "h", 2, 9)) == {}
    assert consumer.hears("manifest", (P, "g", 2)) == consumer.restart() == {}
    assert consumer.hears("item", (P, "g", 1, 5)) == {}
    assert consumer.hears("item", (P, "g", 2, 5)) == consumer.restart() == part
    for _ in range(2):
        assert consumer.hears("manifest", (P, "g", 2)) == received(P)


def test_a_total_needs_the_seals_of_the_whole_crew_and_counts_nobody_else() -> None:
    consumer = Scripted(Consumer, A, ROSTERS)
    consumer.gets("item", (P, "g", 1, 5), (R, "g", 1, 100))
    assert consumer.hears("manifest", (P, "g", 1)) == received(P) | {"part": [(P, "g", 5)]}
    for _ in range(2):
        said = consumer.hears("crew", (REGISTRAR, "g", (P, Q)))
        assert said == {"crew_received": [(REGISTRAR, A, "g")]}
    assert consumer.restart()["total"] == []
    assert consumer.hears("manifest", (Q, "g", 0)) == received(Q) | {"total": [("g", 5)]}
