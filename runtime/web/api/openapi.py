"""Describes the routes of a service in OpenAPI 3.1.

With `caller` or `authorize`, the description lists the status 401, and a `default` response for any
other status that the function chooses.  It offers a bearer token and a password as security
schemes, so that a generated client can send them.  Both are optional, because the function may read
a cookie or another header instead.
"""

import json
from collections.abc import Iterable, Mapping, Sequence
from typing import Any

from bloomish import ir
from bloomish.ir.service_structure import REFUSE, part_name
from bloomish.runtime.input.json_values import json_schema
from bloomish.runtime.web.api.call_schemas import ApiCall, Parameter
from bloomish.runtime.web.api.error_responses import ERRORS, KEY, SESSION
from bloomish.runtime.web.api.request_validation import KEY_LENGTH
from bloomish.version import __version__

Json = dict[str, Any]
Meanings = Sequence[tuple[str, str]]
"""Each status of an error, with one thing that it may mean."""

_MEANINGS = [(str(status), f"`{error}`: {text}") for error, (status, text) in ERRORS.items()]
_OF_GUARDS = [
    ("401", "`forbidden`: The credentials are missing or wrong."),
    ("default", "`forbidden`: The check of the caller has chosen this status."),
]
_CHECKED = "The server's own function checks the caller. It may want another credential instead."
_SECURITY_SCHEMES = {
    scheme: {"type": "http", "scheme": scheme, "description": _CHECKED}
    for scheme in ("bearer", "basic")
}
_SECURITY: list[Json] = [*({scheme: []} for scheme in _SECURITY_SCHEMES), {}]
"""The empty requirement stands for what else that function may read, such as a cookie."""
_TEXT = {"type": "string"}
_TOKEN = {"description": "The token of the session. Send it with the next call.", "schema": _TEXT}
_PARAMETERS = {
    "session": {
        "name": SESSION,
        "in": "header",
        "description": "The token of an earlier response. The call sees all that it has seen.",
        "schema": _TEXT,
    },
    "key": {
        "name": KEY,
        "in": "header",
        "description": "A call with the same key and the same arguments takes effect once.",
        "schema": _TEXT | {"pattern": r"\S", "maxLength": KEY_LENGTH},
    },
    "latest": {
        "name": "latest",
        "in": "query",
        "description": "See all calls that were answered before this one began.",
        "schema": {"type": "boolean", "default": False},
    },
}
_FOLLOWS = "The `cursor` of an earlier answer. This answer then has the rows that follow."
_CURSOR = {"in": "query", "description": _FOLLOWS, "schema": _TEXT}
_NEXT_PAGE = {"type": ["string", "null"], "description": _FOLLOWS}
_FEWER = "The answer has at most this many rows, and never more than the query allows."
_LIMIT = {"in": "query", "description": _FEWER, "schema": {"type": "integer", "minimum": 1}}
_PAGE_SIZE = {"type": ["integer", "null"], "minimum": 1, "description": _FEWER}
_PROBLEM = {
    "type": "object",
    "required": ["error", "reason"],
    "properties": {
        "error": {"type": "string", "enum": list(ERRORS)},
        "reason": _TEXT,
        "help": _TEXT,
        "rows": {
            "description": "The rows of the invariant, or the keys of the conflict.",
            "type": "array",
            "items": {"type": "array", "items": {}},
        },
    },
}
_EVENTS = {
    "description": "The whole answer as the JSON `data` of an event, and again after each change.",
    "content": {"text/event-stream": {}},
}


def openapi_document(
    program: ir.Program, calls: Mapping[str, ApiCall], root: str, is_guarded: bool = False
) -> Json:
    """Return the document.  `root` is the path at which the application is mounted.

    `is_guarded` says that a function of the user checks each request.
    """
    meanings = [*_MEANINGS, *_OF_GUARDS] if is_guarded else _MEANINGS
    docs = {collection.name: collection.doc for collection in program.collections}
    paths: Json = {}
    for name, call in calls.items():
        answer = {"description": "The answer.", "headers": {SESSION: _TOKEN}} | _json_body(
            _answer_schema(call)
        )
        route = {"tags": ["queries" if call.is_query else "operations"], "summary": name}
        route |= {"description": docs[name]} if docs.get(name) else {}
        options = [_component_ref("parameters", "latest" if call.is_query else "key")]
        options.append(_component_ref("parameters", "session"))
        schemas = {parameter.name: parameter.json_schema for parameter in call.parameters.values()}
        if call.cursor_option:
            options += [
                _CURSOR | {"name": call.cursor_option},
                _LIMIT | {"name": call.limit_option},
            ]
            schemas |= {call.cursor_option: _NEXT_PAGE, call.limit_option: _PAGE_SIZE}
        needed = [parameter.name for parameter in call.parameters.values() if parameter.required]
        errors = _error_responses(program, name, meanings)
        post = route | {
            "operationId": f"{name}.post" if call.is_query else name,
            "parameters": options,
            "requestBody": {"required": True} | _json_body(_object_schema(schemas, needed)),
            "responses": {"200": answer} | errors,
        }
        paths[f"/{name}"] = {"post": post}
        if call.is_query:
            get = route | {"parameters": [*map(_url_parameter, call.parameters.values()), *options]}
            paths[f"/{name}"]["get"] = get | {
                "operationId": name,
                "responses": {"200": answer} | errors,
            }
            watch = {"operationId": f"{name}.watch", "responses": {"200": _EVENTS} | errors}
            paths[f"/{name}/watch"] = {"get": get | watch}
    return {
        "openapi": "3.1.0",
        "info": {"title": program.name, "version": __version__},
        "servers": [{"url": root or "/"}],
        "paths": paths,
        **({"security": _SECURITY} if is_guarded else {}),
        "components": {
            "parameters": _PARAMETERS,
            "schemas": {"Problem": _PROBLEM},
            "responses": {status: _error_response(status, meanings) for status, _ in meanings},
            **({"securitySchemes": _SECURITY_SCHEMES} if is_guarded else {}),
        },
    }


def _component_ref(kind: str, name: object) -> Json:
    return {"$ref": f"#/components/{kind}/{name}"}


def _json_body(schema: Json) -> Json:
    return {"content": {"application/json": {"schema": schema}}}


def _object_schema(properties: Json, required: Iterable[str]) -> Json:
    closed = {"required": list(required), "additionalProperties": False}
    return {"type": "object", "properties": properties} | closed


def _answer_schema(call: ApiCall) -> Json:
    row = _object_schema(
        {name: json_schema(type_) for name, type_ in call.returns.items()}, call.returns
    )
    parts: Json = ({} if call.is_query else {"id": _TEXT}) | {
        "rows": {"type": "array", "items": row}
    }
    parts |= {"cursor": {"type": ["string", "null"]}} if call.cursor_option else {}
    return {"type": "object", "properties": parts, "required": list(parts)}


def _url_parameter(parameter: Parameter) -> Json:
    schema = parameter.json_schema["anyOf"][0] if parameter.is_optional else parameter.json_schema
    is_plain = parameter.json_types and parameter.json_types.isdisjoint(("array", "object"))
    value = {"schema": schema} if is_plain else _json_body(parameter.json_schema)
    return {"name": parameter.name, "in": "query", "required": parameter.required} | value


def _error_responses(program: ir.Program, name: str, meanings: Meanings) -> Json:
    """Return the errors of a call: those of every route, and the statuses that its rules name."""
    refusals: dict[str, list[ir.Rule]] = {}
    for rule in program.rules:
        if rule.status and rule.head == part_name(name, REFUSE):
            refusals.setdefault(str(rule.status), []).append(rule)
    return {
        status: _error_response(status, meanings, refusals[status])
        if status in refusals
        else _component_ref("responses", status)
        for status in sorted({*dict(meanings), *refusals})
    }


def _error_response(status: str, meanings: Meanings, refusals: Sequence[ir.Rule] = ()) -> Json:
    """Describe the errors with a status.  `refusals` has the `refuse` rules that name it."""
    texts = [text for code, text in meanings if code == status]
    if refusals:
        reasons = ", ".join(dict.fromkeys(map(_reason_text, refusals)))
        texts.append(f"`refused`: A rule has refused the call, with one of: {reasons}.")
    return {"description": " ".join(texts)} | _json_body(_component_ref("schemas", "Problem"))


def _reason_text(refusal: ir.Rule) -> str:
    reason = refusal.args[0]
    if isinstance(reason, ir.Const):
        return json.dumps(reason.value, ensure_ascii=False)
    return "a computed reason"
