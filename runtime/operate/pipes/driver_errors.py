"""Classifies the errors of the drivers by their codes: which ones pass, and which ones stay.

A code that the table lacks is permanent.  So an unknown error stops the command, which then shows
the driver's own words.  This file imports no driver.
"""

from collections.abc import Mapping
from enum import Enum
from typing import Any

from bloomish.ir.errors import BloomishError
from bloomish.runtime.operate.pipes.source_sink_interface import Refused, Unreachable


class Transient(Unreachable):
    """The server has answered, but cannot do the work now.  So its address is right."""


class ErrorClass(Enum):
    """What a command does about an error.  It retries the first two, and stops at the others."""

    NO_CONNECTION = "the server does not answer"
    TRANSIENT = "the server cannot do it now"
    ACCESS = "the address, the credentials or the rights are wrong"
    TOO_LARGE = "a row or a record exceeds a limit"
    ENCODING = "the database cannot store a character"
    BAD_VALUE = "a value violates a constraint, or does not fit its column"
    PERMANENT = "any other error"


SQLITE = "SQLite"
POSTGRESQL = "PostgreSQL"
KAFKA = "Kafka"

CODES: Mapping[str, Mapping[ErrorClass, str]] = {
    # The primary result codes.
    SQLITE: {
        ErrorClass.TRANSIENT: "BUSY LOCKED FULL PROTOCOL",
        ErrorClass.ACCESS: "CANTOPEN NOTADB PERM READONLY",
        ErrorClass.TOO_LARGE: "TOOBIG",
        ErrorClass.BAD_VALUE: "CONSTRAINT MISMATCH",
    },
    # An SQLSTATE, or else its class, which is its first two characters.
    POSTGRESQL: {
        ErrorClass.NO_CONNECTION: "08",
        ErrorClass.TRANSIENT: " ".join(
            (
                "25006",  # the server is read-only
                "25P03 25P04",  # the transaction has timed out
                "08P01",  # a pooler gives this code to all its own errors
                "40",  # a deadlock, or a conflict with another transaction
                "53",  # no disk space, memory or connection is left
                "55006 55P03",  # a lock is not available
                "57",  # a statement has timed out, or the server stops or starts
            )
        ),
        ErrorClass.ACCESS: "28 3D 3F 42501 57P04",
        ErrorClass.TOO_LARGE: "54 22001",
        ErrorClass.ENCODING: "22021 22P05",
        ErrorClass.BAD_VALUE: "22 23 44 P0001",  # the last one is the `RAISE` of a trigger
    },
    # The names in librdkafka.  Those with an underscore in front come from the client itself.
    KAFKA: {
        ErrorClass.NO_CONNECTION: """
            _TRANSPORT _RESOLVE _ALL_BROKERS_DOWN _TIMED_OUT _TIMED_OUT_QUEUE _MSG_TIMED_OUT
            _DESTROY _DESTROY_BROKER _UNKNOWN_BROKER NETWORK_EXCEPTION
            _UNKNOWN_TOPIC _UNKNOWN_PARTITION UNKNOWN_TOPIC_OR_PART UNKNOWN_TOPIC_ID
        """,
        # A transaction that has timed out gets the same codes as one of a fenced producer.  The
        # sink tells them apart when it reads its cursors again.  _NOENT means "No leaders found".
        ErrorClass.TRANSIENT: """
            _FENCED PRODUCER_FENCED INVALID_PRODUCER_EPOCH INVALID_TXN_STATE _STATE _FATAL
            INVALID_PRODUCER_ID_MAPPING UNKNOWN_PRODUCER_ID OUT_OF_ORDER_SEQUENCE_NUMBER
            CONCURRENT_TRANSACTIONS TRANSACTION_COORDINATOR_FENCED OPERATION_NOT_ATTEMPTED
            _INCONSISTENT _PURGE_QUEUE _PURGE_INFLIGHT _QUEUE_FULL _OUTDATED _RETRY _WAIT_COORD
            _WAIT_CACHE _IN_PROGRESS _PREV_IN_PROGRESS _NODE_UPDATE _ISR_INSUFF
            COORDINATOR_LOAD_IN_PROGRESS COORDINATOR_NOT_AVAILABLE NOT_COORDINATOR NOT_CONTROLLER
            LEADER_NOT_AVAILABLE NOT_LEADER_FOR_PARTITION BROKER_NOT_AVAILABLE
            REPLICA_NOT_AVAILABLE PREFERRED_LEADER_NOT_AVAILABLE OFFSET_NOT_AVAILABLE
            FENCED_LEADER_EPOCH UNKNOWN_LEADER_EPOCH INCONSISTENT_TOPIC_ID REBOOTSTRAP_REQUIRED
            NOT_ENOUGH_REPLICAS NOT_ENOUGH_REPLICAS_AFTER_APPEND KAFKA_STORAGE_ERROR
            REQUEST_TIMED_OUT THROTTLING_QUOTA_EXCEEDED _NOENT
            FETCH_SESSION_ID_NOT_FOUND INVALID_FETCH_SESSION_EPOCH
        """,
        ErrorClass.ACCESS: """
            _AUTHENTICATION _SSL SASL_AUTHENTICATION_FAILED UNSUPPORTED_SASL_MECHANISM
            ILLEGAL_SASL_STATE TOPIC_AUTHORIZATION_FAILED GROUP_AUTHORIZATION_FAILED
            CLUSTER_AUTHORIZATION_FAILED TRANSACTIONAL_ID_AUTHORIZATION_FAILED
        """,
        ErrorClass.TOO_LARGE: "MSG_SIZE_TOO_LARGE RECORD_LIST_TOO_LARGE",
        ErrorClass.BAD_VALUE: "INVALID_RECORD",
    },
}

OF_ONE_ROW = (ErrorClass.TOO_LARGE, ErrorClass.ENCODING, ErrorClass.BAD_VALUE)
"""The classes of the errors that one result causes, so that others may still be stored."""

STATES_OF_WORDS = {
    "authentication failed": "28P01",
    "no password supplied": "28P01",
    "pg_hba.conf": "28000",
    "not permitted to log in": "28000",
    "no such user": "28000",
    "certificate": "28000",
    "does not support SSL": "28000",
    "permission denied": "42501",
    "does not exist": "3D000",
    "no such database": "3D000",
    "statement pooling mode": "0A000",
    "unsupported startup parameter": "0A000",
    "read-only": "25006",
    "the database system is": "57P03",
    "too many c": "53300",
    "connection slots": "53300",
}
"""libpq gives no SQLSTATE for a failed login, and a pooler always the same.  So words stand in."""

LOST_CONNECTION = ("Local: Broker transport failure", "Local: Timed out", "Disconnected")
"""librdkafka reports a failed login also if only the connection was lost during the login."""

FIXES = {
    (SQLITE, ErrorClass.ACCESS): "check the path, and the rights to the file and its folder",
    (POSTGRESQL, ErrorClass.ACCESS): "check the URL, the password and the rights of the user",
    (POSTGRESQL, ErrorClass.TOO_LARGE): "widen the column, or drop an index of your own. Keep the "
    "index of an `upsert` key: that key cannot have more than about 2,700 bytes",
    (POSTGRESQL, ErrorClass.ENCODING): "use a database with the encoding UTF8",
    (KAFKA, ErrorClass.ACCESS): "check the settings for TLS and SASL, and the rights of the user",
    (KAFKA, ErrorClass.TOO_LARGE): "raise `max.message.bytes` of the topic, and add "
    "`?message.max.bytes=BYTES` to the URL",
}


def classify(driver: str, error: Any) -> ErrorClass:
    """Return the class of an `sqlite3.Error`, a `psycopg.Error` or a `KafkaError`."""
    for code in _codes(driver, error):
        for error_class, codes in CODES[driver].items():
            if code in codes.split():
                return error_class
    if driver == KAFKA and error.retriable():
        return ErrorClass.TRANSIENT
    return ErrorClass.PERMANENT


def is_permanent(driver: str, error: Any) -> bool:
    """Return whether another attempt would only repeat an error."""
    return classify(driver, error) not in (ErrorClass.NO_CONNECTION, ErrorClass.TRANSIENT)


def translate(driver: str, error: Any, where: str, fix: str = "") -> BloomishError:
    """Return an error with the driver's own words.  It is `Unreachable` if a retry may help.

    `where` begins the message.  `fix` is for a permanent error that has no fix of its own.
    """
    words = error.str() if driver == KAFKA else str(error)
    what = f"{where}: {' '.join(words.split())}"
    error_class = classify(driver, error)
    if error_class is ErrorClass.NO_CONNECTION:
        return Unreachable(what)
    if error_class is ErrorClass.TRANSIENT:
        return Transient(what)
    error_type = Refused if error_class in OF_ONE_ROW else BloomishError
    return error_type(what, fix=FIXES.get((driver, error_class), fix))


def null_column(driver: str, error: Any) -> str:
    """Return the column whose NOT NULL constraint an error of a database is about, or ""."""
    if driver == POSTGRESQL:
        return (error.diag.column_name or "") if error.sqlstate == "23502" else ""
    is_null = getattr(error, "sqlite_errorname", "") == "SQLITE_CONSTRAINT_NOTNULL"
    return str(error).rpartition(".")[2] if is_null else ""


def lacks_unique_index(driver: str, error: Any) -> bool:
    """Return whether a database has found no index for the key in `ON CONFLICT`."""
    if driver == POSTGRESQL:
        return bool(error.sqlstate == "42P10")
    return str(error).startswith("ON CONFLICT clause does not match")


def _codes(driver: str, error: Any) -> list[str]:
    """Return the codes under which the table may have an error, the most exact one first."""
    if driver == SQLITE:
        return getattr(error, "sqlite_errorname", "").split("_")[1:2]
    if driver == KAFKA:
        is_login = error.name() in ("_AUTHENTICATION", "_SSL")
        is_cut_off = is_login and any(words in error.str() for words in LOST_CONNECTION)
        return ["_TRANSPORT" if is_cut_off else error.name()]
    state = error.sqlstate
    is_operational = any(base.__name__ == "OperationalError" for base in type(error).__mro__)
    if is_operational and state in (None, "08P01"):
        known = (code for words, code in STATES_OF_WORDS.items() if words in str(error))
        state = next(known, state or "08006")
    return [state, state[:2]] if state else []
