"""Decodes Avro with the schemas of a registry.  The first five bytes name the schema."""

import json
from collections.abc import Mapping
from http import HTTPStatus
from typing import Any

from confluent_kafka.schema_registry import Schema, SchemaRegistryClient
from confluent_kafka.schema_registry.avro import AvroDeserializer
from confluent_kafka.schema_registry.error import SchemaRegistryError

from bloomish.ir.errors import BloomishError
from bloomish.runtime.input.record_parsing import UnreadableRecord
from bloomish.runtime.operate.pipes.avro_schemas import AvroRecord, choose_branch, translate_schema
from bloomish.runtime.operate.pipes.source_sink_interface import Unreachable

TIMEOUT = 30.0
"""Seconds that a request may take."""
NO_SUCH_SCHEMA = 40403
"""The registry's own code.  A 404 without it comes from a wrong URL."""
PASSING = (HTTPStatus.REQUEST_TIMEOUT, HTTPStatus.TOO_MANY_REQUESTS)
NUMBERS = {"timeout": float, "max.retries": int, "cache.capacity": int}
"""The settings that the client does not take as texts."""


class AvroDecoder:
    """Decodes the keys and values of one topic.  `settings` are those of the registry's client."""

    def __init__(self, settings: Mapping[str, Any]) -> None:
        try:
            given = {name: NUMBERS.get(name, str)(value) for name, value in settings.items()}
            self._client = SchemaRegistryClient({"timeout": TIMEOUT, "max.retries": 0} | given)
        except (ValueError, TypeError, OSError) as fault:
            raise BloomishError(
                f"the settings of the schema registry are wrong: {fault}",
                fix="write them like schema.registry.url=http://127.0.0.1:8081",
            ) from None
        self._deserialize = AvroDeserializer(self._client)
        self._known = set[int]()
        self._translated = dict[int, Mapping[str, Any]]()
        self._failed_keys = set[bytes]()

    def decode_value(self, data: bytes | None) -> Any:
        """Return the value of Avro, or `UnreadableRecord`.  Other data is returned unchanged.

        Raise Unreachable if the registry is down, and BloomishError if it refuses the source.
        """
        if not data or data[0] or len(data) < 5:
            return data
        schema = int.from_bytes(data[1:5])
        if why := self._fetch_schema(schema):
            return UnreadableRecord(why, data)
        try:
            return self._with_schema(self._deserialize(data), schema)
        except Exception as fault:
            if isinstance(fault, SchemaRegistryError) or "httpx" in type(fault).__module__:
                raise _translate_error(fault) from None  # a schema may refer to others
            return UnreadableRecord(f"it does not fit the Avro schema {schema}: {fault!r}", data)

    def decode_key(self, data: bytes | None) -> Any:
        """Return the value of a key in Avro, and any other key unchanged."""
        if not data or data[:5] in self._failed_keys:
            return data
        key = self.decode_value(data)
        if not isinstance(key, UnreadableRecord):
            return key
        if int.from_bytes(data[1:5]) not in self._known:  # a binary number begins with 0, too
            self._failed_keys.add(data[:5])
        return data

    def _with_schema(self, value: Any, schema: int) -> Any:
        if not isinstance(value, dict):
            return value
        if schema not in self._translated:
            self._translated[schema] = self._translate(self._client.get_schema(schema), {})
        record = AvroRecord(value)
        record.schema = choose_branch(self._translated[schema], value)
        return record

    def _translate(self, schema: Schema, named: dict[str, Any]) -> Mapping[str, Any]:
        """Translate a schema, after those to which it refers."""
        references: Any = schema.references or ()
        for reference in references:
            found = self._client.get_version(reference.subject, reference.version)
            self._translate(found.schema, named)
        return translate_schema(json.loads(schema.schema_str or ""), named)

    def _fetch_schema(self, schema: int) -> str:
        """Let the client cache a schema.  Return why no record with its id can be read, or ""."""
        if schema in self._known:
            return ""
        try:
            kind = self._client.get_schema(schema).schema_type or "AVRO"
        except Exception as fault:
            if getattr(fault, "error_code", None) == NO_SUCH_SCHEMA:
                return f"the registry has no schema with the id {schema}"
            raise _translate_error(fault) from None
        if kind != "AVRO":
            return f"its schema {schema} is for {kind}, not for Avro; read it with --decode"
        self._known.add(schema)
        return ""


def _translate_error(fault: Exception) -> BloomishError:
    if isinstance(fault, SchemaRegistryError):
        status = fault.http_status_code
        if status < HTTPStatus.INTERNAL_SERVER_ERROR and status not in PASSING:
            return BloomishError(
                f"the schema registry refuses: {fault}",
                fix="check schema.registry.url, and schema.registry.basic.auth.user.info",
            )
    return Unreachable(f"the schema registry: {type(fault).__name__}: {fault}")
