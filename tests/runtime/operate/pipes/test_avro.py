"""Avro, with a small schema registry on loopback."""

import json
import threading
from decimal import Decimal
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from io import BytesIO

import pytest

from bloomish import BloomishError
from bloomish.pipes import Unreachable

pytestmark = pytest.mark.slow
PRICE = {"type": "bytes", "logicalType": "decimal", "precision": 9, "scale": 2}
FIELDS = [{"name": "id", "type": "long"}, {"name": "price", "type": ["null", PRICE]}]
SCHEMAS = {
    1: {"type": "record", "name": "Sale", "fields": FIELDS[:1]},
    2: {"type": "record", "name": "Sale", "fields": FIELDS},
}
STAMP = {"name": "at", "type": {"type": "long", "connect.name": "io.debezium.time.Timestamp"}}
VISIT = {"type": "record", "name": "shop.Visit", "fields": [STAMP]}
REFERRING = {"type": "record", "name": "shop.Day", "fields": [{"name": "first", "type": "Visit"}]}


class Registry(BaseHTTPRequestHandler):
    def do_GET(self):  # noqa: N802
        self.server.requests += 1
        number = int(self.path.rpartition("/")[2].partition("?")[0])
        status, body = 404, {"error_code": 40403, "message": "Schema not found"}
        if self.server.failure:
            status, body = self.server.failure, {"error_code": self.server.failure, "message": "no"}
        elif number in SCHEMAS:
            status, body = 200, {"schema": json.dumps(SCHEMAS[number])}
        elif "/versions/" in self.path:
            status, body = 200, {"subject": "visit", "version": 7, "id": 7}
            body["schema"] = json.dumps(VISIT)
        elif number == 4:
            status, body = 200, {"schema": json.dumps(REFERRING)}
            body["references"] = [{"name": "shop.Visit", "subject": "visit", "version": 7}]
        elif number == 3:
            status, body = 200, {"schema": "message Sale {}", "schemaType": "PROTOBUF"}
        self.send_response(status)
        self.end_headers()
        self.wfile.write(json.dumps(body).encode())

    def log_message(self, *_):
        pass


@pytest.fixture
def registry():
    with ThreadingHTTPServer(("127.0.0.1", 0), Registry) as server:
        server.failure = server.requests = 0
        server.url = f"http://127.0.0.1:{server.server_port}"
        threading.Thread(target=server.serve_forever, args=[0.01], daemon=True).start()
        yield server
        server.shutdown()


def decoder_for(url):
    from bloomish.runtime.operate.pipes.kafka_settings import take_avro_decoder

    settings = {"schema.registry.url": url, "schema.registry.timeout": "20", "client.id": "a"}
    decoder = take_avro_decoder(settings)
    assert settings == {"client.id": "a"}
    return decoder


def encoded(schema, value):
    from fastavro import schemaless_writer

    data = BytesIO()
    schemaless_writer(data, SCHEMAS[schema], value)
    return schema.to_bytes(5) + data.getvalue()


def test_each_record_is_read_with_its_own_schema(registry):
    decoder = decoder_for(registry.url)
    for schema, value in [(1, {"id": 1}), (2, {"id": 2, "price": Decimal("1.50")})] * 2:
        assert decoder.decode_value(encoded(schema, value)) == value
    assert registry.requests == 2
    assert [decoder.decode_value(data) for data in (None, b"", b"[1]")] == [None, b"", b"[1]"]
    assert "does not fit the Avro schema 2" in decoder.decode_value(b"\0\0\0\0\2\2").reason
    assert "PROTOBUF" in decoder.decode_value(b"\0\0\0\0\3\2").reason
    assert "no schema with the id 9" in decoder.decode_value(b"\0\0\0\0\x09\2").reason


def test_a_record_has_the_logical_types_of_a_schema_to_which_its_own_refers(registry):
    record = decoder_for(registry.url).decode_value(b"\0\0\0\0\4\2")
    assert record == {"first": {"at": 1}}
    assert record.schema["fields"][0]["fields"][0]["name"] == "io.debezium.time.Timestamp"


def test_a_key_that_is_a_binary_number_stays_as_it_is(registry):
    decoder = decoder_for(registry.url)
    keys = [number.to_bytes(8) for number in range(5)]
    assert [*map(decoder.decode_key, keys)] == keys and registry.requests == 1
    assert decoder.decode_key(encoded(1, {"id": 4})) == {"id": 4}


@pytest.mark.parametrize(
    ("status", "passes"), [(503, True), (429, True), (401, False), (404, False)]
)
def test_a_failing_registry_costs_no_record(status, passes, registry):
    decoder = decoder_for(registry.url)
    registry.failure = status
    with pytest.raises(BloomishError) as raised:
        decoder.decode_value(encoded(1, {"id": 1}))
    assert isinstance(raised.value, Unreachable) == passes
    registry.failure = 0
    assert decoder.decode_value(encoded(1, {"id": 1})) == {"id": 1}


def test_a_registry_that_is_down_is_waited_for(registry):
    registry.shutdown()
    registry.server_close()
    with pytest.raises(Unreachable, match="schema registry"):
        decoder_for(registry.url).decode_value(encoded(1, {"id": 1}))
