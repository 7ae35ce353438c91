"""The tables that Debezium captures, the statements that change them, and its settings."""

from datetime import date, datetime, timedelta
from decimal import Decimal
from uuid import UUID

from bloomish import Json

UUIDS = "a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11", "00000000-0000-0000-0000-000000000007"
THINGS = {
    "small": ("smallint", int, "-32768", "7"),
    "big": ("bigint", int, "9223372036854775807", "0"),
    "single": ("real", float, "1.5", "-0.25"),
    "wide": ("double precision", float, "0.1", "-1e300"),
    "flag": ("boolean", bool, "true", "false"),
    "words": ("text", str, 'Zoë "said"', ""),
    "code": ("char(3)", str, "abc", "123"),
    "mood": ("mood", str, "glad", "sad"),
    "price": ("numeric(12, 2)", Decimal, "1234.56", "-0.01"),
    "whole": ("numeric(10)", int, "1234567890", "-128"),
    "ratio": ("numeric", Decimal, "3.14159265", "-1000"),
    "day": ("date", date, "2030-01-31", "1969-12-31"),
    "stamp_ms": ("timestamp(3)", datetime, "2030-01-31 09:00:00.123", "1969-07-20 20:17:40"),
    "stamp_us": ("timestamp", datetime, "2030-01-31 09:00:00.123456", "1900-01-01 00:00:00.5"),
    "zoned": ("timestamptz", datetime, "2030-01-31 09:00:00.123456+05:30", "1970-01-01 00:00Z"),
    "clock_ms": ("time(3)", timedelta, "09:30:00.25", "00:00"),
    "clock_us": ("time", timedelta, "23:59:59.999999", "00:00:01"),
    "span": ("interval", timedelta, "3 days 04:05:06.5", "-90 minutes"),
    "token": ("uuid", UUID, *UUIDS),
    "photo": ("bytea", bytes, r"\x00ff10abcd", r"\x"),
    "doc": ("jsonb", Json, '{"plan": "gold", "seats": [1, 2.5, null]}', '"text"'),
    "raw": ("json", Json, '[{"a": {"b": true}}]', "12"),
    "pairs": ("hstore", Json, "a=>1, b=>NULL", ""),
    "bits": ("bit(10)", str, "1000000011", "0000000000"),
    "cash": ("money", Decimal, "12.34", "-0.01"),
    "page": ("xml", str, "<a>b</a>", "<c/>"),
    "host": ("inet", str, "192.0.2.1/24", "2001:db8::1/64"),
    "during": ("int4range", str, "[1,5)", "empty"),
    "numbers": ("integer[]", list[int | None], "{1,NULL,-3}", "{}"),
    "bigs": ("bigint[]", list[int], "{9007199254740993}", "{}"),
    "tags": ("text[]", list[str], '{a,"b c"}', '{""}'),
    "prices": ("numeric(8, 3)[]", list[Decimal], "{1.5,-2.125}", "{0}"),
    "ratios": ("numeric[]", list[Decimal], "{1.5,100}", "{}"),
    "days": ("date[]", list[date], "{2030-01-31,1960-02-29}", "{}"),
    "stamps": ("timestamp[]", list[datetime], '{"2030-01-31 09:00:00.5"}', "{}"),
    "zoneds": ("timestamptz[]", list[datetime], '{"2030-01-31 09:00:00+01"}', "{}"),
    "tokens": ("uuid[]", list[UUID], "{" + ",".join(UUIDS) + "}", "{}"),
    "docs": ("jsonb[]", list[Json], r'{"{\"a\": 1}","[2]"}', "{}"),
}
"""For each column: its type in PostgreSQL, its type in the input, and two values."""
LARGE = {
    "words": ("text", str, "repeat('x', 3000)"),
    "photo": ("bytea", bytes, "repeat('x', 3000)::bytea"),
    "doc": ("jsonb", Json, "to_jsonb(repeat('x', 3000))"),
    "pairs": ("hstore", Json, "hstore('a', repeat('x', 3000))"),
    "tags": ("text[]", list[str], "array_fill('x'::text, '{900}')"),
    "numbers": ("integer[]", list[int], "array_fill(1, '{900}')"),
    "bigs": ("bigint[]", list[int], "array_fill(1, '{400}')"),
    "tokens": ("uuid[]", list[UUID], f"array_fill('{UUIDS[0]}'::uuid, '{{200}}')"),
    "docs": ("jsonb[]", list[Json], "array_fill('1'::jsonb, '{300}')"),
    "days": ("date[]", list[date], "array_fill('2030-01-31'::date, '{900}')"),
    "stamps": ("timestamp[]", list[datetime], "array_fill('2030-01-31'::timestamp, '{400}')"),
    "photos": ("bytea[]", list[bytes], "array_fill('x'::bytea, '{400}')"),
    "prices": ("numeric(8, 3)[]", list[Decimal], "array_fill(1.5, '{400}')"),
    "floats": ("float8[]", list[float], "array_fill(1.5::float8, '{400}')"),
}
"""Values that PostgreSQL stores outside their row.  It does not log them unless they change."""
TABLES = {"things": THINGS, "large": LARGE, "payments": {"cents": ("integer", int)}}

UNWRAP = {
    "transforms": "row",
    "transforms.row.type": "io.debezium.transforms.ExtractNewRecordState",
}
CONNECTORS = {
    "default": {},
    "schemaless": {
        "key.converter": "org.apache.kafka.connect.json.JsonConverter",
        "value.converter": "org.apache.kafka.connect.json.JsonConverter",
        "key.converter.schemas.enable": "false",
        "value.converter.schemas.enable": "false",
    },
    "unwrapped": UNWRAP,
    "rewritten": UNWRAP
    | {
        "transforms.row.delete.tombstone.handling.mode": "rewrite",
        "transforms.row.add.fields": "op,table,lsn,source.ts_ms",
    },
    "positioned": UNWRAP
    | {
        "transforms.row.delete.tombstone.handling.mode": "rewrite",
        "transforms.row.add.fields": "op,lsn,txId,sequence,ts_ms,source.ts_ms",
    },
    "texts": {
        "decimal.handling.mode": "string",
        "interval.handling.mode": "string",
        "time.precision.mode": "isostring",
    },
    "numbers": {
        "decimal.handling.mode": "double",
        "hstore.handling.mode": "map",
        "time.precision.mode": "connect",
        "binary.handling.mode": "base64",
    },
}
"""The settings of each connector, where they differ from the defaults."""
IN_AVRO = "default", "numbers"
"""The connectors whose records are also converted to Avro."""
LEFT_OUT = {
    "schemaless": "price whole ratio cash stamp_ms stamp_us clock_ms clock_us span doc raw pairs "
    "bits prices ratios days stamps docs photos",
    "numbers": "stamp_us clock_us",
}
"""The columns whose type or precision the records of a connector do not give."""
NULL_FOR_LARGE = dict.fromkeys(CONNECTORS, "stamps prices floats")
NULL_FOR_LARGE |= {
    "texts": "days stamps prices floats",
    "numbers": "photo days stamps photos prices floats",
}
"""The large values for which Debezium writes null, and no placeholder."""


def types_of(connector, table):
    """Return the columns of the input for a topic."""
    left_out = LEFT_OUT.get(connector, "").split()
    if table == "large":
        left_out = [*NULL_FOR_LARGE[connector].split(), *left_out]
    return {name: one[1] | None for name, one in TABLES[table].items() if name not in left_out}


def create(server):
    """Create the tables, with the rows that a snapshot will find."""
    server.run("CREATE EXTENSION hstore; CREATE TYPE mood AS ENUM ('glad', 'sad')")
    for table, columns in TABLES.items():
        declared = ", ".join(f"{name} {column[0]}" for name, column in columns.items())
        server.run(f"CREATE TABLE {table} (id integer PRIMARY KEY, {declared})")
    for name in LARGE:
        server.run(f"ALTER TABLE large ALTER {name} SET STORAGE EXTERNAL")
    server.run("CREATE PUBLICATION dbz_publication FOR ALL TABLES")
    _insert_things(server, 1)
    server.run("INSERT INTO payments VALUES (1, 10), (2, 20), (3, 30)")


def _insert_things(server, first):
    for number in (0, 1):
        values = ", ".join(f"'{column[2 + number]}'" for column in THINGS.values())
        server.run(f"INSERT INTO things VALUES ({first + number}, {values})")
    server.run(f"INSERT INTO things (id) VALUES ({first + 2})")


def change_values(server):
    """Insert, update and delete values of each type."""
    _insert_things(server, 4)
    _insert_things(server, 7)
    server.run("UPDATE things SET small = 1 WHERE id = 7; UPDATE things SET id = 0 WHERE id = 8")
    server.run("DELETE FROM things WHERE id = 9")
    for number, (name, (_, _, value)) in enumerate(LARGE.items()):
        server.run(f"INSERT INTO large (id, {name}) VALUES ({number}, {value})")
    server.run("UPDATE large SET id = id")


def pay(connect, first):
    """Run statements whose positions are shared, or go back.  The new ids begin at `first`."""
    with connect() as slow, connect() as quick:
        slow.execute("INSERT INTO payments VALUES (%s, 1)", [first])
        with quick.cursor().copy("COPY payments FROM STDIN") as copy:
            for number in (1, 2, 3):
                copy.write_row((first + number, 5))
        quick.commit()
        for cents in (6, 5, 6):
            quick.execute("UPDATE payments SET cents = %s WHERE id = %s", [cents, first + 1])
        quick.execute("DELETE FROM payments WHERE id = %s", [first + 2])
        quick.execute("INSERT INTO payments VALUES (%s, 7)", [first + 2])
        quick.execute("UPDATE payments SET id = id + 1 WHERE id = %s", [first + 3])
        quick.commit()
