"""A Kafka broker and some databases on loopback, which a test can kill and start again."""

import os
import shutil
import signal
import socket
import subprocess
from contextlib import closing, contextmanager, suppress
from pathlib import Path
from tempfile import TemporaryDirectory

import psycopg
from confluent_kafka import KafkaException, Producer
from confluent_kafka.admin import AdminClient, NewTopic

from benchmarks.postgres import programs
from tests.pages import ROOT
from tests.runtime.node.replicas import free_port
from tests.runtime.operate.pipes.pipeline import PATIENCE
from tests.waiting import until

JARS = Path(os.environ.get("KAFKA_LIBS") or ROOT / "build" / "kafka")
"""`make build/kafka` fetches the broker from Maven.  KAFKA_LIBS may name another folder."""
JAVA = "java", "-Xmx512m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1"
BROKER = """
process.roles=broker,controller
node.id=1
controller.quorum.voters=1@127.0.0.1:{controller}
listeners=PLAINTEXT://127.0.0.1:{port},SASL://{sasl},CONTROLLER://127.0.0.1:{controller}
advertised.listeners=PLAINTEXT://127.0.0.1:{port},SASL://{sasl}
listener.security.protocol.map=PLAINTEXT:PLAINTEXT,SASL:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT
sasl.enabled.mechanisms=PLAIN
listener.name.sasl.plain.sasl.jaas.config={login} required user_app="right";
transaction.abort.timed.out.transaction.cleanup.interval.ms=500
log.cleaner.dedupe.buffer.size=4194304
controller.listener.names=CONTROLLER
log.dirs={folder}/log
auto.create.topics.enable=false
offsets.topic.replication.factor=1
offsets.topic.num.partitions=1
transaction.state.log.replication.factor=1
transaction.state.log.min.isr=1
transaction.state.log.num.partitions=1
broker.heartbeat.interval.ms=500
broker.session.timeout.ms=6000
"""
POOLER = """
[databases]
postgres = host=127.0.0.1 port={server} user=postgres
[pgbouncer]
listen_addr = 127.0.0.1
listen_port = {port}
unix_socket_dir =
auth_type = any
pool_mode = transaction
server_round_robin = 1
"""


class Server:
    def __init__(self, command, last_signal, **options):
        self._command, self._last_signal = command, last_signal
        self._options = options | {"stdout": subprocess.DEVNULL, "stderr": subprocess.DEVNULL}
        self.start()

    def start(self):
        self._process = subprocess.Popen(self._command, **self._options)
        until(lambda: self._process.poll() is not None or self._answers())
        assert self._process.poll() is None

    def close(self):
        self._process.send_signal(self._last_signal)
        self._process.wait()

    def restart(self):
        """End the server as a crash would, and start it again."""
        self.close()
        self.start()


class Broker(Server):
    """A broker with its controller, or the second broker of the cluster of a `first` one.

    `policy` is a Java file with a class that judges each new topic.
    """

    def __init__(self, folder, first=None, policy=None):
        self._port, settings = free_port(), Path(folder, "broker.properties")
        self.address = f"127.0.0.1:{self._port}"
        self.logs = Path(folder, "log")
        self.settings = {"bootstrap.servers": self.address, "enable.metrics.push": False}
        self.settings["log_level"] = 0
        self.sasl_address = f"127.0.0.1:{free_port()}"
        self.controller = first.controller if first else free_port()
        self._brokers = 2 if first else 1
        ports = {"port": self._port, "controller": self.controller, "sasl": self.sasl_address}
        login = "org.apache.kafka.common.security.plain.PlainLoginModule"
        text = BROKER.format(folder=folder, login=login, **ports)
        if first:
            text = text.replace("broker,controller\nnode.id=1", "broker\nnode.id=2")
            text = text.replace(f",CONTROLLER://127.0.0.1:{self.controller}", "")
        if policy:
            subprocess.run(["javac", "-cp", f"{JARS}/*", "-d", folder, policy], check=True)
            text += f"create.topic.policy.class.name={policy.stem}\n"
        settings.write_text(text)
        java = [*JAVA, "-cp", f"{JARS}/*:{folder}"]
        formatting = ["kafka.tools.StorageTool", "format", "-t", "A" * 21 + "Q", "-c", settings]
        subprocess.run([*java, *formatting], check=True, capture_output=True)
        super().__init__([*java, "kafka.Kafka", settings], signal.SIGKILL)

    def _answers(self):
        with suppress(OSError, KafkaException), socket.create_connection(("127.0.0.1", self._port)):
            self.admin = AdminClient(self.settings)
            return len(self.admin.list_topics(timeout=5).brokers) >= self._brokers
        return False

    def topic(self, name, partitions=1, config=None):
        """Create a topic, and return its URL."""
        self.admin.create_topics([NewTopic(name, partitions, 1, config=config or {})])[
            name
        ].result()
        self.wait_for(name, partitions)
        return f"kafka://{self.address}/{name}"

    def wait_for(self, name, partitions):
        def count():
            topic = self.admin.list_topics(timeout=PATIENCE).topics.get(name)
            return len(topic.partitions) if topic else 0

        until(lambda: count() == partitions)

    def produce(self, topic, values, partitions=1, first=0):
        """Append values to some partitions, in turn."""
        producer = Producer(self.settings | {"enable.idempotence": True})
        for number, value in enumerate(values):
            producer.produce(topic, value, partition=first + number % partitions)
        assert producer.flush(PATIENCE) == 0


class Postgresql(Server):
    """A new server, or a standby that follows a `primary`."""

    def __init__(self, folder, primary=None, options=()):
        port, tools = free_port(), programs()
        self.port, self.folder = port, Path(folder)
        self.url = f"postgresql://postgres@127.0.0.1:{port}/postgres"
        user = (
            {"user": "nobody", "extra_groups": []} if os.geteuid() == 0 else {}
        )  # it refuses root
        if user:
            shutil.chown(folder, "nobody")
        first = "-D data -U postgres --no-sync --auth trust --encoding UTF8 --locale C".split()
        creation = [tools / "initdb", *first]
        if primary:
            copying = "-D data --no-sync --write-recovery-conf --checkpoint fast".split()
            creation = [tools / "pg_basebackup", "--dbname", primary.url, *copying]
        subprocess.run(creation, check=True, capture_output=True, cwd=folder, **user)
        settings = f"--port={port}", "--listen_addresses=127.0.0.1", "--unix_socket_directories="
        command = [tools / "postgres", "-D", "data", *settings, "--fsync=off", *options]
        super().__init__(command, signal.SIGQUIT, cwd=folder, **user)

    def _answers(self):
        with suppress(psycopg.OperationalError):
            return bool(self.rows("SELECT 1"))
        return False

    def run(self, statements):
        writable = "-c default_transaction_read_only=off"
        with psycopg.connect(self.url, autocommit=True, options=writable) as database:
            database.execute(statements)

    def rows(self, query):
        with psycopg.connect(self.url) as database, suppress(psycopg.errors.UndefinedTable):
            return database.execute(query).fetchall()
        return []


class Mariadb(Server):
    """A new server with a binary log, and the database `shop`."""

    connector = "mariadb"
    program = shutil.which("mariadbd") or shutil.which("/usr/sbin/mariadbd")
    creation = "mariadb-install-db", "--no-defaults", "--auth-root-authentication-method=normal"
    options = "--binlog-format=ROW", "--character-set-server=utf8mb4"

    def __init__(self, folder):
        self.port = free_port()
        files = [f"--datadir={folder}/data", *["--user=root"] * (os.geteuid() == 0)]
        subprocess.run([*self.creation, *files], check=True, capture_output=True)
        network = f"--port={self.port}", "--bind-address=127.0.0.1", f"--socket={folder}/socket"
        log = "--log-bin=bin", "--server-id=1", "--default-time-zone=+00:00"
        command = [self.program, "--no-defaults", *files, *network, *log, *self.options]
        super().__init__(command, signal.SIGKILL)

    def _answers(self):
        return not self._client("CREATE DATABASE IF NOT EXISTS shop").returncode

    def _client(self, statements):
        login = "--no-defaults", "--host=127.0.0.1", f"--port={self.port}", "--user=root"
        plain = "--batch", "--raw", "--skip-column-names", "--default-character-set=utf8mb4"
        command = ["mariadb", *login, *plain]
        return subprocess.run(command, input=statements, capture_output=True, encoding="utf-8")

    def run(self, statements):
        """Run some statements in one session, and return the lines of their results."""
        done = self._client(f"USE shop; {statements}")
        assert not done.returncode, done.stderr
        return done.stdout.splitlines()


class Mysql(Mariadb):
    """Debian has no MySQL, so MYSQLD must name its server.  MariaDB's client talks to it."""

    connector = "mysql"
    program = os.environ.get("MYSQLD", "")
    creation = program, "--no-defaults", "--initialize-insecure"
    options = "--mysqlx=OFF", "--gtid-mode=ON", "--enforce-gtid-consistency=ON"


class Pooler(Server):
    """PgBouncer in transaction mode.  It takes its connections to the server in turn."""

    def __init__(self, folder, server):
        port, settings = free_port(), Path(folder, "pgbouncer.ini")
        self.url = server.url.replace(str(server.port), str(port))
        Path(folder).chmod(0o755)
        settings.write_text(POOLER.format(server=server.port, port=port))
        user = ["--user", "nobody"] if os.geteuid() == 0 else []
        program = shutil.which("pgbouncer") or "/usr/sbin/pgbouncer"
        super().__init__([program, *user, settings], signal.SIGKILL)

    def _answers(self):
        with suppress(psycopg.OperationalError), psycopg.connect(self.url):
            return True
        return False


@contextmanager
def running(kind, *more):
    with TemporaryDirectory() as folder, closing(kind(folder, *more)) as server:
        yield server
