"""Sinks with a real broker, a real PostgreSQL and a pooler.  `make test-hosted` runs these."""

import json
import os
import shutil
import signal
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing
from datetime import UTC, date, datetime, timedelta
from decimal import Decimal
from pathlib import Path
from random import Random
from uuid import UUID

import pytest

from bloomish import BloomishError, ir
from bloomish.pipes import Cursor, Results, Unreachable
from bloomish.runtime.operate.pipes import database_sinks
from bloomish.runtime.operate.pipes.database_sinks import PostgresqlSink
from bloomish.runtime.operate.pipes.driver_errors import Transient
from bloomish.runtime.operate.pipes.source_sink_interface import Incomplete, Replaced
from bloomish.runtime.operate.pipes.upserts import Upsert
from tests.pages import ROOT
from tests.runtime.operate.pipes.pipeline import PATIENCE, Pipeline, block
from tests.runtime.operate.pipes.test_kafka import read_all
from tests.runtime.operate.pipes.test_sink_retries import COPY, dead_letters
from tests.runtime.operate.pipes.test_upserts import (
    CHANGES,
    CHANGING,
    STOCK,
    stock_after,
    stock_moves,
)
from tests.waiting import until

pytestmark = pytest.mark.hosted
COLUMNS = [ir.Column("n", ir.Plain("int"), key=True), ir.Column("text", ir.Plain("str"))]


def kafka_sink(url):
    from bloomish.runtime.operate.pipes.kafka_sink import KafkaSink  # it needs the driver

    return KafkaSink(url)


def batch(number, *texts):
    """Return the arguments of a write whose last result has this number."""
    numbers = range(number - len(texts) + 1, number + 1)
    results = Results("node-0", "life", numbers, [*zip(numbers, texts, strict=True)])
    return results, [Cursor("node-0", "life", number)]


def write_with_retries(sink, *arguments):
    """Write as the runner does.  Return how many attempts have failed."""
    for failures in range(10):
        try:
            sink.write(*arguments)
        except Transient:
            sink.open("out", COLUMNS)
        else:
            return failures
    raise AssertionError("the sink would try for ever")


def assert_permanent(attempt, words):
    with pytest.raises(BloomishError, match=words) as raised:
        attempt()
    assert not isinstance(raised.value, Unreachable)


@pytest.mark.skipif(not shutil.which("javac"), reason="there is no compiler for Java")
@pytest.mark.usefixtures("broker")  # it skips the test if there are no jars
def test_a_sink_starts_on_a_broker_that_refuses_small_segments():
    from confluent_kafka import KafkaException

    from tests.runtime.operate.pipes.servers import Broker, running

    with running(Broker, None, Path(__file__).with_name("SegmentPolicy.java")) as managed:
        with pytest.raises(KafkaException, match="POLICY_VIOLATION"):
            managed.topic("small", config={"segment.bytes": str(16 << 20)})
        with closing(kafka_sink(managed.topic("managed"))) as sink:
            sink.open("out", COLUMNS)
            sink.write(*batch(1, "a"))
            assert sink.open("out", COLUMNS) == [Cursor("node-0", "life", 1)]


def test_a_sink_warns_of_a_topic_that_was_made_anew(broker, caplog):
    url, cursors = broker.topic("anew"), [Cursor("node-0", "life", 1)]
    with closing(kafka_sink(url)) as sink:
        sink.open("out", COLUMNS)
        sink.write(Results("node-0", "life", [1], [(1, "a")]), cursors)
        assert sink.open("out", COLUMNS) == cursors and "made anew" not in caplog.text
        broker.admin.delete_topics(["anew"])["anew"].result()
        broker.wait_for("anew", 0)
        broker.topic("anew")
        assert sink.open("out", COLUMNS) == cursors and "made anew" in caplog.text


def test_postgresql_is_checked_for_its_table_and_its_rows(postgresql, caplog):
    def write(number):
        sink.write(Results("n", "life", [number], [(number, "a")]), [Cursor("n", "life", number)])

    with closing(PostgresqlSink(postgresql.url, "checked")) as sink:
        sink.open("out", COLUMNS)
        write(1)
        assert not caplog.text
        postgresql.run("TRUNCATE checked")
        write(2)
        assert "has 0 rows, but the sink has stored 1 result" in caplog.text
    postgresql.run(
        "CREATE USER writer; GRANT INSERT ON checked TO writer; "
        "GRANT ALL ON bloomish_cursors TO writer"
    )
    with closing(PostgresqlSink(postgresql.url.replace("postgres@", "writer@"), "checked")) as sink:
        sink.open("out", COLUMNS)
        assert "cannot count the rows" in caplog.text
        write(3)
        postgresql.run("DROP TABLE checked")
        with pytest.raises(Incomplete, match="the table checked is gone"):
            write(4)
        with pytest.raises(Incomplete, match="the table checked is gone"):
            sink.open("out", COLUMNS)
    assert postgresql.rows("SELECT number FROM bloomish_cursors WHERE target = 'checked'") == [(3,)]


def test_a_new_sink_fences_the_old_one_and_aborts_its_results(broker):
    url = broker.topic("results")
    with closing(kafka_sink(url)) as old, closing(kafka_sink(url)) as new:
        assert old.open("out", COLUMNS) == []
        old.write(*batch(1, "old"))
        old._producer.begin_transaction()  # it stops in the middle of its next write
        old._producer.produce("results", '{"n": 2, "text": "aborted"}')
        old._producer.flush(PATIENCE)
        assert new.open("out", COLUMNS) == [Cursor("node-0", "life", 1)]
        with pytest.raises(Unreachable), old._topic.translate_errors():
            old._producer.commit_transaction(PATIENCE)
        with pytest.raises(Replaced):
            old.open("out", COLUMNS)
        new.write(*batch(2, "new"))  # the old sink has not fenced it
    assert [json.loads(one)["text"] for one in read_all(url, {}, 2)] == ["old", "new"]


def test_postgresql_gets_each_type_and_one_of_two_sinks(postgresql):
    values = {
        "int": -(1 << 63),
        "float": float("inf"),
        "bool": True,
        "str": "tab\t'é'\\N\n",
        "bytes": b"\0\xff",
        "Decimal": Decimal("0.10"),
        "date": date(2030, 1, 31),
        "datetime": datetime(2030, 1, 31, 10, tzinfo=UTC),
        "timedelta": timedelta(days=1, microseconds=1),
        "UUID": UUID(int=7),
    }
    columns = [ir.Column(name, ir.Plain(name)) for name in values]
    columns += [
        ir.Column('a "b"', ir.TupleOf((ir.Plain("int"),))),
        ir.Column("nul", ir.Plain("str")),
    ]
    batch = Results("node-0", "life", [1], [(*values.values(), (1,), "\0")]), [Cursor("n", "l", 1)]
    sinks = [PostgresqlSink(postgresql.url, "public.All Types") for _ in range(2)]
    with closing(sinks[0]) as one, closing(sinks[1]) as other:
        assert one.open("out", columns) == other.open("out", columns) == []
        other.write(*batch)
        with pytest.raises(Replaced):
            one.write(*batch)
        assert other.open("out", columns) == batch[1]
    assert postgresql.rows('SELECT * FROM "All Types"') == [(*values.values(), [1], "\ufffd")]


def test_a_new_sink_waits_for_the_transaction_of_the_old_one(postgresql):
    def meet(target, rows):
        opening.append(pool.submit(new.open, "out", COLUMNS))
        until(lambda: postgresql.rows("SELECT 1 FROM pg_locks WHERE NOT granted"))

    opening = []
    sinks = [PostgresqlSink(postgresql.url, "together") for _ in range(2)]
    with closing(sinks[0]) as old, closing(sinks[1]) as new, ThreadPoolExecutor(1) as pool:
        assert old.open("out", COLUMNS) == []
        old._insert_rows = meet
        old.write(*batch(1, "a"))
        assert opening[0].result() == [Cursor("node-0", "life", 1)]


def test_a_sink_goes_on_after_its_own_transaction_has_timed_out(broker):
    url = broker.topic("slow")
    with closing(kafka_sink(f"{url}?transaction.timeout.ms=2000")) as sink:
        sink.open("out", COLUMNS)
        producer = sink._producer

        class Pausing:
            def __getattr__(self, name):
                if name == "commit_transaction":
                    producer.flush(PATIENCE)
                    time.sleep(5)
                return getattr(producer, name)

        sink._producer = Pausing()
        assert write_with_retries(sink, *batch(1, "once")) >= 1
    assert read_all(url, {}, 1) == ['{"n": 1, "text": "once"}']


def test_a_small_message_limit_stops_only_a_record_that_exceeds_it(broker):
    url = broker.topic("small", config={"max.message.bytes": "4000"})
    with closing(kafka_sink(url)) as sink:
        sink.open("out", COLUMNS)
        assert write_with_retries(sink, *batch(500, *["x" * 100] * 500)) >= 1
        assert_permanent(lambda: write_with_retries(sink, *batch(501, "x" * 5000)), "too large")
    assert [json.loads(value)["n"] for value in read_all(url, {}, 500)] == [*range(1, 501)]


def test_a_wrong_password_of_a_broker_is_named(broker):
    broker.topic("guarded")
    login = "security.protocol=SASL_PLAINTEXT&sasl.mechanism=PLAIN&sasl.username=app"
    url = f"kafka://{broker.sasl_address}/guarded?{login}&sasl.password="
    with closing(kafka_sink(f"{url}wrong")) as sink:
        assert_permanent(lambda: sink.open("out", COLUMNS), "Invalid username or password")
    with closing(kafka_sink(f"{url}right")) as sink:
        assert sink.open("out", COLUMNS) == []


def test_a_result_that_deletes_is_a_tombstone(broker):
    from confluent_kafka import Consumer, TopicPartition

    url = broker.topic("compacted", config={"cleanup.policy": "compact"})
    with closing(kafka_sink(url)) as sink:
        sink.upsert = Upsert(CHANGING, ["key"], "gone")
        sink.open("out", sink.upsert.columns)
        sink.write(Results("n", "life", [1, 2], CHANGES[:2]), [Cursor("n", "life", 2)])
    with closing(Consumer(broker.settings | {"group.id": "reader"})) as reader:
        reader.assign([TopicPartition("compacted", 0, 0)])
        records = [(record.key(), record.value()) for record in reader.consume(2, PATIENCE)]
    assert records == [(b'{"key": [1]}', b'{"key": [1], "50%s": "a"}'), (b'{"key": [1]}', None)]


def test_a_keyed_table_behind_a_pooler(postgresql):
    import psycopg

    from tests.runtime.operate.pipes.servers import Pooler, running

    with (
        running(Pooler, postgresql) as pooler,
        closing(PostgresqlSink(pooler.url, "pooled")) as sink,
    ):
        with psycopg.connect(pooler.url) as first, psycopg.connect(pooler.url) as second:
            first.execute("SELECT 1")  # now the pool has two connections
            second.execute("SELECT 1")
        sink.upsert = Upsert(CHANGING, ["key"], "gone")
        sink.open("out", sink.upsert.columns)
        for number, change in enumerate(CHANGES * 3, 1):
            sink.write(Results("n", "life", [number], [change]), [Cursor("n", "life", number)])
        with psycopg.connect(pooler.url) as other:
            assert other.execute("SHOW statement_timeout").fetchone() == ("0",)
    assert postgresql.rows("SELECT * FROM pooled ORDER BY 1") == [([1], "c"), ([2], "e")]


@pytest.mark.parametrize("encoding", ["LATIN1", "SQL_ASCII"])
def test_a_database_in_another_encoding(encoding, postgresql):
    name = encoding.lower()
    postgresql.run(f"CREATE DATABASE {name} ENCODING {encoding} TEMPLATE template0")
    with closing(PostgresqlSink(postgresql.url.rpartition("/")[0] + f"/{name}", "")) as sink:
        sink.open("out", COLUMNS)
        sink.write(*batch(1, "é"))
        assert sink.open("out", COLUMNS) == [Cursor("node-0", "life", 1)]
        assert sink._database.execute("SELECT text FROM out").fetchall() == [("é",)]
        if encoding == "LATIN1":
            assert_permanent(lambda: sink.write(*batch(2, "€")), "has no equivalent in encoding")


def test_permanent_errors_of_postgresql_have_its_own_words(postgresql):
    postgresql.run("CREATE TABLE indexed (n bigint, text text); CREATE INDEX ON indexed (text)")
    with closing(PostgresqlSink(postgresql.url, "indexed")) as sink:
        sink.open("out", COLUMNS)
        long = Random(0).randbytes(2000).hex()
        assert_permanent(lambda: sink.write(*batch(1, long)), "index row size")
    postgresql.run("CREATE USER guarded PASSWORD 'right'")
    rules = postgresql.folder / "data" / "pg_hba.conf"
    rules.write_text(f"host all guarded 127.0.0.1/32 scram-sha-256\n{rules.read_text()}")
    postgresql.restart()
    sink = PostgresqlSink(postgresql.url.replace("postgres@", "guarded:wrong@"), "")
    assert_permanent(lambda: sink.open("out", COLUMNS), "password authentication failed")


@pytest.mark.parametrize("server", ["postgresql", "broker"])
def test_a_key_that_is_too_long_becomes_a_dead_letter(server, request, tmp_path):
    running = request.getfixturevalue(server)
    long = "a" + Random(0).randbytes(4000).hex()
    if server == "broker":
        place = [f"stock={running.topic('poison', config={'max.message.bytes': '4000'})}"]
    else:
        place = [f"stock={running.url}", "--table", "poison"]
    program = block(ROOT / "docs" / "reference" / "sinks.md", "stock.py")
    with Pipeline(tmp_path, program, ["shop-0"]) as pipeline:
        moves = ([time, item, 1, time] for time, item in enumerate(["a", long, "b"]))
        pipeline.append("moves.jsonl", map(json.dumps, moves))
        pipeline.run("source", "move=moves.jsonl", "--lateness", 0, "--end")
        said = pipeline.run("sink", *place, "--until-quiet", status=2)
        assert "1 result stored" in said and "--dead-letter" in said and long not in said
        said = pipeline.run(
            "sink", *place, "--until-quiet", "--dead-letter", "dead.jsonl", status=1
        )
    assert "1 result stored, 1 refused" in said
    assert [result["item"] for result in dead_letters(pipeline)] == [long]


@pytest.mark.parametrize(
    ("columns", "advice"),
    [
        ("n int PRIMARY KEY, text text, tenant text NOT NULL", "does not write the column tenant"),
        ("n int PRIMARY KEY, renamed text", "takes the results. The nodes"),
        ("n int, text text", "needs a unique index"),
    ],
)
def test_an_error_of_the_whole_table_is_no_refused_result(columns, advice, postgresql, caplog):
    postgresql.run(f"DROP TABLE IF EXISTS migrated; CREATE TABLE migrated ({columns})")
    with closing(PostgresqlSink(postgresql.url, "migrated")) as sink:
        sink.upsert = Upsert(COLUMNS, ["n"], "")
        sink.open("out", sink.upsert.columns)
        with pytest.raises(BloomishError, match=advice) as raised:
            sink.write(*batch(500, *["a"] * 500))
    assert type(raised.value) is BloomishError and not caplog.text


def test_a_server_that_hangs_is_given_up(postgresql, monkeypatch):
    with closing(PostgresqlSink(postgresql.url, "hanging")) as sink:
        sink.open("out", COLUMNS)
        backend = sink._database.info.backend_pid
        os.kill(backend, signal.SIGSTOP)
        monkeypatch.setattr(database_sinks, "TRANSACTION_SECONDS", 1)
        try:
            with pytest.raises(Unreachable, match="has not answered for 1 s"):
                sink.write(*batch(1, "a"))
        finally:
            os.kill(backend, signal.SIGCONT)
        monkeypatch.undo()
        assert sink.open("out", COLUMNS) == []


def test_a_keyed_table_is_right_after_a_failover_and_a_second_sink(postgresql, tmp_path):
    def set_read_only(value):
        postgresql.run(f"ALTER SYSTEM SET default_transaction_read_only = {value}")
        postgresql.run("SELECT pg_reload_conf()")

    def feed(part, *more):
        pipeline.append("moves.jsonl", map(json.dumps, part))
        pipeline.run("source", "move=moves.jsonl", "--id", "id", "--lateness", 5, *more)

    moves = stock_moves(300)
    sink = "sink", f"level={postgresql.url}"
    with Pipeline(tmp_path, STOCK.format(rules="InTimeOrder", count=1), ["shop-0"]) as pipeline:
        pipeline.callback(set_read_only, "off")
        set_read_only("on")
        pipeline.start("old", *sink)
        feed(moves[:100], "--until-quiet")
        until(lambda: "read-only" in pipeline.log("old"))
        set_read_only("off")
        until(lambda: postgresql.rows("SELECT 1 FROM level"))
        set_read_only("on")
        feed(moves[100:200], "--until-quiet")
        until(lambda: "in a read-only transaction" in pipeline.log("old"))
        postgresql.restart()
        set_read_only("off")
        until(lambda: "lag 0" in pipeline.run("status", status=None).partition(": sink")[2])
        pipeline.run(*sink, "--until-quiet")
        feed(moves[200:], "--end")
        assert pipeline.processes["old"].wait(PATIENCE) == 2
        assert "a newer sink writes to the table level" in pipeline.log("old")
        pipeline.run(*sink, "--until-quiet")
    assert dict(postgresql.rows("SELECT item, count FROM level")) == stock_after(moves)


@pytest.mark.parametrize("loses_a_commit", [False, True])
def test_a_sink_follows_a_promoted_standby_unless_that_lacks_results(loses_a_commit, tmp_path):
    from tests.runtime.operate.pipes.servers import Postgresql, running

    def feed(number):
        pipeline.append("given.jsonl", [json.dumps([number])])
        pipeline.run("source", "given=given.jsonl", "--until-quiet")

    with ExitStack() as stack:
        primary = stack.enter_context(running(Postgresql))
        standby = stack.enter_context(running(Postgresql, primary))
        pipeline = stack.enter_context(Pipeline(tmp_path, COPY, ["node-0"]))
        hosts = f"127.0.0.1:{standby.port},127.0.0.1:{primary.port}"
        pipeline.start("sink", "sink", f"copy=postgresql://postgres@{hosts}/postgres")
        feed(1)
        until(lambda: standby.rows("SELECT n FROM copy"))
        if loses_a_commit:
            standby.close()
            feed(2)
            until(lambda: "stored 2 results" in pipeline.run("status", status=None))
        primary.close()
        if loses_a_commit:
            standby.start()
        feed(3)
        until(lambda: "read-only" in pipeline.log("sink"))
        standby.run("SELECT pg_promote()")
        if loses_a_commit:
            assert pipeline.processes["sink"].wait(PATIENCE) == 1
            assert "has lost its last commits" in pipeline.log("sink")
        else:
            until(lambda: standby.rows("SELECT n FROM copy ORDER BY n") == [(1,), (3,)])


def test_postgresql_appends_under_row_level_security(postgresql):
    postgresql.run(
        "CREATE USER tenant; GRANT ALL ON SCHEMA public TO tenant; "
        'CREATE TABLE "100% secured" (n bigint, text text); '
        'ALTER TABLE "100% secured" ENABLE ROW LEVEL SECURITY; '
        'CREATE POLICY small ON "100% secured" USING (n < 3); '
        'GRANT ALL ON "100% secured" TO tenant'
    )
    with closing(PostgresqlSink(postgresql.url, "unsecured")) as owner:
        owner.open("out", COLUMNS)  # this creates the table of the cursors, if it is missing
    postgresql.run("GRANT ALL ON bloomish_cursors TO tenant")
    url = postgresql.url.replace("postgres@", "tenant@")
    with closing(PostgresqlSink(url, "100% secured")) as sink:
        sink.open("out", COLUMNS)
        sink.write(*batch(2, "a", "b"))
        assert_permanent(lambda: sink.write(*batch(3, "c")), "row-level security")
    assert postgresql.rows('SELECT * FROM "100% secured" ORDER BY n') == [(1, "a"), (2, "b")]


@pytest.mark.parametrize("is_upsert", [False, True])
def test_postgresql_fills_arrays_with_lists(postgresql, is_upsert):
    def listed(item):
        return ir.Plain("List", ir.Plain(item) if isinstance(item, str) else item)

    texts = ("a,b", 'say "hi"', "NULL", "", "back\\slash", "{é}")
    day = date(2030, 1, 31)
    cells = [
        ("text[]", listed("str"), texts, [*texts]),
        ("text[]", listed("str"), (), []),
        ("text[]", ir.Plain("Optional", listed("str")), None, None),
        ("integer[]", listed(ir.Plain("Optional", ir.Plain("int"))), (1, None), [1, None]),
        ("bigint[]", listed(listed("int")), ((1, 2), (3, 4)), [[1, 2], [3, 4]]),
        ("bigint[]", ir.Lattice("SetUnion", (ir.Plain("int"),)), frozenset({9, 2}), [2, 9]),
        ("boolean[]", listed("bool"), (True, False), [True, False]),
        ("bytea[]", listed("bytes"), (b"\0\\",), [b"\0\\"]),
        ("date[]", listed("date"), (day,), [day]),
        ("jsonb[]", listed(listed("str")), (("a",), ()), [["a"], []]),
        ("jsonb", listed("str"), ("a",), ["a"]),
    ]
    table = f"arrays_{is_upsert}".lower()
    definitions = ", ".join(f"c{place} {cell[0]}" for place, cell in enumerate(cells))
    postgresql.run(f"CREATE TABLE {table} (n bigint PRIMARY KEY, {definitions})")
    columns = [COLUMNS[0], *(ir.Column(f"c{place}", cell[1]) for place, cell in enumerate(cells))]
    row = (1, *(cell[2] for cell in cells))
    with closing(PostgresqlSink(postgresql.url, table)) as sink:
        if is_upsert:
            sink.upsert = Upsert(columns, ["n"], "")
        sink.open("out", columns)
        sink.write(Results("n", "life", [1], [row]), [Cursor("n", "life", 1)])
    assert postgresql.rows(f"SELECT * FROM {table}") == [(1, *(cell[3] for cell in cells))]
