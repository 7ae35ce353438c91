"""Sources and sinks with a real broker and a real PostgreSQL.  `make test-hosted` runs these."""

import json
import os
import re
from contextlib import closing

import pytest

from bloomish import BloomishError
from bloomish.pipes import Unreachable
from tests.runtime.operate.pipes.pipeline import GUIDE, NODES, PATIENCE, Pipeline, busiest, clicks
from tests.runtime.operate.pipes.test_dropped_rows import BOXES
from tests.waiting import until

pytestmark = pytest.mark.hosted


def read_all(url, positions, count):
    """Read a topic until so many values have come, and it has no more.  Return these values."""
    from bloomish.runtime.operate.pipes.kafka import KafkaSource

    found = []

    def is_read():
        chunks = source.read()
        found.extend(record and record.decode() for one in chunks for record in one.records)
        positions.update(json.loads(json.dumps({one.partition: one.position for one in chunks})))
        return len(found) >= count and not any(one.lag for one in chunks)

    with closing(KafkaSource(url)) as source:
        source.name = "given by --name"
        source.open(positions)
        until(is_read)
    return found


def test_only_committed_records_are_read_and_markers_are_passed(broker):
    from confluent_kafka import Producer

    url, positions = broker.topic("transactions", 2), {}
    producer = Producer(broker.settings | {"transactional.id": "writer"})
    producer.init_transactions(PATIENCE)
    for value, end in (("a", "commit"), ("b", "abort"), (None, "commit"), ("d", "")):
        producer.begin_transaction()
        producer.produce("transactions", value, partition=0)
        producer.flush(PATIENCE)
        if end:
            getattr(producer, f"{end}_transaction")(PATIENCE)
    assert read_all(url, positions, 2) == ["a", None]
    assert [positions[name][0] for name in "01"] == [6, 0]
    producer.commit_transaction(PATIENCE)
    assert read_all(url, positions, 1) == ["d"] and read_all(url, positions, 0) == []


@pytest.mark.parametrize("end", ["commit", "abort"])
def test_an_input_ends_only_behind_an_open_transaction(end, broker, caplog):
    from confluent_kafka import Producer

    from bloomish.runtime.operate.pipes.endpoint_lookup import resolve_source

    def read():
        (chunk,) = source.read()
        found.extend(chunk.records)
        return chunk.lag

    def is_waiting():
        assert read()
        return "has an open transaction at the offset 1" in caplog.text

    url, found = broker.topic(end), []
    broker.produce(end, "a")
    producer = Producer(broker.settings | {"transactional.id": end})
    producer.init_transactions(PATIENCE)
    producer.begin_transaction()
    producer.produce(end, "b")
    producer.flush(PATIENCE)
    broker.produce(end, "c")
    with closing(resolve_source(url, is_whole=True)) as source:
        source.open({})
        until(is_waiting)
        assert source.open_transactions == ["0"]
        getattr(producer, f"{end}_transaction")(PATIENCE)
        until(lambda: not read())
        assert not source.open_transactions
    assert b"".join(found) == (b"abc" if end == "commit" else b"ac")


def test_status_names_an_open_transaction_and_idle_partitions(broker, tmp_path):
    from confluent_kafka import Producer

    def shows(words):
        until(lambda: words in pipeline.run("status", status=None), pause=1)

    url = broker.topic("blocked")
    broker.produce("blocked", [json.dumps(["tea", 1, 1, moment]) for moment in (1, 2)])
    producer = Producer(broker.settings | {"transactional.id": "blocked"})
    producer.init_transactions(PATIENCE)
    with Pipeline(tmp_path, BOXES, ["node-0"]) as pipeline:
        producer.begin_transaction()
        producer.produce("blocked", json.dumps(["tea", 1, 1, 3]))
        producer.flush(PATIENCE)
        pipeline.start("source", "source", f"movement={url}", "--lateness", 0)
        shows("holds all results back, because movement:blocked/0 has an open transaction")
        producer.commit_transaction(PATIENCE)
        shows("up to 3, lag 0 records; it holds")
        pipeline.run("admin", "idle", "movement:blocked/0")
        shows("watermark has reached 3; all partitions are idle")


def test_a_lost_tail_stops_a_source_and_a_mere_restart_does_not(broker, caplog):
    from confluent_kafka import Producer, TopicPartition

    from bloomish.runtime.operate.pipes.kafka import KafkaSource

    names = ("overwritten", "shorter", "whole")
    urls = {name: broker.topic(name) for name in names}
    positions, sizes = {name: {} for name in names}, {}
    for name in names:
        broker.produce(name, "ab")
        (segment,) = (broker.logs / f"{name}-0").glob("*.log")
        sizes[segment] = segment.stat().st_size if name != "whole" else None
        broker.produce(name, "cd")
        assert read_all(urls[name], positions[name], 4) == [*"abcd"]
    with closing(KafkaSource(urls["overwritten"])) as running:
        running.open(positions["overwritten"])
        until(lambda: not running.read()[0].lag)
        broker.close()
        for segment, size in sizes.items():
            os.truncate(segment, size or segment.stat().st_size)
        broker.start()
        broker.produce("overwritten", "xyz")

        def has_stopped():
            try:
                assert not running.read()[0].records
            except Unreachable:  # as the command does
                running.close()
                running.open(positions["overwritten"])
            except BloomishError as error:
                return "has lost the tail of partition 0" in str(error)

        until(has_stopped)
    for name, rest in (("overwritten", "xyz"), ("shorter", "")):
        with pytest.raises(BloomishError, match="has lost the tail .* up to the offset 4"):
            read_all(urls[name], dict(positions[name]), 1)
        caplog.clear()
        going_on = f"{urls[name]}?auto.offset.reset=earliest"
        assert read_all(going_on, positions[name], len(rest)) == [*rest]
        assert "has lost the tail" in caplog.text
        assert read_all(urls[name], positions[name], 0) == []

    # The position moves over an aborted record of a later epoch, which retention then deletes.
    without_epoch = {"0": positions["whole"]["0"][:2]}
    producer = Producer(broker.settings | {"transactional.id": "later"})
    producer.init_transactions(PATIENCE)
    producer.begin_transaction()
    producer.produce("whole", "aborted")
    producer.flush(PATIENCE)
    producer.abort_transaction(PATIENCE)
    until(lambda: read_all(urls["whole"], positions["whole"], 0) or positions["whole"]["0"][0] == 6)
    assert read_all(urls["whole"], positions["whole"], 0) == []
    broker.produce("whole", "e")
    assert read_all(urls["whole"], without_epoch, 1) == ["e"]
    (deleting,) = broker.admin.delete_records([TopicPartition("whole", 0, 6)]).values()
    deleting.result()
    assert read_all(urls["whole"], positions["whole"], 1) == ["e"]


def test_lost_records_and_another_topic_are_refused(broker):
    from confluent_kafka import TopicPartition

    url, positions = broker.topic("retention"), {}
    broker.produce("retention", "ab")
    assert read_all(url, positions, 2) == ["a", "b"]
    broker.produce("retention", "cde")
    (deleting,) = broker.admin.delete_records([TopicPartition("retention", 0, 4)]).values()
    deleting.result()
    with pytest.raises(BloomishError, match="no longer has the offset 2"):
        read_all(url, positions, 1)
    assert read_all(f"{url}?auto.offset.reset=earliest", positions, 1) == ["e"]
    broker.admin.delete_topics(["retention"])["retention"].result()
    broker.wait_for("retention", 0)
    with pytest.raises(Unreachable, match="has no topic retention"):
        read_all(url, positions, 0)
    broker.topic("retention")
    with pytest.raises(BloomishError, match="was made anew"):
        read_all(url, positions, 0)


def test_the_guide_gives_the_rows_of_a_batch_while_each_process_is_killed(
    broker, postgresql, tmp_path
):
    from confluent_kafka.admin import NewPartitions

    def shown(start):
        """Return the words of a command of the guide, for the servers of this test."""
        line = re.search(rf"bloomish ({start}.*) --cluster", GUIDE.read_text())[1]
        line = line.replace("127.0.0.1:9092", broker.address)
        return re.sub(r"postgresql://\S+", postgresql.url, line).split()

    def table():
        return sorted(postgresql.rows("SELECT * FROM busiest"))

    def go_on():
        """Produce the next records, and wait until the pipeline has stored more results."""
        before = len(table())
        broker.produce("clicks", next(parts), 2)
        until(lambda: len(table()) > before)

    records, source, sink = clicks(12_000), shown("source click=kafka"), shown("sink busiest=post")
    parts = (records[start : start + 600] for start in range(0, len(records), 600))
    broker.topic("clicks", 2)
    with Pipeline(tmp_path / "first") as first:
        first.start("source", *source)
        first.start("sink", *sink)
        go_on()
        broker.admin.create_partitions([NewPartitions("clicks", 3)])["clicks"].result()
        until(lambda: "idle click:clicks/2" in first.run("status", status=None))
        first.run(*shown("admin idle"))
        for victim in ("source", *NODES, "sink", postgresql, broker):
            go_on()
            broker.produce("clicks", next(parts), 2)
            first.restart(victim) if isinstance(victim, str) else victim.restart()
        go_on()
        first.kill("source", "sink")
        first.run(*sink, "--until-quiet")
    lacking = table()[-1][0] + 1
    assert table() == [row for row in busiest(records) if row[0] < lacking]

    broker.produce("clicks", [record for part in parts for record in part], 2)
    with Pipeline(tmp_path / "second", nodes=(*NODES, "counter-2")) as second:
        assert "12,000 rows inserted" in second.run(*source, "--end")
        assert "does not fit this cluster" in second.run(*sink, status=1)
        second.run(*sink, "--from", f"minute={lacking}", "--until-quiet")
    assert table() == busiest(records)


def test_json_values_reach_a_table_and_a_topic_unchanged(broker, postgresql, tmp_path):
    from tests.runtime.operate.edits.sites import site_of
    from tests.values.documents import VALUES, exact
    from tests.values.test_json_on_nodes import PIPELINE, ROWS, lines_of

    broker.topic("documents")
    topic = f"kafka://{broker.address}/documents"
    for folder, sink in ((tmp_path / "table", postgresql.url), (tmp_path / "topic", topic)):
        folder.mkdir()
        (folder / "events.jsonl").write_text(lines_of(VALUES))
        source = ("source", f"event={folder}/events.jsonl", "--lateness", 0, "--end")
        with site_of(folder, PIPELINE, "job-0", settings="coordinate = true") as site:
            for command in (source, ("sink", f"copy={sink}", "--until-quiet")):
                status, text = site.run(*command)
                assert status == 0, text
    stored = postgresql.rows('SELECT n, doc::text FROM "copy" ORDER BY n')
    assert exact([(n, json.loads(text or "null")) for n, text in stored]) == ROWS
    records = [json.loads(text) for text in read_all(topic, {}, len(VALUES))]
    records.sort(key=lambda record: record["n"])
    assert exact([(record["n"], record["doc"]) for record in records]) == ROWS
