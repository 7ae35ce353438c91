"""Runs Debezium on MariaDB or MySQL, through a stop, kills and the loss of its offsets.

`python -m tests.runtime.operate.pipes.debezium.binlog_capture` writes the recordings anew.
"""

import signal
from contextlib import closing
from tempfile import TemporaryDirectory

from tests.runtime.operate.pipes.debezium import binlog_tables as tables
from tests.runtime.operate.pipes.debezium.capture import Connect, Topics
from tests.runtime.operate.pipes.debezium.recording import write_recording
from tests.runtime.operate.pipes.servers import Broker, Mariadb, Mysql, running

CLASSES = {"mariadb": "mariadb.MariaDbConnector", "mysql": "mysql.MySqlConnector"}


def connector_of(server, folder, number=0):
    """Return the settings of a connector.  Each one needs a `number` of its own."""
    return {
        "connector.class": f"io.debezium.connector.{CLASSES[server.connector]}",
        "database.port": server.port,
        "database.user": "root",
        "database.password": "",
        "database.server.id": 100 + number,
        "database.include.list": "shop",
        "include.schema.changes": "false",
        "schema.history.internal": "io.debezium.storage.file.history.FileSchemaHistory",
        "schema.history.internal.file.filename": f"{folder}/history-{number}",
    }


def capture(broker, kind):
    """Return the records of all topics, and the rows of the tables."""
    prefixes = {f"{kind.connector}-{name}": own for name, own in tables.CONNECTORS.items()}
    names = [f"{prefix}.shop.{table}" for prefix in prefixes for table in tables.TABLES]
    for prefix in prefixes:
        broker.topic(f"{prefix}.shop.signals")
    with (
        running(kind) as server,
        TemporaryDirectory() as folder,
        closing(Topics(broker, names)) as topics,
    ):
        tables.create(server)
        signals = {"signal.data.collection": "shop.signals"}
        connectors = {
            prefix: connector_of(server, folder, number) | signals | own
            for number, (prefix, own) in enumerate(prefixes.items())
        }
        connect = Connect(folder, broker, connectors)
        with connect.until(signal.SIGTERM):
            topics.wait_for_payment(3)
            tables.change_values(server)
            tables.pay(server, 10)
            topics.wait_for_payment(19)
        with connect.until(signal.SIGKILL):
            tables.pay(server, 20)
            tables.ask_for_incremental_snapshot(server)
            topics.wait_for_payment(3, times=2)
            tables.pay_in_bulk(server, 1_000)
            topics.wait_for_payment(999 + tables.BULK)
        tables.pay(server, 30)
        with connect.until(signal.SIGKILL):
            tables.pay_compressed(server, 40)
            topics.wait_for_payment(41)
        server.run("DELETE FROM payments WHERE id >= 1000")  # Debezium never sends these
        rows = {table: tables.table_rows(server, table) for table in tables.TABLES}
        connect.lose_offsets()
        with connect.until(signal.SIGKILL):
            topics.wait_for_payment(41, times=2)
            topics.wait_for_snapshot("things", [row["id"] for row in rows["things"]])
    return {"topics": topics.records, "tables": rows}


if __name__ == "__main__":
    with running(Broker) as own_broker:
        for database in (Mariadb, Mysql):
            if database.program:
                write_recording(database.connector, capture(own_broker, database))
