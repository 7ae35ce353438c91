"""The records of a real Debezium give a mirror that equals the table in MariaDB or MySQL."""

import signal
from collections import Counter
from contextlib import suppress

import pytest

from bloomish import BloomishError, connect
from tests.runtime.operate.pipes.debezium.binlog_tables import BULK, CONNECTORS, TABLES, types_of
from tests.runtime.operate.pipes.debezium.recording import recorded
from tests.runtime.operate.pipes.pipeline import PATIENCE, Pipeline
from tests.runtime.operate.pipes.test_debezium import admit, assert_mirrors, records_of
from tests.waiting import until

DATABASES = pytest.mark.parametrize("database", ["mariadb", "mysql"])


def assert_replays(captured, database, connector, table):
    records = records_of(captured, f"{database}-{connector}.shop.{table}")
    size = 1 if table == "things" else 97
    batches = [records[start : start + size] for start in range(0, len(records), size)]
    changes, batch = admit(batches, types_of(table))
    assert not batch.notes and [rejected.kind for rejected in batch.rejected] == ["snapshot"]
    kept = [change for change in changes if change["id"] >= 1_000]
    rows = captured["tables"][table]
    assert_mirrors([change for change in changes if change["id"] < 1_000], rows, types_of(table))
    # The second snapshot must not hide a wrong change.
    assert_mirrors(
        [one for one in changes[: -len(rows)] if one["id"] < 1_000], rows, types_of(table)
    )
    if table == "payments":
        assert len(kept) == BULK and batch.counts["repeated"] == BULK + 14
        assert sum(change["op"] != "r" for change in changes) == BULK + 3 * 14 + 6


@DATABASES
@pytest.mark.parametrize("connector", CONNECTORS)
@pytest.mark.parametrize("table", TABLES)
def test_the_mirror_equals_the_table(database, connector, table):
    assert_replays(recorded(database), database, connector, table)


def server_kind(database):
    from tests.runtime.operate.pipes.debezium.capture import JARS
    from tests.runtime.operate.pipes.servers import Mariadb, Mysql

    kind = Mariadb if database == "mariadb" else Mysql
    if not JARS.exists():
        pytest.skip("no Debezium: run `make build/debezium`")
    if not kind.program:
        pytest.skip("no server: install mariadb-server, and name the server of MySQL in MYSQLD")
    return kind


@DATABASES
@pytest.mark.campaign
def test_a_running_debezium(database, broker):
    from tests.runtime.operate.pipes.debezium.binlog_capture import capture

    captured = capture(broker, server_kind(database))
    for connector in CONNECTORS:
        for table in TABLES:
            assert_replays(captured, database, connector, table)


ROWS = 1_000_000
MIRROR = """
from datetime import datetime
from bloomish import *
from bloomish import _
key, op, cents, at = variables("key op cents at")
class Mirror(Program):
    change = input(op=str, time=datetime, sequence=int, id=int, cents=int)
    watermark = input(time=datetime)
    assume("changes", change, key="id")
    assume("ends", watermark, below="time")
    rows = table(id=Key(int), cents=int)
    sample = output(op=str, id=int, sequence=int, sink=True)
    rows(key, cents) <+- change(op, _, _, key, cents) & (op != "d")
    rows(key) <- change("d", _, _, key, _)
    sample(op, key, at) <= change(op, _, at, key, _) & (key % 1_000 == 0)
cluster = Cluster(mirror=Mirror)
"""


@pytest.mark.campaign
def test_a_snapshot_of_a_million_rows_while_each_process_is_killed(broker, tmp_path):
    from tests.runtime.operate.pipes.debezium.binlog_capture import connector_of
    from tests.runtime.operate.pipes.debezium.capture import Connect
    from tests.runtime.operate.pipes.debezium.tables import CONNECTORS as SETTINGS
    from tests.runtime.operate.pipes.servers import running

    def read():
        with suppress(BloomishError, OSError), connect("mirror-0", cluster=pipeline.file) as node:
            return sum(source["records"] for source in node.status().get("sources", ()))
        return 0

    def wait_for_records(count):
        for step in range(0, count + 1, 10_000):
            until(lambda: read() >= step)  # noqa: B023

    def has_applied(op, key):
        return any(one[:2] == (op, key) for one in pipeline.stored("sample.jsonl"))

    with (
        running(server_kind("mariadb")) as server,
        Pipeline(tmp_path, MIRROR, ["mirror-0"]) as pipeline,
    ):
        server.run(f"""
            CREATE TABLE many (id integer PRIMARY KEY, cents integer);
            INSERT INTO many SELECT seq, seq % 977 FROM seq_1_to_{ROWS};
        """)
        settings = connector_of(server, tmp_path) | SETTINGS["schemaless"]
        debezium = Connect(tmp_path, broker, {"million": settings})
        topic = f"change={broker.topic('million.shop.many')}"
        pipeline.start("source", "source", topic, "--lateness", 0, "--idle-after", 20)
        pipeline.start("sink", "sink", "sample=sample.jsonl")
        with debezium.until(signal.SIGKILL):
            wait_for_records(10_000)
        with debezium.until(signal.SIGKILL):
            for count, name in ((200_000, "source"), (500_000, "mirror-0"), (800_000, "source")):
                wait_for_records(count)
                pipeline.restart(name)
            server.run("UPDATE many SET cents = -1 WHERE id % 500 = 0; DELETE FROM many LIMIT 2000")
            wait_for_records(ROWS)
            until(lambda: has_applied("r", ROWS // 2))
            pipeline.restart("mirror-0")  # the rest of the snapshot waits in its queue
            until(lambda: has_applied("d", 2_000))
        pipeline.kill("source")
        pipeline.run("source", topic, "--end")
        until(lambda: has_applied("u", ROWS))
        with connect("mirror-0", cluster=pipeline.file, timeout=PATIENCE) as node:
            rows, rejected = node.contents("rows"), node.rejected_rows()
        expected = [tuple(map(int, line.split())) for line in server.run("SELECT * FROM many")]
    assert len(rows) == ROWS - 2_000 and sorted(rows) == sorted(expected) and not rejected
    counts = Counter(one[:2] for one in pipeline.stored("sample.jsonl"))
    assert counts["r", 1_000] == 2 and counts["r", ROWS] == 1
    assert [count for (op, _), count in counts.items() if op != "r"] == [1] * (ROWS // 1_000 + 2)
