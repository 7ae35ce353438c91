"""Tables and JSON as people save them give the same rows, or a message that names the cause."""

import csv
import io
import json
import logging
import re
from random import Random

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from bloomish import ir
from bloomish.ir import limits
from bloomish.lattices.values import Values
from bloomish.runtime.input import cell_parsing, day_parsing, row_reader
from bloomish.runtime.input.row_reader import BadRow, RowReader


def read(text, columns="first_name:str city:str", form="csv", report=None):
    """Return the rows of a text.  A type with `?` may be NULL."""
    declared = [
        ir.Column(name, ir.Plain("Any"), nullable=ir.Plain(kind[:-1]))
        if kind.endswith("?")
        else ir.Column(name, ir.Plain(kind))
        for name, kind in (one.split(":") for one in columns.split())
    ]
    lines = io.StringIO(text, newline="\n") if isinstance(text, str) else text
    return list(RowReader("file", "given", declared, Values()).rows(lines, form, report))


PEOPLE = [("Ida", "Oslo"), ("Tom", "Rome")]


@pytest.mark.parametrize("form", ["csv", ""])
@pytest.mark.parametrize(
    "text",
    [
        "Ida,Oslo\nTom,Rome",
        "Ida;Oslo\nTom;Rome\n",
        "Ida\tOslo\nTom\tRome\n",
        "Ida,Oslo,\nTom,Rome,\n",
        "CITY,First Name\nOslo,Ida\nRome,Tom\n",
        "city|firstName\nOslo|Ida\nRome|Tom\n",
        'first-name , city\n Ida , "Oslo" \nTom,\u00a0Rome\n',
        '"first_name"\t"city"\n"Ida"\t"Oslo"\n"Tom"\t"Rome"\n',
        "sep=;\nfirst_name;city\nIda;Oslo\nTom;Rome\n",
        "sep=~\nIda~Oslo\nTom~Rome\n",
        '\n\nStaff, in May;\n;\nfirst_name;city\nIda;Oslo\n\n  \nTom;Rome\n;\n"";""\n',
        ",first_name,age,city,\n0,Ida,3,Oslo,\n1,Tom,4,Rome\n",
    ],
)
def test_ordinary_tables_give_the_same_rows(text, form):
    assert read(text, form=form) == PEOPLE


@pytest.mark.parametrize(
    ("text", "said"),
    [
        (
            "first_name,town\nIda,Oslo\n",
            "file:1: in the header, missing: city; no such column: town",
        ),
        ("List\ncity\nOslo\n", "file:2: in the header, missing: first_name"),
        ("first_name,City,CITY\nIda,Oslo,Rome\n", "file:1: in the header, named twice: city"),
        ("Saved,today\nfirst_name,city\nIda,Oslo\n", "file:1: this line can be a row or a title"),
        ("a,b\n" * 300 + "city,first_name\n", "file:301: this header comes after rows"),
        ("first_name,city\nIda,Oslo\ncity,first_name\n", "file:3: this header comes after"),
        ("a;b,c\nd;e,f\n", "file:1: .* between commas, and also between semicolons"),
        ("first_name,city\nIda,Oslo,Norway\n", "file:2: 3 cells for 2 columns"),
        ("first_name,age,city\nIda,Oslo\n", "file:2: 2 cells for 3 columns"),
        ('Ida,Oslo\n"Tom,Rome\nAl,Bern\n', "file:2: not CSV: a quote is not closed"),
        ('Ida,Oslo\n"Big" Tom,Rome\n', "file:2: not CSV: text follows a closing quote"),
        ("```csv\nIda,Oslo\n```\n", "file:1: .* code fence"),
        ("", "file: there are no rows"),
        ("first_name,city\n,\n", "file: there are no rows"),
    ],
)
def test_what_is_wrong_or_ambiguous_is_named(text, said):
    with pytest.raises(BadRow, match=said):
        read(text)


def test_what_is_left_out_is_named(caplog):
    with caplog.at_level(logging.WARNING, "bloomish.text"):
        read("Staff\n,first_name,age,city,\n0,Ida,3,Oslo,\n")
    assert caplog.messages == [
        "NOTE: file:2: these columns are ignored: one without a name, age",
        "NOTE: file:1: skipped as a title: the header is in line 2",
    ]


def test_rows_may_hold_the_names_of_columns():
    assert read("1,key,value\n", "n:int key:str value:str") == [(1, "key", "value")]
    assert read("a\nword\nb;c\n", "word:str") == [("a",), ("word",), ("b;c",)]
    assert read("a,c\nb,a\n", "a:str b:str") == [("a", "c"), ("b", "a")]
    assert read("a,b\nb,a\na,b\n", "a:str b:str") == [("b", "a"), ("a", "b")]
    assert read("A,a\n1,2\n", "a:int A:int") == [(2, 1)]


def test_tables_may_follow_each_other():
    assert read("item,n\ntea,1\nn,item\n2,milk\n", "item:str n:int") == [("tea", 1), ("milk", 2)]


def test_punctuation_is_no_separator():
    assert read("Ida,Oslo; Norway\n") == [("Ida", "Oslo; Norway")]
    assert read("Ida;Oslo, Norway\n") == [("Ida", "Oslo, Norway")]
    assert read("Ida;1,5\nTom;2\n", "name:str x:float") == [("Ida", 1.5), ("Tom", 2)]


def test_quotes_are_text_in_tsv_unless_a_spreadsheet_wrote_them():
    text = '"Big" Tom\t5" disk\n"open\t"whole"\n"a ""b"""\t""\n'
    rows = [('"Big" Tom', '5" disk'), ('"open', '"whole"'), ('a "b"', '""')]
    assert read(text, form="tsv") == read(text, form="") == rows


@pytest.mark.parametrize(
    ("kind", "cells", "values"),
    [
        (
            "float",
            "1,5|-2|1,5E+03|1.234,5|1\u202f234,5|1.234|1,234",
            [1.5, -2, 1500, 1234.5, 1234.5, 1234, 1.234],
        ),
        (
            "float",
            "1,234|0.5|(2.5)|2.5-|\u22122.5|1'234.5|1,23,456.5",
            [1234, 0.5, -2.5, -2.5, -2.5, 1234.5, 123456.5],
        ),
        (
            "int",
            "12.0|1,234,567|1.2E+04|007|9007199254740993.00",
            [12, 1234567, 12000, 7, 2**53 + 1],
        ),
        ("bool", "TRUE|False|yes|N|WAHR|FAUX|t|0", [True, False] * 4),
        ("int?", "|NULL|\\N|#N/A|3", [None, None, None, None, 3]),
        ("str?", "|10115|1.10|NULL|true", [None, "10115", "1.10", "NULL", "true"]),
    ],
)
def test_cells_are_read_as_spreadsheets_write_them(kind, cells, values):
    text = "".join(f"a;{cell}\n" for cell in cells.split("|"))
    assert [value for _, value in read(f"k;v\n{text}", f"k:str v:{kind}")] == values


@pytest.mark.parametrize(
    ("kind", "text", "said"),
    [
        ("float", "a;1.234", "'1.234' is ambiguous: it can be 1.234 or 1234"),
        ("float", 'a,"1,234"', "'1,234' is ambiguous"),
        ("int", "a,1.234", "'1.234' is ambiguous"),
        ("float", "a;1,5\nb;2.5", "'2.5' does not go with '1,5'"),
        ("int", "a,1.5", "'1.5' is not an int"),
        ("int", "a,1.23457E+11", "may have lost digits"),
        ("int", "a,1e9999", "is not an int"),
        ("int", "a,10²", "is not an int"),
        ("int", "a,", "'' is not an int"),
        ("float", "a,5%", "'5%' is not a float"),
        ("float", "a,#DIV/0!", "is not a float"),
        ("float", "a,NaN", "NaN is not a value"),
        ("Any", "a," + "[" * 300 + "]" * 300, "nested deeper than 64"),
    ],
)
def test_a_cell_is_never_guessed(kind, text, said):
    with pytest.raises(BadRow, match=rf"file:\d: column v: .*{said}"):
        read(text, f"k:str v:{kind}")


def test_with_commas_between_cells_the_decimal_mark_is_a_point():
    assert read('"12,000",1.234\n', "n:int x:float") == [(12000, 1.234)]


def test_a_row_of_totals_is_no_row():
    with pytest.raises(BadRow, match="file:4: this line is the total"):
        read("k,v\na,1\nb,2\nTotal,3\n", "k:str v:int")
    assert len(read("k,v\na,1\nb,2\nTotal,4\n", "k:str v:int")) == 3


OBJECTS = [{"City": city, "first name": name} for name, city in PEOPLE]


@pytest.mark.parametrize("columns", ["first_name:str city:str", "first_name:str? city:str?"])
@pytest.mark.parametrize("form", ["json", "jsonl", ""])
@pytest.mark.parametrize(
    "text",
    [
        json.dumps(OBJECTS),
        "\n" + json.dumps(OBJECTS, indent=2),
        json.dumps(PEOPLE),
        "\n".join(json.dumps(one | {"age": 3}, indent=1) for one in OBJECTS),
        "\n\n".join(map(json.dumps, PEOPLE)),
    ],
)
def test_json_may_be_an_array_and_may_be_indented(text, form, columns):
    assert read(text, columns, form) == PEOPLE


def test_json_that_is_wrong_or_ambiguous_is_named():
    assert read("[[1, 2], [3, 4]]", "a:Any b:Any", "jsonl") == [((1, 2), (3, 4))]
    assert read('[{"a": 1}]', "a:Any", "json") == [(1,)]
    assert read("[null, 3]", "a:str? b:float?", "json") == [(None, 3.0)]
    for text, columns, said in [
        ("[[1, 2], [3, 4]]", "a:Any b:Any", "one row or a list of rows"),
        ('[{"a": 1}, {"a": "x"}]', "a:int", "file:1: item 2: column a"),
        ('{"a": 1, "a": 2}', "a:int", "the key 'a' twice"),
        ("[\n1,\nx]", "a:int", "file:3: not JSON"),
        ("[]", "a:int", "there are no rows"),
    ]:
        with pytest.raises(BadRow, match=said):
            read(text, columns, "json")


def test_a_record_is_an_array_or_an_object_with_its_fields():
    point = ir.TupleOf((ir.Plain("Any"),) * 2, "Point", ("x", "y"))
    reader = RowReader("file", "given", [ir.Column("at", point)], Values())
    assert list(reader.rows(['{"at": {"y": 2, "x": 1}}', "[[1, 2]]"])) == [((1, 2),)] * 2
    with pytest.raises(BadRow, match="a Point has the fields x, y"):
        list(reader.rows(['{"at": {"y": 2, "z": 1}}']))


def test_a_typed_line_does_not_wait_for_the_next():
    def typed():
        yield from ("1\n", "")
        raise KeyboardInterrupt

    reader = RowReader("file", "given", [ir.Column("n", ir.Plain("int"))], Values())
    assert next(reader.rows(typed())) == (1,)


def test_reported_lines_are_skipped():
    faults = []
    assert read(["1\n", "", "x\n", "", "3\n"], "n:int", "", faults.append) == [(1,), (3,)]
    assert [str(one)[:7] for one in faults] == ["file:2:"]


def test_a_row_has_a_limit_far_above_that_of_pythons_csv(monkeypatch):
    assert read(f'a,"{"x" * 500_000}"\n') == [("a", "x" * 500_000)]
    for cell in ("a,", '"a",'):
        with pytest.raises(BadRow, match="the limit of 20,000 cells"):
            read(cell * 30_000)
    monkeypatch.setattr(limits, "ROW", 100)
    for text in ("a," + "x" * 200, 'a,"' + "x\n" * 200):
        with pytest.raises(BadRow, match=r"file:1: .*the limit of"):
            read(text)


@pytest.mark.slow
@settings(derandomize=True, deadline=None)
@given(
    st.lists(
        st.tuples(st.integers(-99, 99), st.text(' ab,;\t"\n|'), st.floats(allow_nan=False)),
        min_size=1,
    ),
    st.sampled_from(",;\t|"),
)
def test_what_pythons_csv_writes_is_read_back(rows, separator):
    file = io.StringIO()
    writer = csv.writer(file, delimiter=separator, quoting=csv.QUOTE_ALL, lineterminator="\n")
    rows = [(0, "", 0.5), *rows]
    writer.writerows([("n", "text", "x"), *rows])
    assert read(file.getvalue(), "n:int text:str x:float") == rows


def test_plain_columns_of_a_table_may_be_absent_or_empty():
    text, number = ir.Plain("str"), ir.Plain("int")
    columns = [
        ir.Column("name", text, nullable=text),
        ir.Column("n", number),
        ir.Column("rank", number, default=(7,)),
    ]
    reader = RowReader("file", "t", columns, Values(), for_table=True)
    assert [*reader.rows(["name,n\n", "a,1\n", ",2\n"], "csv")] == [("a", 1, 7), (None, 2, 7)]


@pytest.mark.slow(quick=2)
@pytest.mark.parametrize(("separator", "form"), [(",", "csv"), (";", "csv"), ("\t", "tsv")])
def test_a_table_is_read_by_columns_as_it_is_by_rows(separator, form, monkeypatch):
    monkeypatch.setattr(row_reader, "BATCH", 3)
    monkeypatch.setattr(row_reader, "HEAD_LINES", 2)
    kinds = {"name": "str", "n": "int", "price": "float"}
    columns = [ir.Column(name, ir.Plain(kind)) for name, kind in kinds.items()]
    odd = ["", "Total", "Name", "n", "price", '"a"', '"', "1.234", '"1,5"', "1,5", "2.5", "3", "6"]
    odd += ["1_0", "é", "\\N", str(2**63)]

    def outcome(lines, for_table):
        reader, found = RowReader("file", "t", columns, Values(), for_table), []
        for row in reader.rows(lines, form, lambda fault: found.append(str(fault))):
            found.append((reader.line, row))
        return found, reader._noted

    chance = Random(0)
    for _ in range(100):
        rows = [[*kinds], ["a", "1", "1"]]
        for number in range(1, 12):
            usual = [chance.choice(odd) if chance.random() < 0.07 else c for c in ("a", "1", "1")]
            others = [[*kinds], ["Total", str(number), str(number)], ["", "", ""], ["a", "1"]]
            rows.append(chance.choice(others) if chance.random() < 0.15 else usual)
        lines = [separator.join(row) + "\n" for row in rows]
        assert outcome(lines, True) == outcome(lines, False), lines


@pytest.mark.slow
def test_the_shortcuts_for_times_and_decimals_change_no_row_and_no_error(monkeypatch):
    monkeypatch.setattr(row_reader, "BATCH", 3)
    monkeypatch.setattr(row_reader, "HEAD_LINES", 2)
    usual = {"note": "a" * 16, "at": "2030-01-31T08:00:00+00:00", "day": "2030-01-31"}
    usual |= {"price": "-12.50", "share": "1"}
    kinds = zip(usual, ("str", "datetime", "date", "Decimal", "float"), strict=True)
    columns = [ir.Column(name, ir.Plain(kind)) for name, kind in kinds]
    odd = ["2030-01-31 8:00Z", "2030-01-31t08:00z", "2030-1-3 08:00+02", "2030-02-30", "31.1.2030"]
    odd += [
        "2030-01-31T08:00",
        "0001-01-01T00:00+01:00",
        "2030-01-3112",
        "2030-01-31 08:00:00.5-03",
    ]
    odd += ["1.234", "1,5", "-0", "007.10", "5.", "9" * 39, "1e3", "Gesamtergebnis:", "Total", ""]

    def outcome(lines, for_table):
        reader, found = RowReader("file", "t", columns, Values(), for_table), []
        for row in reader.rows(lines, "csv", lambda fault: found.append(str(fault))):
            found.append((reader.line, repr(row)))
        return found

    chance = Random(0)
    for _ in range(150):
        rows = [[*usual]]
        for number in range(8):
            row = [chance.choice(odd) if chance.random() < 0.1 else c for c in usual.values()]
            total = ["Gesamtergebnis:", *row[1:-1], str(number)]
            rows.append(total if chance.random() < 0.1 else row)
        lines = [";".join(row) + "\n" for row in rows]
        with monkeypatch.context() as slow:
            slow.setattr(cell_parsing, "_PLAIN_NUMBER", re.compile("(?!)"))
            slow.setattr(day_parsing, "_ISO", re.compile("(?!)"))
            wanted = outcome(lines, False)
        assert outcome(lines, True) == wanted, lines
