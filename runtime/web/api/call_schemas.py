"""The operations and queries of a service, with their arguments and answers as JSON."""

from collections.abc import Container, Mapping
from dataclasses import dataclass
from functools import cached_property
from typing import Any

from bloomish import ir
from bloomish.ir.errors import Message
from bloomish.lattices.builtin_lattice_types import is_optional
from bloomish.lattices.values import truncated_repr
from bloomish.runtime.client.collection_info import CollectionInfo
from bloomish.runtime.client.service.call_encoding import Signature, callable_inputs
from bloomish.runtime.client.service.call_results import Ok
from bloomish.runtime.input.cell_parsing import json_to_typed_value, parse_json
from bloomish.runtime.input.json_values import json_schema, json_value
from bloomish.runtime.web.api.error_responses import Problem


@dataclass(frozen=True)
class Parameter:
    """A parameter of an operation or a query."""

    name: str
    type: ir.Type
    default: tuple[object, ...] = ()

    @cached_property
    def json_schema(self) -> dict[str, Any]:
        """The JSON Schema of its values."""
        return json_schema(self.type)

    @cached_property
    def is_optional(self) -> bool:
        """Whether the parameter may be None.  If it has no default, leaving it out means None."""
        return is_optional(self.type)

    @cached_property
    def required(self) -> bool:
        """Whether a call must name it."""
        return not (self.is_optional or self.default)

    @cached_property
    def json_types(self) -> set[str]:
        """The JSON types of the parameter's values; empty if it takes any value."""
        return _json_types(self.json_schema)

    @cached_property
    def is_text(self) -> bool:
        """Whether a URL or a form gives the value as plain text.

        All other values are written as JSON.
        """
        return "string" in self.json_types

    def from_text(self, text: str) -> object:
        """Return the JSON value for a text in a URL."""
        try:
            return text if self.is_text else parse_json(text)
        except ValueError:
            return text  # this text fits only the type Any


def _json_types(schema: Mapping[str, Any]) -> set[str]:
    """Return the JSON types that a schema names."""
    own = schema.get("type", [])
    inner = (kind for alternative in schema.get("anyOf", ()) for kind in _json_types(alternative))
    return {*([own] if isinstance(own, str) else own), *inner}


def _coerce_by_schema(value: object, schema: Mapping[str, Any]) -> object:
    """Apply two rules of JSON Schema that the reader of `--feed` files does not apply.

    2.0 counts as an integer, and an array is not accepted in place of a record.
    """
    kinds = _json_types(schema)
    if isinstance(value, float) and "integer" in kinds and abs(value) < 2**53:
        return int(value) if value.is_integer() else value
    if not kinds or not isinstance(value, (list, dict)):
        return value
    if (kind := "array" if isinstance(value, list) else "object") not in kinds:
        raise ValueError(f"there is an {kind} instead of: {', '.join(sorted(kinds))}")
    if "anyOf" in schema:
        return _coerce_by_schema(value, schema["anyOf"][0])  # the other alternative is null
    named = schema.get("properties") or dict(enumerate(schema.get("prefixItems", ())))
    others = schema.get("items") or schema.get("additionalProperties") or {}
    if isinstance(value, list):
        return [
            _coerce_by_schema(item, named.get(place, others)) for place, item in enumerate(value)
        ]
    return {key: _coerce_by_schema(item, named.get(key, others)) for key, item in value.items()}


def sort_json_keys(value: object) -> object:
    """Return JSON in which the members of each object are sorted, because they have no order."""
    if isinstance(value, dict):
        return {name: sort_json_keys(value[name]) for name in sorted(value)}
    return [*map(sort_json_keys, value)] if isinstance(value, list) else value


class ApiCall:
    """An operation or a query, as the node that runs the service describes it."""

    def __init__(self, name: str, collections: Mapping[str, CollectionInfo]) -> None:
        signature = Signature(name, collections)
        self.name = name
        self.is_query = signature.is_query
        self.parameters = {
            parameter.name: Parameter(parameter.name, parameter.type, parameter.default)
            for parameter in signature.parameters
        }
        self.present_names = {
            parameter.was: parameter.name
            for parameter in signature.parameters
            if parameter.was and parameter.was not in self.parameters
        }
        """The names of renamed parameters, by their former names."""
        self.returns = signature.answer_columns
        self.cursor_option = signature.cursor_option
        self.limit_option = signature.limit_option

    def with_present_names(
        self, given: Mapping[str, Any], options: Container[str]
    ) -> dict[str, Any]:
        """Return arguments without former names, or raise Problem.  `options` are no arguments."""
        renamed = {
            name if name in options else self.present_names.get(name, name): value
            for name, value in given.items()
        }
        if len(renamed) < len(given):
            raise self._bad_argument_error(
                "an argument is given under its name and under its former one"
            )
        return renamed

    def parse_arguments(self, given: object) -> list[object]:
        """Return the arguments that a JSON object names, or raise Problem."""
        if not isinstance(given, dict):
            raise self._bad_argument_error("the body is not a JSON object")
        if unknown := sorted(given.keys() - self.parameters.keys()):
            raise self._bad_argument_error(f"there is no argument {truncated_repr(unknown[0])}")
        arguments: list[object] = []
        for name, parameter in self.parameters.items():
            if name not in given and parameter.required:
                raise self._bad_argument_error(f"the argument `{name}` is missing")
            if name not in given and parameter.default:
                arguments += parameter.default
                continue
            try:
                value = _coerce_by_schema(given.get(name), parameter.json_schema)
                arguments.append(json_to_typed_value(value, parameter.type))
            except ValueError as fault:
                raise Problem(
                    "bad_argument", f"{self.name}: the argument `{name}`: {fault}"
                ) from None
            except RecursionError:
                raise self._bad_argument_error(
                    f"the argument `{name}` is nested too deeply"
                ) from None
        return arguments

    def parse_url_parameters(self, texts: Mapping[str, str]) -> dict[str, object]:
        """Return the parameters of a URL as a JSON object."""
        known = {name: self.parameters.get(name) for name in texts}
        return {
            name: parameter.from_text(texts[name]) if parameter else texts[name]
            for name, parameter in known.items()
        }

    def _bad_argument_error(self, what: str) -> Problem:
        names = ", ".join(self.parameters) or "no arguments"
        return Problem("bad_argument", Message(what, f"{self.name} takes {names}"))

    def answer_json(self, ok: Ok[Any]) -> dict[str, object]:
        """Return an answer as JSON."""
        names = self.returns.keys()
        types = self.returns.values()
        rows = [dict(zip(names, map(json_value, row, types), strict=True)) for row in ok.rows]
        if self.cursor_option:
            return {"rows": rows, "cursor": ok.cursor}
        return {"rows": rows} if self.is_query else {"id": ok.id, "rows": rows}


def callable_operations(collections: Mapping[str, CollectionInfo]) -> dict[str, ApiCall]:
    """Return the operations and queries that clients can call, by name."""
    return {name: ApiCall(name, collections) for name in callable_inputs(collections)}
