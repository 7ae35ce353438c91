"""A service and a program that keep JSON values, and values that are easily changed on the way."""

# fmt: off
import json
from typing import NamedTuple

from bloomish import (
    Cluster,
    Default,
    Json,
    Key,
    Program,
    Service,
    _,
    assume,
    change_feed,
    function,
    input,
    invariant,
    operation,
    output,
    query,
    table,
    variables,
)

doc, n, note, notes, request = variables("doc n note notes request")

VALUES = [
    *(True, 1, 1.0, False, 0, 0.0, -0.0, None, [], {}, "", "null", "1", "NA", '{"a": 1}', " é\n\0"),
    *(2**63, -(10**40), 1e300, 0.1 + 0.2, [None], [[], {}], [["a", 1]], {"a": 1}, {"a": True}),
    *({"bytes": "00"}, {"$date": "2030-01-31"}, {"$set": []}, {"$int": "1"}, {"": None}),
    {"theme": "dark", "mail": {"weekly": [1, 1.0, True, 2**70]}, "__proto__": 1},
    json.loads("[" * 100 + "]" * 100),
]


def exact(value):
    """Return a text that differs for all JSON values that differ."""
    return json.dumps(value, sort_keys=True)


class Note(NamedTuple):
    title: str
    doc: Json


@function
def merged(doc: Json, change: Json) -> Json:
    return doc | change


class Documents(Service):
    docs = table(n=Key(int), doc=Json)
    forbidden = invariant(doc=Json).public()
    change_feed(docs)

    put = operation(n=int, doc=Json)
    patch = operation(n=int, doc=Default(Json, {"seen": True}))
    get = query(n=int).returns(doc=Json)
    everything = query().returns(n=int, doc=Json)
    pages = query().returns(doc=Json).first(7, by="doc")
    echo = query(notes=list[Note]).returns(notes=list[Note])

    forbidden(doc) <= docs(_, doc) & (doc["forbidden"] == True)  # noqa: E712
    docs(n, doc) <+- put(n, doc)
    docs(n, merged(doc, note)) <+- (patch(n, note) & docs(n, doc))
    get.answer(doc) <= get(n) & docs(n, doc)
    everything.answer(n, doc) <= everything() & docs(n, doc)
    pages.answer(doc) <= pages() & docs(_, doc)
    echo.answer(notes) <= echo(notes)


class Copies(Program):
    event = input(doc=Json, n=int)
    seen = table(doc=Json, durable=True)
    current = output(doc=Json)
    copy = output(doc=Json, n=int, sink=True)
    watermark = input(n=int)
    assume("ends", watermark, below="n")

    seen(doc) <= event(doc, _)
    current <= seen
    copy <= event


cluster = Cluster(a=Documents * 1)
pipeline = Cluster(job=Copies)
