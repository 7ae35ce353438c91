"""Where a Kafka source begins, what a decoder gets, and what the source says of its settings."""

import json
import signal
from contextlib import closing
from datetime import UTC, datetime

import pytest

from bloomish import BloomishError
from bloomish.runtime.operate.pipes.endpoint_lookup import resolve_source
from tests.runtime.operate.pipes.pipeline import PATIENCE, Pipeline
from tests.runtime.operate.pipes.test_avro import encoded, registry  # noqa: F401
from tests.runtime.operate.pipes.test_change_logs import NODES, SHOP, envelope
from tests.waiting import until

pytestmark = pytest.mark.hosted
NOON = datetime(2100, 1, 1, 12, tzinfo=UTC)
"""Retention deletes no record of this time."""
UNCHECKED = {"message.timestamp.after.max.ms": str(2**63 - 1)}


def produce(broker, topic, *records):
    from confluent_kafka import Producer

    producer = Producer(broker.settings | {"enable.idempotence": True})
    for record in records:
        producer.produce(topic, **record)
    assert producer.flush(PATIENCE) == 0


def read_to_end(url, positions, needs_metadata=False):
    found = []

    def is_read():
        chunks = source.read()
        found.extend(record for chunk in chunks for record in chunk.records)
        positions.update({chunk.partition: chunk.position for chunk in chunks})
        return not any(chunk.lag for chunk in chunks)

    with closing(resolve_source(url, False)) as source:
        source.needs_metadata = needs_metadata
        source.open(positions)
        until(is_read)
    return found


def test_a_new_source_begins_at_the_end_or_at_a_time(broker, caplog):
    url = broker.topic("starts", 2, UNCHECKED)
    noon = int(NOON.timestamp()) * 1_000
    times = {"a": (0, noon - 1), "b": (0, noon), "c": (1, noon - 1)}
    produce(
        broker,
        "starts",
        *({"value": x, "partition": at, "timestamp": time} for x, (at, time) in times.items()),
    )
    assert read_to_end(f"{url}?start=2100-01-01T13:00:00+01:00", {}) == [b"b"]
    positions = {}
    assert read_to_end(f"{url}?start=end", positions) == [] and not caplog.messages
    broker.produce("starts", "de", 2)
    assert sorted(read_to_end(f"{url}?start=end", positions)) == [b"d", b"e"]
    assert "start is ignored" in caplog.text
    del positions["1"]  # a partition that is added later is read from its beginning
    assert read_to_end(f"{url}?start=end", positions) == [b"c", b"e"]
    with pytest.raises(BloomishError, match="start=end"):
        resolve_source(f"{url}?start=latest", False)


def test_a_record_has_its_metadata_and_its_avro_is_decoded(broker, registry):  # noqa: F811
    url = f"{broker.topic('avro', 1, UNCHECKED)}?schema.registry.url={registry.url}"
    first = {"key": encoded(1, {"id": 1}), "value": encoded(2, {"id": 1, "price": None})}
    more = {"headers": [("a", b"1"), ("b", None)], "timestamp": int(NOON.timestamp()) * 1_000}
    produce(broker, "avro", first | more, {"key": b"k", "value": None})
    record, tombstone = read_to_end(url, {}, needs_metadata=True)
    assert record == ({"id": 1}, {"id": 1, "price": None}, {"a": b"1", "b": None}, NOON, 0, 0)
    assert (*tombstone[:3], tombstone.offset) == (b"k", None, {}, 1)
    assert read_to_end(url, {}) == [record.value, None]


def test_each_ignored_setting_gets_a_warning(broker, caplog):
    ignored = "group.id=a&isolation.level=read_uncommitted&auto.offset.reset=latest&linger.ms=9"
    url = broker.topic("settings")
    read_to_end(f"{url}?enable.auto.commit=false&client.id=a", {})
    assert not caplog.messages
    read_to_end(f"{url}?{ignored}", {})
    names = "group.id", "isolation.level", "auto.offset.reset", "queue.buffering.max.ms"
    assert all(name in said for name, said in zip(names, caplog.messages, strict=True))


def test_a_wrong_password_is_named(broker):
    broker.topic("secret")
    login = "security.protocol=SASL_PLAINTEXT&sasl.mechanism=PLAIN&sasl.username=app"
    url = f"kafka://{broker.sasl_address}/secret?{login}&sasl.password="
    assert read_to_end(f"{url}right", {}) == []
    with pytest.raises(BloomishError, match="Invalid username or password") as raised:
        read_to_end(f"{url}wrong", {})
    assert type(raised.value) is BloomishError


def test_a_damaged_batch_stops_the_source(broker):
    url = broker.topic("damaged")
    for value in ("first", "second", "third"):
        broker.produce("damaged", [value])
    (segment,) = (broker.logs / "damaged-0").glob("*.log")
    with segment.open("r+b") as file:
        file.seek(segment.read_bytes().index(b"second"))
        file.write(b"S")
    with pytest.raises(BloomishError, match="CRC") as raised:
        read_to_end(url, {})
    assert type(raised.value) is BloomishError


def test_a_partition_has_a_lag_while_its_broker_hangs(broker):
    with closing(resolve_source(broker.topic("hanging"), False)) as source:
        source.may_become_idle = True
        source.open({})
        until(lambda: not source.read()[0].lag)
        broker._process.send_signal(signal.SIGSTOP)
        try:
            until(lambda: source.read()[0].lag)
        finally:
            broker._process.send_signal(signal.SIGCONT)
        until(lambda: not source.read()[0].lag)


def test_a_change_log_with_tombstones_and_an_empty_partition(broker, tmp_path):
    customers = broker.topic("customers", 2)
    changes = [
        (1, envelope("r", 1, id=1, tier="basic")),
        (2, envelope("r", 1, id=2, tier="basic")),
        (1, envelope("d", 10, id=1)),
        (1, None),
        (1, envelope("c", 10, id=1, tier="gold")),
        (2, None),
    ]
    records = (
        {"key": json.dumps({"id": key}), "value": value and json.dumps(value), "partition": 0}
        for key, value in changes
    )
    produce(broker, "customers", *records)
    with Pipeline(tmp_path, SHOP, NODES) as pipeline:
        pipeline.append("orders.jsonl", ["[1, 2, 5]", "[2, 1, 900]", "[3, 2, 900]", "[4, 1, 999]"])
        places = f"customer={customers}", "order=orders.jsonl", "--time-unit", "s"
        pipeline.run("source", *places, "--lateness", 0, "--idle-after", 1, "--until-quiet")
        pipeline.run("sink", "priced=out.jsonl", "--until-quiet")
        assert pipeline.stored("out.jsonl") == [(1, "basic"), (2, "gold"), (3, "none")]
