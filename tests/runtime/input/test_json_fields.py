"""A source ignores unknown fields at every depth, and fills in the missing optional ones."""

import json
from dataclasses import dataclass
from datetime import date
from typing import NamedTuple

import pytest

from bloomish import Default, MapUnion, SetUnion
from bloomish.notation.column_types import parse_column
from bloomish.runtime.input.json_fields import find_field_defaults
from bloomish.runtime.input.record_parsing import RecordReader
from bloomish.runtime.input.time_parsing import TimeParser


@dataclass(frozen=True)
class Place:
    zip_code: str | None
    since: date = date(2030, 1, 31)


class Buyer(NamedTuple):
    id: int
    tier: str | None = "basic"
    places: list[Place] = ()


DECLARED = {
    "buyer": Buyer | None,
    "coupon": str | None,
    "units": Default(int, 1),
    "pair": Default(tuple[int, Buyer] | None, None),
    "id": int,
}
COLUMNS = [parse_column(name, written) for name, written in DECLARED.items()]
BASIC = (7, "basic", ())
CASES = [
    ({"id": 1}, (None, None, 1, None, 1)),
    ({"id": 1, "new": {"a": []}, "units": 2, "coupon": "x"}, (None, "x", 2, None, 1)),
    ({"id": 1, "buyer": {"id": 7, "country": "DE"}}, (BASIC, None, 1, None, 1)),
    ({"id": 1, "buyer": {"id": 7, "tier": None}}, ((7, None, ()), None, 1, None, 1)),
    ({"id": 1, "pair": [2, {"id": 7, "more": 0}]}, (None, None, 1, (2, BASIC), 1)),
    ([{"id": 7, "more": 0}, None, 1, None, 1], (BASIC, None, 1, None, 1)),
    (
        {"id": 1, "buyer": {"id": 7, "places": [{"zipCode": "10115", "floor": 3}, {}]}},
        ((7, "basic", (("10115", Place.since), (None, Place.since))), None, 1, None, 1),
    ),
]


def reader_of(columns):
    defaults = {}
    for column in columns:
        defaults |= find_field_defaults(column.type)
    return RecordReader("order:orders", "order", columns, TimeParser(), defaults=defaults)


def test_records_as_producers_write_them():
    texts = [json.dumps(value) for value, _ in CASES]
    rows = [row for _, row in CASES]
    assert reader_of(COLUMNS).rows(texts) == (rows, True)
    assert reader_of(COLUMNS).rows([f"\ufeff{text}" for text in texts]) == (rows, True)


@pytest.mark.parametrize(
    ("value", "reason"),
    [
        ({"buyer": None}, "missing: id"),
        ({"id": 1, "buyer": {"di": 7}}, "in buyer: missing: id; no such column: di"),
        ({"id": 1, "units": None}, "column units"),
        ({"id": 1, "buyer": 7}, "column buyer"),
    ],
)
def test_a_required_field_is_never_made_up(value, reason):
    (found,), _ = reader_of(COLUMNS).rows([json.dumps(value)])
    assert reason in found.reason


def test_a_field_that_may_be_misspelled_gets_no_default():
    columns = [parse_column("coupon", str | None), parse_column("id", int)]
    (refused, row), _ = reader_of(columns).rows(['{"id": 1, "cupon": "x"}', '{"id": 2}'])
    assert "lacks coupon" in refused.reason and "'cupon'" in refused.reason and row == (None, 2)


def test_each_other_unknown_field_beside_a_missing_one_gets_one_note(caplog):
    columns = [parse_column("coupon", str | None), parse_column("id", int)]
    records = ['{"id": 1, "at": 5}', '{"id": 1, "voucher": "x"}'] * 2
    assert reader_of(columns).rows(records) == ([(None, 1)] * 4, True)
    first, second = caplog.messages
    assert "lacks coupon" in first and "voucher" in second


def test_records_inside_a_map():
    column = parse_column("buyers", MapUnion(str, SetUnion(Buyer)))
    (row,), _ = reader_of([column]).rows(['{"buyers": {"a": [{"id": 7, "more": 0}]}}'])
    assert row == ((("a", {BASIC}),),)
