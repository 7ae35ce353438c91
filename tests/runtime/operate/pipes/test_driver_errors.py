"""The table of the drivers' errors, against the drivers' own codes."""

import sqlite3

import pytest

from bloomish.pipes import Refused, Unreachable
from bloomish.runtime.operate.pipes.driver_errors import (
    CODES,
    KAFKA,
    POSTGRESQL,
    SQLITE,
    ErrorClass,
    classify,
    translate,
)

NEWER_THAN_THE_LOWEST_DRIVER = {"_DESTROY_BROKER", "REBOOTSTRAP_REQUIRED"}


def test_each_code_is_listed_once_and_is_known_to_its_driver():
    kafka = pytest.importorskip("confluent_kafka")
    listed = {driver: " ".join(codes.values()).split() for driver, codes in CODES.items()}
    assert all(len(codes) == len({*codes}) for codes in listed.values())
    assert [code for code in listed[SQLITE] if not hasattr(sqlite3, f"SQLITE_{code}")] == []
    unknown = {code for code in listed[KAFKA] if not hasattr(kafka.KafkaError, code)}
    assert unknown <= NEWER_THAN_THE_LOWEST_DRIVER


@pytest.mark.parametrize(
    ("state", "words", "expected"),
    [
        ("25006", "cannot execute DELETE in a read-only transaction", "TRANSIENT"),
        ("40P01", "deadlock detected", "TRANSIENT"),
        ("57P01", "terminating connection due to administrator command", "TRANSIENT"),
        ("57P04", "the database was dropped", "ACCESS"),
        ("54000", "index row size 4016 exceeds btree version 4 maximum", "TOO_LARGE"),
        ("23505", "duplicate key value violates unique constraint", "BAD_VALUE"),
        ("42703", "column does not exist", "PERMANENT"),
        ("08P01", "query_wait_timeout", "TRANSIENT"),
        ("08P01", "transaction blocks not allowed in statement pooling mode", "PERMANENT"),
        (None, "connection failed: Connection refused", "NO_CONNECTION"),
        (None, "FATAL:  the database system is starting up", "TRANSIENT"),
        (None, 'FATAL:  password authentication failed for user "app"', "ACCESS"),
    ],
)
def test_an_error_of_postgresql_is_classified_by_its_state(state, words, expected):
    psycopg = pytest.importorskip("psycopg")
    error = (psycopg.errors.lookup(state) if state else psycopg.OperationalError)(words)
    assert classify(POSTGRESQL, error) is ErrorClass[expected]
    translated = translate(POSTGRESQL, error, "there")
    assert isinstance(translated, Unreachable) == (expected in ("TRANSIENT", "NO_CONNECTION"))
    assert isinstance(translated, Refused) == (expected in ("TOO_LARGE", "BAD_VALUE"))
    assert translated.what.split() == ["there:", *words.split()]


@pytest.mark.parametrize(
    ("name", "words", "expected"),
    [
        ("_AUTHENTICATION", "Authentication failed: Invalid username or password", "ACCESS"),
        ("_AUTHENTICATION", "handshake failed: Local: Broker transport failure", "NO_CONNECTION"),
        ("INVALID_PRODUCER_EPOCH", "old epoch", "TRANSIENT"),
        ("MSG_SIZE_TOO_LARGE", "too large", "TOO_LARGE"),
        ("INVALID_TRANSACTION_TIMEOUT", "larger than the maximum", "PERMANENT"),
    ],
)
def test_an_error_of_kafka_is_classified_by_its_name(name, words, expected):
    error_type = pytest.importorskip("confluent_kafka").KafkaError
    assert classify(KAFKA, error_type(getattr(error_type, name), words)) is ErrorClass[expected]


def test_a_locked_file_of_sqlite_is_retried_and_a_wrong_statement_is_not(tmp_path):
    holder, waiter = (sqlite3.connect(tmp_path / "locked.db", timeout=0) for _ in range(2))
    holder.execute("BEGIN IMMEDIATE")
    for statement, expected in (("BEGIN IMMEDIATE", "TRANSIENT"), ("SELECT x", "PERMANENT")):
        with pytest.raises(sqlite3.Error) as raised:
            waiter.execute(statement)
        assert classify(SQLITE, raised.value) is ErrorClass[expected]
    holder.close()
    waiter.close()
