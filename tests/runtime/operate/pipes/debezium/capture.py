"""Runs Debezium in Kafka Connect, through a stop and a kill, and collects what it has written.

`python -m tests.runtime.operate.pipes.debezium.capture` writes the recording anew.
"""

import os
import signal
import subprocess
from contextlib import closing, contextmanager
from decimal import Decimal
from functools import partial
from pathlib import Path
from tempfile import TemporaryDirectory

import psycopg
from confluent_kafka import OFFSET_BEGINNING, Consumer, TopicPartition
from psycopg.rows import dict_row
from psycopg.types import TypeInfo
from psycopg.types.hstore import register_hstore

from tests.pages import ROOT
from tests.runtime.node.replicas import free_port
from tests.runtime.operate.pipes.debezium import tables
from tests.runtime.operate.pipes.debezium.recording import comparable, write_recording
from tests.runtime.operate.pipes.pipeline import PATIENCE
from tests.runtime.operate.pipes.servers import JAVA, Broker, Postgresql, running
from tests.waiting import until

JARS = Path(os.environ.get("DEBEZIUM_LIBS") or ROOT / "build" / "debezium")
"""`make build/debezium` fetches them from Maven.  DEBEZIUM_LIBS may name another folder."""
TOPICS = [f"{name}.public.{table}" for name in tables.CONNECTORS for table in tables.TABLES]


class Connect:
    """A worker of Kafka Connect.  It stores its offsets only when it stops."""

    def __init__(self, folder, broker, connectors):
        self._folder = Path(folder)
        worker = {
            "bootstrap.servers": broker.address,
            "listeners": f"http://127.0.0.1:{free_port()}",
            "key.converter": "org.apache.kafka.connect.json.JsonConverter",
            "value.converter": "org.apache.kafka.connect.json.JsonConverter",
            "offset.storage.file.filename": self._folder / "offsets",
            "offset.flush.interval.ms": 3_600_000,
            "plugin.discovery": "service_load",
        }
        self._files = [self._write("worker", worker)]
        for name, settings in connectors.items():
            own = {"name": name, "topic.prefix": name, "database.hostname": "127.0.0.1"}
            self._files.append(self._write(name, own | settings))

    def lose_offsets(self):
        (self._folder / "offsets").unlink()

    def _write(self, name, settings):
        path = self._folder / f"{name}.properties"
        path.write_text("".join(f"{key}={value}\n" for key, value in settings.items()))
        return path

    @contextmanager
    def until(self, last_signal):
        """Run the worker, and end it with a signal."""
        main = "org.apache.kafka.connect.cli.ConnectStandalone"
        command = [*JAVA, "-cp", f"{JARS}/*", main, *self._files]
        log = self._folder / "connect.log"
        with log.open("w") as out, subprocess.Popen(command, stdout=out, stderr=out) as process:
            try:
                yield
            except BaseException:
                process.kill()
                print(log.read_text()[-20_000:])
                raise
            process.send_signal(last_signal)


class Topics:
    """The records of all topics so far, each as its key, its value and its timestamp."""

    def __init__(self, broker, topics):
        for topic in topics:
            broker.topic(topic)
        self.records = {topic: [] for topic in topics}
        self._consumer = Consumer(broker.settings | {"group.id": "capture"})
        self._consumer.assign([TopicPartition(topic, 0, OFFSET_BEGINNING) for topic in topics])
        self.close = self._consumer.close

    def wait_for_payment(self, number, times=1):
        """Wait until each connector has written so many records for a payment."""
        self._wait_for(
            "payments", lambda keys: sum(f'{{"id":{number}}}' in key for key in keys) >= times
        )

    def wait_for_snapshot(self, table, ids):
        """Wait until each topic of a table ends with one record for each of these ids."""

        def is_whole(keys):
            return all(any(f'{{"id":{id}}}' in key for key in keys[-len(ids) :]) for id in ids)

        self._wait_for(table, is_whole)

    def _wait_for(self, table, are_enough):
        def has_come():
            for message in self._consumer.consume(1_000, 0.5):
                key, value = (part and part.decode() for part in (message.key(), message.value()))
                self.records[message.topic()].append((key, value, message.timestamp()[1]))
            return all(
                are_enough([key for key, _, _ in records])
                for topic, records in self.records.items()
                if topic.endswith(table)
            )

        until(has_come)


def connectors_of(server):
    database = {
        "connector.class": "io.debezium.connector.postgresql.PostgresConnector",
        "database.port": server.port,
        "database.user": "postgres",
        "database.dbname": "postgres",
        "plugin.name": "pgoutput",
    }
    return {name: database | {"slot.name": name} | own for name, own in tables.CONNECTORS.items()}


def table_rows(server, table):
    """Return the rows of a table as PostgreSQL's driver reads them."""
    with psycopg.connect(server.url, connect_timeout=PATIENCE) as database:
        register_hstore(TypeInfo.fetch(database, "hstore"), database)
        casts = {str: "::text", Decimal: "::numeric", int: "::bigint"}
        names = (name + casts.get(column[1], "") for name, column in tables.TABLES[table].items())
        query = f"SELECT id, {', '.join(names)} FROM {table} ORDER BY id"
        return comparable(database.cursor(row_factory=dict_row).execute(query).fetchall())


def in_avro(topics):
    """Return the schema and the bytes that Apicurio's converter makes of some keys and values."""
    names = (name for name in topics if name.startswith(tables.IN_AVRO))
    texts = sorted({part for name in names for one in topics[name] for part in one[:2] if part})
    command = [*JAVA, "-cp", f"{JARS}/*", Path(__file__).with_name("Avro.java")]
    done = subprocess.run(command, input="\n".join(texts), stdout=subprocess.PIPE, encoding="utf-8")
    lines = done.stdout.splitlines()
    return dict(zip(texts, zip(lines[::2], lines[1::2], strict=True), strict=True))


def capture(broker):
    """Fill the topics of a broker.  Return their records, and the rows of the tables."""
    with (
        running(Postgresql, None, ["--wal_level=logical", "--timezone=Asia/Tokyo"]) as server,
        TemporaryDirectory() as folder,
        closing(Topics(broker, TOPICS)) as topics,
    ):
        pay = partial(tables.pay, partial(psycopg.connect, server.url))
        tables.create(server)
        connect = Connect(folder, broker, connectors_of(server))
        with connect.until(signal.SIGTERM):
            topics.wait_for_payment(3)
            tables.change_values(server)
            pay(10)
            topics.wait_for_payment(10)
        with connect.until(signal.SIGKILL):
            pay(20)
            topics.wait_for_payment(20)
        pay(30)
        with connect.until(signal.SIGKILL):
            topics.wait_for_payment(30)
        rows = {table: table_rows(server, table) for table in tables.TABLES}
    return {"topics": topics.records, "tables": rows, "avro": in_avro(topics.records)}


if __name__ == "__main__":
    with running(Broker) as own_broker:
        write_recording("postgresql", capture(own_broker))
