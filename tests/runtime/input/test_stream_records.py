"""Each record of a stream is read on its own, and in a batch as it is alone."""

from datetime import UTC, datetime
from decimal import Decimal

import pytest

from bloomish import BloomishError, ir
from bloomish.runtime.input.record_parsing import RecordReader, UnreadableRecord
from bloomish.runtime.input.time_parsing import TimeParser

TYPES = {"id": "int", "page": "str", "price": "Decimal", "time": "datetime"}
COLUMNS = [ir.Column(name, ir.Plain(type_)) for name, type_ in TYPES.items()]
ROW = (1, "é", Decimal("1.25"), datetime(2030, 1, 31, 10, tzinfo=UTC))
WHEN = "2030-01-31 10:00:00 UTC"
OBJECT = f'{{"time": "{WHEN}", "id": 1, "more": [], "page": "é", "price": 1.25}}'
JSON = {
    OBJECT: ROW,
    OBJECT.encode(): ROW,
    f' [1, "é", "1.25", "{WHEN}"]\r': ROW,
    ROW: ROW,
    "": None,
    None: "no value",
    b"\xff": "not UTF-8",
    OBJECT[:-1]: "not JSON",
    OBJECT + OBJECT: "not JSON",
    "[" * 500_000: "nested too deeply",
    OBJECT.replace('"id": 1', f'"id": {"[" * 5_000 + "]" * 5_000}'): "column id",
    OBJECT.replace('"id": 1', '"id": true'): "column id",
    OBJECT.replace('"id": 1', f'"id": {1 << 70}'): "column id",
    OBJECT.replace('"id": 1', '"id": 1, "id": 2'): "twice",
    OBJECT.replace("é", "\\ud800"): "column page",
    OBJECT.replace(" UTC", ""): "no time zone",
    OBJECT.replace('"page"', '"site"'): "missing: page",
    "[1, 2]": "2 values for 4 columns",
}
CSV = {
    f"1,x,é,1.25,{WHEN}": ROW,
    f'1,"a,b", é ,1.25,{WHEN}\r': ROW,
    "": None,
    f" 1 ,x, é ,1.25,{WHEN}\r": ROW,
    f"01,x,é,1.25,{WHEN}": ROW,
    f",x,é,1.25,{WHEN}": "column id",
    f"{1 << 63},x,é,1.25,{WHEN}": "column id",
    f"one,x,é,1.25,{WHEN}": "column id",
    f'1,x,"é,1.25,{WHEN}': "a quote is not closed",
    "1,x,é": "3 cells for 5 columns",
}


@pytest.mark.parametrize(
    ("header", "cases"), [("", JSON), ("id,more,page,price,time", CSV)], ids=["JSON", "CSV"]
)
def test_a_bad_record_spoils_no_other(header, cases):
    reader, good = RecordReader("f", "click", COLUMNS, TimeParser(), header), next(iter(cases))
    for record, expected in cases.items():
        rows, are_rows = reader.rows([good] * 40 + [record, good])
        found = rows.pop(40)
        assert rows == [ROW] * 41 and are_rows == (expected == ROW), record
        assert reader.rows([record])[0] == [found]
        if isinstance(expected, str):
            assert isinstance(found, UnreadableRecord) and expected in found.reason
        else:
            assert found == expected


def test_a_header_must_name_the_columns():
    with pytest.raises(BloomishError, match="must name the columns id, page, price, time"):
        RecordReader("f", "click", COLUMNS, TimeParser(), "1,home,2.5,2030-01-31")
